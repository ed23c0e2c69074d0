import test from 'tape'
import type { SimMachine } from '../../../../lib/tools/sim/cluster.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { verdict } from '../../replicator/trio.ts'

const timeout = 60_000

test('addresses of nodes that are long gone do not make a write hopeless', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 5, replicator: { minConsensus: 1, failureTimeoutMs: 1000 } })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  c.kill()
  c.peers = ['x', 'y']
  c.start()
  await cluster.run(() => cluster.ready, 60_000)
  // Until the dials have failed for good.
  await cluster.run(() => false, 200_000)
  a.kill()
  await cluster.run(() => b.replicator.stats().live.length === 2, 10_000)
  b.kill()
  await cluster.run(() => c.replicator.status === 'notready', 10_000)
  const write = verdict(c.db.put('x', '1'))
  await cluster.run(() => false, 500)
  b.start()
  t.equal(await cluster.until(write), 'resolved', 'b was about to come back')
})
