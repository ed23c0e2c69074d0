/** One slow member in simulated clusters in which some machines run release 1.0.0-rc.2. Needs the git history. */
import test from 'tape'
import { Random } from '../../../lib/tools/sim/random.ts'
import { drawPlan } from '../../sim/harness/slow-member-plan.ts'
import type { Program } from '../../sim/harness/slow-member-run.ts'
import { SlowMemberRun, thisProgram } from '../../sim/harness/slow-member-run.ts'
import { importReleased } from '../../support/released.ts'
import { releaseNamed } from '../../support/releases.ts'
import { searchSeeds } from '../../support/tier.ts'

const timeout = 3_600_000
const older = await importReleased<Program>(releaseNamed('1.0.0-rc.2'), ['lib/replicator/replicator.ts', 'lib/add-ons/lock/index.ts'])

test('beside 1.0.0-rc.2, a slow member loses no write, and is live again when it has healed', { timeout }, async (t) => {
  for (const seed of searchSeeds(32, 4)) {
    const names = new Random(-seed).pick(['a', 'bz', 'cd', 'abe', 'acdz', 'bcde'])
    const violations = await new SlowMemberRun(drawPlan(seed), name => names.includes(name) ? older : thisProgram).play()
    // An older member may still keep writes waiting.
    t.same(violations.filter(({ of }) => of === 'end'), [], `seed ${seed}, with ${names} older`)
  }
})

test('the search finds that 1.0.0-rc.2 waits for a thin link, and for the disk of its coordinator', { timeout }, async (t) => {
  for (const [who, of] of [['follower', 'link'], ['coordinator', 'disk']]) {
    let found = 0
    for (let seed = 1; seed <= 300 && found === 0; seed++) {
      const plan = drawPlan(seed)
      if (plan.who === who && plan.trouble.of === of && (await new SlowMemberRun(plan, () => older).play()).length > 0) found = seed
    }
    t.ok(found > 0, `the ${of} of a ${who}: seed ${found}`)
  }
})
