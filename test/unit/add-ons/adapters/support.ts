import type { Backend } from '../../../../lib/add-ons/adapters/storage.ts'
import type { SimClusterOptions } from '../../../../lib/tools/sim/cluster.ts'
import { simulatedClients } from '../handle/support.ts'

/** A simulated cluster, with each kind of database that a store can run on. */
export async function simulatedBackends (options: Partial<SimClusterOptions> = {}) {
  const scene = await simulatedClients({ names: ['a', 'b', 'c', 'o'], replicators: { o: { role: 'observer' } }, ...options })
  const member = scene.cluster.machines.find(({ replicator }) => !replicator.stats().isCoordinator)!
  const peers = ['a', 'b', 'c'].map(host => ({ host, port: 1 }))
  const backends: Record<'member' | 'observer' | 'client', Backend> =
    { member: member.replicator, observer: scene.cluster.machine('o').replicator, client: scene.connect('web', { peers }).db }
  return { ...scene, member, backends }
}
