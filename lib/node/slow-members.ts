import type { Core } from '../core/core.ts'
import type { SlowCause } from '../core/members/slowness.ts'
import { nameOf } from '../core/model/view.ts'

/** A member that is slow, or has been demoted for that. */
export interface SlowMember {
  id: string
  name: string
  /**
   * Why the member is slow. `'silent'`: it sends nothing. `'process'`: its event loop pauses. `'disk'`: its appends are
   * slow. `'network'`: it answers late for neither reason. Null: it keeps up now.
   */
  cause: SlowCause | null
  /** Whether the member is demoted: writes do not wait for it, and it serves its callers through the live members. */
  learner: boolean
  /** The number of this member's demotions that this node has seen. */
  demotions: number
}

/** Lists the slow or previously demoted members, possibly including this node. */
export function slowMembersOf ({ knownView: view, slowness }: Core): SlowMember[] {
  const slow: SlowMember[] = []
  if (view === null) return slow
  for (const id of view.members) {
    const [cause, demotions] = [slowness.causeOf(id), slowness.demotionsOf(id)]
    if (cause === null && demotions === 0) continue
    slow.push({ id, name: nameOf(view, id), cause, learner: slowness.isLearner(id), demotions })
  }
  return slow
}
