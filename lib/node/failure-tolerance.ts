import type { Core } from '../core/core.ts'
import { holders, isLive, majority } from '../core/model/view.ts'

/**
 * Returns how many more members may fail before this node's writes lack a majority or `minConsensus`. Null unless this
 * node is a member with data.
 */
export function failureToleranceOf (core: Core | null, isReady: boolean): number | null {
  const view = core?.knownView ?? null
  if (core === null || view === null || core.observes || !holders(view).includes(core.self)) return null
  if (!isReady) return 0
  // A member that only the coordinator reaches still votes, and still holds the writes.
  const { connected, self } = core
  const viaCoordinator = connected.includes(view.coordinator) ? core.agreement.statusOf(view.coordinator) : null
  const reached = new Set([self, ...connected, ...viaCoordinator?.connected ?? []])
  const voters = view.members.filter(id => reached.has(id))
  // A learner is admitted as soon as it is needed, but only if it has caught up.
  const { slowness, agreement } = core
  const isStandingBy = (id: string): boolean =>
    slowness.isLearner(id) && slowness.causeOf(id) !== 'silent' && agreement.statusOf(id)?.caughtUp === true
  const livePeers = voters.filter(id => id !== self && (isLive(view, id) || isStandingBy(id)))
  return Math.max(0, Math.min(voters.length - majority(view.members), livePeers.length - core.minConsensus))
}
