/** Compares the TTLs of an observer that joins late with those of a member. */
import test from 'tape'
import { copyKey } from '../../../lib/store/layout.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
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
