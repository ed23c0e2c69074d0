import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimClusterOptions } from '../../lib/tools/sim/cluster.ts'

/** Three machines in virtual time, ready, any one of which may die. */
export async function simulatedTrio (options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 }, ...options }).start()
  if (!await cluster.run(() => cluster.ready)) throw new Error('The cluster has not formed')
  return {
    cluster,
    a: cluster.machine('a'),
    b: cluster.machine('b'),
    c: cluster.machine('c'),
    until: <T>(promise: Promise<T>, limitMs?: number): Promise<T> => cluster.until(promise, limitMs),
    /** Lets this much time pass. */
    pass: async (ms: number): Promise<void> => { await cluster.run(() => false, ms) }
  }
}
