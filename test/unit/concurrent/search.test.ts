/** Concurrent calls give the results of the same calls in turn. `sample.test.ts` is the quick part of this search. */
import test from 'tape'
import { hasDefaultSeeds } from '../../support/seeds.ts'
import { partOf, searchSeeds } from '../../support/tier.ts'
import { Comparison } from './compare.ts'
import { currentCode, Scene } from './scene.ts'
import { pairsOf, randomWaves } from './waves.ts'

const timeout = 600_000
const CASES_PER_WAVE = 16
const PARTS = 6

for (const seed of searchSeeds(18, PARTS)) {
  test(`random pairs and triples of seed ${seed} equal calls in turn`, { timeout }, async t => await Scene.run(currentCode, seed, async scene => {
    const comparison = new Comparison(scene)
    for (const wave of randomWaves(seed, CASES_PER_WAVE)) t.deepEqual(await comparison.differencesOf(wave), [], wave.name)
    if (hasDefaultSeeds) t.ok(scene.failovers > 0, 'a coordinator has died under pending calls')
  }))
}

for (const wave of [pairsOf(/./, 'one transaction', 'client'), pairsOf(/./, 'retried', 'client', 'other client')]) {
  test(`all ${wave.name} equal calls in turn`, { timeout }, async t => await Scene.run(currentCode, 1, async scene => {
    const comparison = new Comparison(scene)
    const differences: string[] = []
    for (const left = partOf(wave.cases, PARTS); left.length > 0;) {
      differences.push(...await comparison.differencesOf({ ...wave, cases: left.splice(0, CASES_PER_WAVE) }))
    }
    t.deepEqual(differences, [])
  }))
}
