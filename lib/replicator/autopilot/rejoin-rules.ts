/** When a node that was removed, or is damaged, may set its data aside. Pure. See `spec/autopilot.md`. */
import { codes } from '../../base/errors.ts'
import { isSuccessorCluster } from '../../core/members/successor-cluster.ts'
import type { Expulsion } from '../../core/model/autopilot.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { StatusMessage } from '../../core/model/messages.ts'
import { isLive, nameOf } from '../../core/model/view.ts'
import { isOtherMember, namesakeOf, workingView } from '../../core/views/autopilot-rules.ts'
import { damageIn } from '../../store/damage.ts'
import type { AsideKind, AutopilotState } from './volume.ts'

/** Damaged data are set aside at most once in this time: a bad disk, or a bug, must not have a node copy for ever. */
export const REPAIR_INTERVAL_MS = 3_600_000

/** What a new copy would cure; null for any other failure, such as a full disk, a downgrade or a divergence. */
export function kindOf (error: unknown): AsideKind | null {
  const { code, cause } = (error ?? {}) as { code?: unknown, cause?: unknown }
  if (code === codes.removed) return 'removed'
  if (damageIn(error) !== null) return 'damaged'
  return code === codes.storeFailed ? kindOf(cause) : null
}

export interface RejoinFacts {
  /** `'full'`: the node needs the room of its removed data. */
  readonly kind: AsideKind | 'full'
  readonly isObserver?: boolean
  /** The data are an old copy, which says nothing about the disk. */
  readonly isStale?: boolean
  /** This process has been a member, so a node with its name has displaced it. Otherwise it is the newcomer. */
  readonly wasMember: boolean
  readonly name: string
  readonly state: AutopilotState
  /** Of the connected nodes. */
  readonly statuses: ReadonlyMap<MemberId, StatusMessage>
  readonly expulsions: ReadonlyMap<MemberId, readonly Expulsion[]>
  readonly wall: number
  /** For how long the verdict has been `'successor-away'`, as a share of `deadAfterMs`. */
  readonly successorAway: number
  /** The verdict has been `'successor'` for longer than a half-open connection of this node can last. */
  readonly hadSuccessor?: boolean
}

export type RejoinVerdict =
  'set-aside' | 'expelled' | 'unknown-cluster' | 'no-majority' | 'too-soon' | 'successor' | 'successor-away'

export function decideRejoin (facts: RejoinFacts): RejoinVerdict {
  const { kind, name, state: { cluster, repairedAt }, statuses } = facts
  const isOwn = (other: string): boolean => cluster === '' || other === cluster || isSuccessorCluster(other, cluster)
  // The wall clock may have been set back.
  const isTooSoon = kind === 'damaged' && facts.isStale !== true && repairedAt !== null &&
    Math.abs(facts.wall - repairedAt) < REPAIR_INTERVAL_MS
  if (facts.isObserver === true) {
    return hasLiveMember(statuses, isOwn) ? isTooSoon ? 'too-soon' : 'set-aside' : 'no-majority'
  }
  const self = facts.state.id || idOfName(statuses, name, isOwn)
  if (self === '' && cluster === '') return 'unknown-cluster'
  const view = workingView(statuses, self, name, isOwn)
  const reported = view?.members.flatMap(id => facts.expulsions.get(id) ?? []) ?? []
  if ([...facts.state.expulsions, ...reported].some(({ id }) => id === self)) return 'expelled'
  if (view === null) return 'no-majority'
  if (kind === 'full') return 'set-aside'
  // The last repair of another member says nothing about this disk.
  if (isTooSoon && !isOtherMember(view, self, name)) return 'too-soon'
  const isSeen = (member: MemberId): boolean =>
    statuses.has(member) || view.members.some(id => statuses.get(id)?.connected.includes(member))
  // A clone with the name of its original would replace that at its next restart.
  const hasOriginal = name !== '' && nameOf(view, self) === name && (isSeen(self) || facts.hadSuccessor === true)
  const successor = view.members.includes(self) ? hasOriginal ? self : null : namesakeOf(view, name, self)
  if (successor === null) return 'set-aside'
  if (isSeen(successor)) return 'successor'
  // A newcomer does what a node with an empty directory would: it replaces a namesake that answers to nobody.
  const isNewcomer = !facts.wasMember && successor !== self
  return isNewcomer || facts.successorAway >= 1 ? 'set-aside' : 'successor-away'
}

/** A live member holds every committed write, and so all that an observer can have had. */
function hasLiveMember (statuses: RejoinFacts['statuses'], isOwn: (cluster: string) => boolean): boolean {
  return [...statuses].some(([id, { view, fit, installed }]) =>
    view !== null && fit && isOwn(view.cluster) && installed === view.epoch && isLive(view, id))
}

/** For a node that cannot read its id: the member with its name in the newest view; empty if there is none. */
function idOfName (
  statuses: RejoinFacts['statuses'], name: string, isOwn: (cluster: string) => boolean
): MemberId {
  const views = [...statuses.values()].flatMap(({ view }) => view !== null && isOwn(view.cluster) ? [view] : [])
  const [view] = views.sort((a, b) => b.epoch - a.epoch)
  return view === undefined ? '' : namesakeOf(view, name, '') ?? ''
}
