import test from 'tape'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { runViewStorm, STORMS } from './harness/view-storm.ts'

const seeds = searchSeeds(STORMS, 3)
const kinds = 'accept announce append commit cut discard endWait fetch grant install open prepare promise propose read release restart vote'

test('in storms of view changes, each step of the real nodes is one that the model allows', { timeout: 3_600_000 }, async (t) => {
  const taken = new Set<string>()
  for (const seed of seeds) {
    const { problems, endedBy, steps } = await runViewStorm(seed)
    t.ok(problems.length === 0 && endedBy === null, `seed ${seed}: ${problems[0] ?? endedBy ?? `${steps.counts.propose} views`}`)
    for (const kind of Object.keys(steps.counts)) taken.add(kind)
  }
  if (hasDefaultSeeds && seeds.length >= STORMS) t.equal([...taken].sort().join(' '), kinds, 'each kind of step was taken')
})
