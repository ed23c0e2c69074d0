import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimClusterOptions } from '../../../../lib/tools/sim/cluster.ts'
import { ClientSockets } from '../../../sim/harness/client-sockets.ts'

/** Three ready machines in virtual time that serve clients. */
export async function simulatedClients (options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 }, ...options })
  const sockets = new ClientSockets(cluster)
  cluster.start()
  if (!await cluster.run(() => cluster.ready)) throw new Error('The cluster has not formed')
  return {
    cluster,
    sockets,
    a: cluster.machine('a'),
    b: cluster.machine('b'),
    connect: sockets.connect.bind(sockets),
    until: <T>(promise: Promise<T>, limitMs?: number): Promise<T> => cluster.until(promise, limitMs),
    pass: async (ms: number): Promise<void> => { await cluster.run(() => false, ms) }
  }
}
