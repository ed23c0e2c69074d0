/**
 * Scales a search down. The quick tier runs its first tenth, and `--ci` the first of its `parts`. Any other run has all
 * of it. Import this in the test file itself, not in a helper: the runner looks there.
 */
import { hasDefaultSeeds, seedRange, seedsOrList } from './seeds.ts'

const { TEST_TIER } = process.env

export const isQuick: boolean = TEST_TIER === 'quick'

/** For assertions that hold only of a whole search, such as that it reached every rare state. */
export const isWhole: boolean = hasDefaultSeeds && !isQuick && TEST_TIER !== 'ci'

const QUICK_PARTS = 10

/** The number of parts, of which the first runs. */
function divisor (parts: number): number {
  return isQuick ? QUICK_PARTS : TEST_TIER === 'ci' ? parts : 1
}

/** The first cases, and at least one. */
export function partOf<T> (cases: readonly T[], parts: number): T[] {
  return cases.slice(0, scaled(cases.length, parts))
}

/** Those of the seeds from 1 to `count` that run. `SEEDS` replaces them. */
export function searchSeeds (count: number, parts: number): number[] {
  return seedsOrList(partOf(seedRange(1, count), parts))
}

/** A number of runs, or a count that is expected of them. */
export function scaled (count: number, parts = 1): number {
  return Math.ceil(count / divisor(parts))
}

/**
 * For the cases of a matrix: the function it returns says whether to run the next one. Multiples of the golden ratio
 * spread evenly, whereas every tenth case would always have the same value of an inner loop of two or five.
 */
export function sampler (parts = 1): () => boolean {
  let next = 0
  return () => (next++ * 0.6180339887) % 1 * divisor(parts) < 1
}
