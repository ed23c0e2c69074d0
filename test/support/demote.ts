import type { Slowness } from '../../lib/core/members/slowness.ts'
import { nodeOf } from './hidden.ts'
import type { TestNode } from './toolkit.ts'
import { eventually } from './toolkit.ts'

/** Makes the others take this follower for slow, for good. Resolves when it serves as a learner. */
export async function demote (follower: TestNode, nodes: readonly TestNode[]): Promise<void> {
  const slow = follower.replicator.stats().id
  for (const { replicator } of nodes.filter(node => node !== follower)) {
    const slowness = nodeOf(replicator).core?.slowness as Slowness
    slowness.lags = id => id === slow
    slowness.isHeldOut = id => id === slow && slowness.isLearner(id)
  }
  await eventually(() => nodeOf(follower.replicator).core?.isLearner === true && nodeOf(follower.replicator).ready)
}
