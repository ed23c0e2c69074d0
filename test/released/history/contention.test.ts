/** Contention in simulated clusters, where the nodes or the clients are those of a release. Needs the git history. */
import test from 'tape'
import { conflictKeys } from '../../sim/harness/conflict-keys.ts'
import type { Versions } from '../../sim/harness/contention.ts'
import { outage, overload, slowAmongQuick } from '../../sim/harness/contention.ts'
import { importReleased } from '../../support/released.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { seedsOr } from '../../support/seeds.ts'

const timeout = { timeout: 600_000 }
const seeds = seedsOr(1, 3)
const SEED_WITH_CHAINS = 5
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

  test(`between these and those of ${name}, clients and nodes report conflicts, whose keys came with 3.1.0`, timeout, async t => {
    const namesKeys = name.localeCompare('3.1.0', 'en', { numeric: true }) >= 0
    for (const versions of [{ nodes: code }, { connect: code.connect }]) {
      const { problems, counts } = await conflictKeys(SEED_WITH_CHAINS, 'tenant', versions, namesKeys)
      t.deepEqual([problems, Object.keys(counts).length > 1], [[], true], JSON.stringify(counts))
    }
  })

  test(`contending clients of ${name} work with these nodes`, timeout, async t => {
    for (const seed of seeds) {
      const { runs, story } = await slowAmongQuick(seed, 'client', [400], { connect: code.connect })
      t.deepEqual(runs.filter(count => !(Number(count) <= 2)), [], story)
    }
  })
}
