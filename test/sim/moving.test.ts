import tape from 'tape'
import { chosenSeeds, seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'
import { MovingRun } from './harness/moving.ts'

/** A single seed, such as `SEEDS=7`, prints its transcript. */
const hasTranscript = chosenSeeds?.length === 1

tape('nodes find each other after they have moved, and give up addresses that nothing names', { timeout: 600_000 }, async (t) => {
  for (const seed of seedsOr(1, scaled(16))) {
    const run = new MovingRun(seed)
    if (hasTranscript) run.cluster.world.onLine = line => { t.comment(line) }
    t.equal(await run.run().then(() => null, (error: Error) => error.message), null, `seed ${seed}`)
  }
})
