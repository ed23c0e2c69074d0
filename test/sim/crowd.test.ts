import tape from 'tape'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { setFixedLimits } from './harness/fixed-limits.ts'

const ROWS = 4
const CROWD = 12

tape('more observers than the table of origins has rows write at once, and take turns', { timeout: 120_000 }, async (t) => {
  setFixedLimits({ origins: ROWS })
  t.teardown(() => { setFixedLimits({}) })
  const cluster = new SimCluster({ seed: 9, network: { delayMinMs: 1, delayMaxMs: 3, bandwidth: 100_000 } })
  cluster.start()
  if (!await cluster.run(() => cluster.ready, 60_000)) throw new Error('not ready')
  const observers = Array.from({ length: CROWD }, (_, i) => cluster.addMachine(`o${i}`, ['a', 'b', 'c'], { role: 'observer' }))
  for (const machine of observers) machine.start()
  if (!await cluster.run(() => cluster.ready, 60_000)) throw new Error('not ready')

  const { end } = cluster.machine('a').replicator.stats()
  const begun = cluster.world.now
  let written = 0
  for (const { name, db } of observers) void db.put(name, 'here').then(() => { written++ })
  // If each took the row of another that has not written yet, this would never end.
  await cluster.run(() => written === CROWD || cluster.machine('a').replicator.stats().end > end + 10 * CROWD, 10_000)
  t.equal(written, CROWD, `after ${Math.round(cluster.world.now - begun)} ms`)
  t.ok(cluster.machine('a').replicator.stats().end <= end + 2 * CROWD, 'with one entry to get an id, and one to write')
})
