/** When a node that was removed, or is damaged, may set its data aside. Pure. See `spec/autopilot.md`. */
import { codes } from '../../base/errors.ts'
import { isHeir } from '../../core/members/heirs.ts'
import type { Expulsion } from '../../core/model/autopilot.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { StatusMessage } from '../../core/model/messages.ts'
import { nameOf } from '../../core/model/view.ts'
import { namesakeOf, workingView } from '../../core/views/autopilot-rules.ts'
import type { AsideKind, AutopilotState } from './volume.ts'

/** Damaged data are set aside at most once in this time: a bad disk, or a bug, must not have a node copy for ever. */
export const REPAIR_INTERVAL_MS = 3_600_000

const damageCodes: readonly unknown[] = [codes.logCorrupt, codes.logTorn, codes.staleIdentity, codes.corruption]

/** What a new copy would cure; null for any other failure, such as a full disk, a downgrade or a divergence. */
export function kindOf (error: unknown): AsideKind | null {
  const { code, cause } = (error ?? {}) as { code?: unknown, cause?: unknown }
  if (code === codes.removed) return 'removed'
  if (damageCodes.includes(code)) return 'damaged'
  return code === codes.storeFailed ? kindOf(cause) : null
}

export interface RejoinFacts {
  readonly kind: AsideKind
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

export type RejoinVerdict = 'set-aside' | 'expelled' | 'no-majority' | 'too-soon' | 'successor' | 'successor-away'

export function decideRejoin (facts: RejoinFacts): RejoinVerdict {
  const { kind, name, state: { cluster, id: self, repairedAt }, statuses } = facts
  const view = workingView(statuses, self, other => other === cluster || isHeir(other, cluster))
  const reported = view?.members.flatMap(id => facts.expulsions.get(id) ?? []) ?? []
  if ([...facts.state.expulsions, ...reported].some(({ id }) => id === self)) return 'expelled'
  if (view === null) return 'no-majority'
  // The wall clock may have been set back.
  if (kind === 'damaged' && repairedAt !== null && Math.abs(facts.wall - repairedAt) < REPAIR_INTERVAL_MS) {
    return 'too-soon'
  }
  const isSeen = (member: MemberId): boolean =>
    statuses.has(member) || view.members.some(id => statuses.get(id)?.connected.includes(member))
  // A clone with the name of its original would replace that at its next restart.
  const hasOriginal = name !== '' && nameOf(view, self) === name && (isSeen(self) || facts.hadSuccessor === true)
  const successor = view.members.includes(self) ? hasOriginal ? self : null : namesakeOf(view, name, self)
  if (successor === null) return 'set-aside'
  return isSeen(successor) ? 'successor' : facts.successorAway < 1 ? 'successor-away' : 'set-aside'
}
