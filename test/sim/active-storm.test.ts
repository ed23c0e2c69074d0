import test from 'tape'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { activeStorm } from './harness/active-storm.ts'

test('a library that counts in memory loses no acknowledged write, and leaves no gap', { timeout: 3_600_000 }, async (t) => {
  let takeovers = 0
  for (const seed of searchSeeds(16, 4)) {
    const { problems, terms, acknowledged } = await activeStorm(seed)
    t.deepEqual(problems, [], `seed ${seed}: ${acknowledged} writes in ${terms} terms`)
    takeovers += terms - 1
  }
  if (hasDefaultSeeds) t.ok(takeovers > 0, 'the role has moved')
})
