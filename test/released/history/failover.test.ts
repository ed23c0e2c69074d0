/** Write pauses in simulated clusters in which some machines run the code of a release. Needs the git history. */
import test from 'tape'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { pauseAfter, underFailingMinority } from '../../sim/harness/failover.ts'
import { pauseBound } from '../../sim/checkers/pauses.ts'
import { releasedProgram } from '../../support/released.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { searchSeeds } from '../../support/tier.ts'

const timeout = 3_600_000
const failureTimeoutMs = 1000

// All are loaded first: tape ends as soon as the tests that it knows have ended.
const loaded = await Promise.all(mixedReleases.map(async (release) => {
  return { release, program: await releasedProgram(release) }
}))

for (const { release, program } of loaded) {
  const downgrade = (machine: SimMachine): void => { machine.program = program }

  test(`with ${release.name}: the others go on after a kill`, { timeout }, async (t) => {
    for (const nodes of [3, 5]) {
      for (const leads of [true, false]) {
        const ms = await pauseAfter({ seed: 1, nodes, failureTimeoutMs, downgrade }, leads, machine => { machine.kill() })
        t.ok(ms <= pauseBound(1, failureTimeoutMs), `${leads ? 'the coordinator' : 'a participant'} of ${nodes}: ${Math.round(ms)} ms`)
      }
    }
  })

  test(`with ${release.name}: under a failing minority, write pauses are bounded`, { timeout }, async (t) => {
    for (const seed of searchSeeds(2, 2)) {
      t.equal(await underFailingMinority({ seed, nodes: seed % 2 === 0 ? 5 : 3, failureTimeoutMs, downgrade }), null, `seed ${seed}`)
    }
  })
}
