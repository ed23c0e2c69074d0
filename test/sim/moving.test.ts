import tape from 'tape'
import { scaled } from '../support/tier.ts'
import { MovingRun } from './harness/moving.ts'

/** MOVING_SEEDS=500 runs more seeds; MOVING_SEED=7 runs one, with its transcript. */
const { MOVING_SEEDS: count = scaled(16), MOVING_SEED: only } = process.env

tape('nodes find each other after they have moved, and give up addresses that nothing names', { timeout: 600_000 }, async (t) => {
  for (const seed of only === undefined ? Array.from({ length: Number(count) }, (_, i) => i + 1) : [Number(only)]) {
    const run = new MovingRun(seed)
    if (only !== undefined) run.cluster.world.onLine = line => { t.comment(line) }
    t.equal(await run.run().then(() => null, (error: Error) => error.message), null, `seed ${seed}`)
  }
})
