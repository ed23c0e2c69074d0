/** Real queues beside the model in `spec/model/queues`, over all pairs of features. `SEEDS=1-500` runs other seeds. */
import test from 'tape'
import { Random } from '../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { compareWithModel, FEATURES } from './harness/queue-run.ts'

const pairsOf = (features: readonly string[]) => features.flatMap((a, i) => features.slice(i + 1).map(b => `${a} with ${b}`))

test('a queue does what its model says, with each pair of features', { timeout: 3_600_000 }, async (t) => {
  const seeds = searchSeeds(120, 10)
  const missing = new Set(pairsOf(FEATURES))
  for (const seed of seeds) {
    const random = new Random(seed)
    const features = FEATURES.filter(() => random.chance(0.7))
    for (const pair of pairsOf(features)) missing.delete(pair)
    await compareWithModel(seed, random, new Set(features)).then(() => { t.pass(`seed ${seed}`) }, error => { t.fail(`seed ${seed}: ${error.message}`) })
  }
  if (hasDefaultSeeds && seeds.length >= 120) t.deepEqual([...missing], [], 'pairs that no seed has')
})
