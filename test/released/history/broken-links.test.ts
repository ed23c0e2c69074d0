/** A broken link in simulated clusters in which some machines run the code of a release. Needs the git history. */
import test from 'tape'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { readyCluster, victimFirst } from '../../sim/harness/failover.ts'
import { releasedProgram } from '../../support/released.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { chosenSeeds } from '../../support/seeds.ts'

const timeout = 3_600_000
const failureTimeoutMs = 1000

// All are loaded first: tape ends as soon as the tests that it knows have ended.
const loaded = await Promise.all(mixedReleases.map(async (release) => {
  return { release, program: await releasedProgram(release) }
}))

for (const [index, { release, program }] of loaded.entries()) {
  test(`with ${release.name}: the views come to rest while a link is broken, and no other session ends`, { timeout }, async (t) => {
    for (const seed of chosenSeeds ?? [index]) {
      const cluster = await readyCluster({ seed, nodes: 3, failureTimeoutMs, downgrade: machine => { machine.program = program } })
      const [coordinator, far, hub] = victimFirst(cluster, true, new Random(seed)) as [SimMachine, SimMachine, SimMachine]
      const writeAfter = async (ms: number): Promise<number> => {
        await cluster.run(() => false, ms)
        await cluster.until(hub.db.put('key', String(ms)))
        return hub.replicator.stats().epoch
      }
      const sessionEnds = (): number => hub.replicator.trace().filter(({ event }) => event === 'down').length
      const ended = sessionEnds()
      cluster.cut(coordinator, far)
      cluster.cut(far, coordinator)
      await writeAfter(0)
      const epoch = await writeAfter(3500)
      t.same([await writeAfter(2000), sessionEnds()], [epoch, ended], `seed ${seed}`)
      cluster.heal()
      t.ok(await cluster.run(() => cluster.ready))
      t.equal(await cluster.until(far.db.get('key')), '2000')
    }
  })
}
