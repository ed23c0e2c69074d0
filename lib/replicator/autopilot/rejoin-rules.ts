/** Pure rules that decide when a removed or damaged node may set its data aside and rejoin. See `spec/autopilot.md`. */
import { codes } from '../../base/errors.ts'
import { isSuccessorCluster } from '../../core/members/successor-cluster.ts'
import type { Expulsion } from '../../core/model/autopilot.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { StatusMessage } from '../../core/model/messages.ts'
import { isLive, nameOf } from '../../core/model/view.ts'
import { isOtherMember, namesakeOf, workingView } from '../../core/views/autopilot-rules.ts'
import { damageIn } from '../../store/damage.ts'
import type { AsideKind, AutopilotState } from './volume.ts'

/**
 * The least time between set-asides of damaged data, so that a bad disk or a bug cannot cause endless snapshot
 * transfers.
 */
export const REPAIR_INTERVAL_MS = 3_600_000

/**
 * Classifies the failures that rejoining empty would fix. Null for others, such as a full disk, a downgrade or a
 * divergence.
 */
export function kindOf (error: unknown): AsideKind | null {
  const { code, cause } = (error ?? {}) as { code?: unknown, cause?: unknown }
  if (code === codes.removed) return 'removed'
  if (damageIn(error) !== null) return 'damaged'
  return code === codes.storeFailed ? kindOf(cause) : null
}

export interface RejoinFacts {
  /** Why the node restarts. `'full'`: its disk is full, so it must delete the data in `autopilot/removed`. */
  readonly kind: AsideKind | 'full'
  readonly isObserver?: boolean
  /**
   * Whether the node failed with LEVEL_STALE_IDENTITY. Outdated data suggest no bad disk, so `REPAIR_INTERVAL_MS` does
   * not apply.
   */
  readonly isStale?: boolean
  /**
   * Whether this process has been a member. If so, another member with its name is its replacement. If not, this node
   * is the newcomer, and may replace that member.
   */
  readonly wasMember: boolean
  readonly name: string
  readonly state: AutopilotState
  /** The latest STATUS of each connected node. */
  readonly statuses: ReadonlyMap<MemberId, StatusMessage>
  readonly expulsions: ReadonlyMap<MemberId, readonly Expulsion[]>
  readonly wall: number
  /** How long another member with this node's name has been disconnected, as a fraction of `deadAfterMs`. */
  readonly successorAway: number
  /**
   * Whether another node with this node's name has been seen connected (the verdict `'successor'`) for so long that it
   * cannot be this node's own half-open connection.
   */
  readonly hadSuccessor?: boolean
}

/**
 * 'set-aside' lets the node restart, and 'expelled' stops it for good. All others mean waiting: for its cluster to be
 * identified, for a working majority, for `REPAIR_INTERVAL_MS`, or because another node (the successor) has its name,
 * and is connected or away.
 */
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
  // The recorded repair does not count if these files came from another member.
  if (isTooSoon && !isOtherMember(view, self, name)) return 'too-soon'
  const isSeen = (member: MemberId): boolean =>
    statuses.has(member) || view.members.some(id => statuses.get(id)?.connected.includes(member))
  // A clone must not rejoin under its original's name: it would replace the original when that restarts.
  const hasOriginal = name !== '' && nameOf(view, self) === name && (isSeen(self) || facts.hadSuccessor === true)
  const successor = view.members.includes(self) ? hasOriginal ? self : null : namesakeOf(view, name, self)
  if (successor === null) return 'set-aside'
  if (isSeen(successor)) return 'successor'
  // Like a node with an empty directory, a newcomer replaces an unreachable member with its name.
  const isNewcomer = !facts.wasMember && successor !== self
  return isNewcomer || facts.successorAway >= 1 ? 'set-aside' : 'successor-away'
}

/** Whether a live member is connected. It holds every committed write, so an observer can get all its data back. */
function hasLiveMember (statuses: RejoinFacts['statuses'], isOwn: (cluster: string) => boolean): boolean {
  return [...statuses].some(([id, { view, fit, installed }]) =>
    view !== null && fit && isOwn(view.cluster) && installed === view.epoch && isLive(view, id))
}

/**
 * Returns the id of the member called `name` in the newest reported view, or ''. For a node that cannot read its own
 * id.
 */
function idOfName (
  statuses: RejoinFacts['statuses'], name: string, isOwn: (cluster: string) => boolean
): MemberId {
  const views = [...statuses.values()].flatMap(({ view }) => view !== null && isOwn(view.cluster) ? [view] : [])
  const [view] = views.sort((a, b) => b.epoch - a.epoch)
  return view === undefined ? '' : namesakeOf(view, name, '') ?? ''
}
