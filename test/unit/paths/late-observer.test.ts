/** Compares the TTLs of an observer that joins late with those of a member. */
import test from 'tape'
import { copyKey } from '../../../lib/store/layout.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { searchSeeds } from '../../support/tier.ts'
import { compareKeptTtls, compareTtls, joinLate, SUBLEVELS } from './late-observer.ts'

const timeout = 600_000

for (const seed of searchSeeds(9, 3)) {
  test(`seed ${seed}: an observer that joins late has the TTLs of a member`, { timeout }, async t => {
    const large = SUBLEVELS.filter((_, i) => (seed >> i) % 2 === 1)
    const cluster = await joinLate({ seed, isPartial: seed % 9 !== 0, large, quietMs: 3000 })
    const observer = cluster.machine('o')
    await compareTtls(t, cluster, 'after the copy')
    observer.kill()
    await cluster.run(() => false, 3000)
    observer.start()
    await compareTtls(t, cluster, 'after a restart')
    await compareKeptTtls(t, cluster)
  })
}

test('the copy of a sublevel has its TTLs, although the power is cut after each chunk', { timeout }, async t => {
  const cluster = await joinLate({ seed: 1, isPartial: true, large: SUBLEVELS, quietMs: 0 })
  const observer = cluster.machine('o')
  const progress = (): string | undefined => observer.disk.durable(toText(copyKey))?.join()
  let cuts = 0
  for (let seen = progress(); await cluster.run(() => progress() !== seen) && (seen = progress()) !== undefined; cuts++) {
    observer.cutPower()
    observer.start()
  }
  t.ok(cuts >= 4, `${cuts} cuts`)
  await compareTtls(t, cluster, 'after the copy')
})

test('an observer that joins during an outage hides overdue keys', { timeout }, async t => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'c'] })
  const a = cluster.machine('a')
  await cluster.start().run(() => false, 60_000)
  await cluster.until(a.db.sublevel('users').put('long', '1', { ttlMs: 600_000 }))
  await cluster.until(a.db.sublevel('users').put('short', '1', { ttlMs: 15_000 }))
  await cluster.until(a.replicator.sync())
  // After a restart without a majority, the member does not know the log's current age.
  for (const machine of cluster.machines) machine.kill()
  a.start()
  await cluster.run(() => false, 10_000)
  const observer = cluster.addMachine('o', ['a'], { role: 'observer', sublevel: 'users' })
  observer.start()
  await cluster.run(() => false, 30_000)
  t.deepEqual(await cluster.until(observer.db.sublevel('users').keys().all()), ['long'])
})
