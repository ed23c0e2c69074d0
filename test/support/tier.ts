/**
 * Scales a search down. The quick tier runs its first tenth. `--ci` divides it into `parts`, and runs the next part on
 * each commit. Any other run has all of it. Import this in the test file itself, not in a helper: the runner looks there.
 */
import { chosenSeeds, hasDefaultSeeds, seedRange } from './seeds.ts'

const { TEST_TIER, TEST_COMMIT_NUMBER } = process.env

export const isQuick: boolean = TEST_TIER === 'quick'

/** For assertions that hold only of a whole search, such as that it reached every rare state. */
export const isWhole: boolean = hasDefaultSeeds && !isQuick && TEST_TIER !== 'ci'

const QUICK_PARTS = 10

/** Which part of a search runs, and of how many. */
function choose (parts: number): [index: number, count: number] {
  if (isQuick) return [0, QUICK_PARTS]
  return TEST_TIER !== 'ci' ? [0, 1] : [Number(TEST_COMMIT_NUMBER ?? 0) % parts, parts]
}

/** The consecutive cases that run. There is at least one, so the parts of a short list overlap. */
export function partOf<T> (cases: readonly T[], parts: number): T[] {
  const [index, count] = choose(parts)
  return cases.slice(Math.floor(index * cases.length / count), Math.ceil((index + 1) * cases.length / count))
}

/** Those of the seeds from 1 to `count` that run. `SEEDS` replaces them. */
export function searchSeeds (count: number, parts: number): number[] {
  return chosenSeeds ?? partOf(seedRange(1, count), parts)
}

/** A number of runs, or a count that is expected of them. */
export function scaled (count: number, parts = 1): number {
  return Math.ceil(count / choose(parts)[1])
}

/**
 * For the cases of a matrix: the function it returns says whether to run the next one. Multiples of the golden ratio
 * spread evenly, whereas every tenth case would always have the same value of an inner loop of two or five.
 */
export function sampler (parts = 1): () => boolean {
  const [index, count] = choose(parts)
  let next = 0
  return () => Math.floor((next++ * 0.6180339887) % 1 * count) === index
}
