/** Contention in simulated clusters, where the nodes or the clients are those of a release. Needs the git history. */
import test from 'tape'
import type { Versions } from '../../sim/harness/contention.ts'
import { outage, overload, slowAmongQuick } from '../../sim/harness/contention.ts'
import { importReleased } from '../../support/released.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { seedsOr } from '../../support/seeds.ts'

const timeout = { timeout: 600_000 }
const seeds = seedsOr(1, 3)
const files = [
  'lib/replicator/replicator.ts', 'lib/replicator/kernel/serving.ts', 'lib/net/stream-network.ts', 'lib/add-ons/serve/index.ts',
  'lib/add-ons/client/index.ts'
]

// All are loaded first: tape ends as soon as the tests that it knows have ended.
const loaded = await Promise.all(mixedReleases.map(async release => {
  return { name: release.name, code: await importReleased<Required<Versions>['nodes'] & Pick<Required<Versions>, 'connect'>>(release, files) }
}))

for (const { name, code } of loaded) {
  test(`a client on nodes of ${name} tells contention from an outage`, timeout, async t => {
    for (const seed of seeds) {
      const busy = await overload(seed, 'client', { nodes: code })
      t.ok(busy.endings['LEVEL_CONFLICT aborted']! > 0, busy.story)
      const down = await outage(seed, 'client', { nodes: code })
      t.equal(down.endings['LEVEL_CONFLICT aborted'], undefined, down.story)
    }
  })

  test(`on nodes of ${name}, a function with time for only two runs commits`, timeout, async t => {
    for (const seed of seeds) {
      const { runs, story } = await slowAmongQuick(seed, 'client', [3500], { nodes: code })
      t.deepEqual([...new Set(runs)], [2], story)
    }
  })

  test(`contending clients of ${name} work with these nodes`, timeout, async t => {
    for (const seed of seeds) {
      const { runs, story } = await slowAmongQuick(seed, 'client', [400], { connect: code.connect })
      t.deepEqual(runs.filter(count => !(Number(count) <= 2)), [], story)
    }
  })
}
