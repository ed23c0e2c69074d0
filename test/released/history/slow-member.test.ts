/** One slow member in simulated clusters in which some machines run a release. Needs the git history. */
import test from 'tape'
import { Random } from '../../../lib/tools/sim/random.ts'
import { drawPlan } from '../../sim/harness/slow-member-plan.ts'
import type { Program } from '../../sim/harness/slow-member-run.ts'
import { SlowMemberRun, thisProgram } from '../../sim/harness/slow-member-run.ts'
import { importReleased } from '../../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../../support/releases.ts'
import { searchSeeds } from '../../support/tier.ts'

const timeout = 3_600_000
const older = await importReleased<Program>(releaseNamed(OLDEST_MIXED), ['lib/replicator/replicator.ts', 'lib/add-ons/lock/index.ts'])

test(`beside ${OLDEST_MIXED}, a slow member loses no write, and is live again when it has healed`, { timeout }, async (t) => {
  for (const seed of searchSeeds(32, 4)) {
    const names = new Random(-seed).pick(['a', 'bz', 'cd', 'abe', 'acdz', 'bcde'])
    const violations = await new SlowMemberRun(drawPlan(seed), name => names.includes(name) ? older : thisProgram).play()
    t.same(violations, [], `seed ${seed}, with ${names} older`)
  }
})
