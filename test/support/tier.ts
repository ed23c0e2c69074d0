/**
 * Scales a search down: to a tenth in the quick tier, and to its `share` in `--rest`. Import this in the test file
 * itself, not in a helper: that is how `npm test -- --rest` knows to run the file again.
 */

/** For assertions that hold only of a larger search, such as that it reached every rare state. */
export const isQuick: boolean = process.env.TEST_TIER === 'quick'

/** The quick tier has run, too. */
export const isRest: boolean = process.env.TEST_TIER === 'rest'

const QUICK_SHARE = 0.1

/** How many of `count` seeds or runs to do. */
export function scaled (count: number, share = 1): number {
  if (isQuick) return Math.ceil(count / 10)
  return isRest ? Math.ceil(count * share) : count
}

/**
 * For the cases of a matrix: the function it returns says whether to run the next one. Multiples of the golden ratio
 * spread evenly, whereas every tenth case would always have the same value of an inner loop of two or five. The share
 * of `--rest` begins where that of the quick tier ends.
 */
export function sampler (share = 1): () => boolean {
  let index = 0
  return () => {
    const place = (index++ * 0.6180339887) % 1
    if (isQuick) return place < QUICK_SHARE
    return !isRest || (place + 1 - QUICK_SHARE) % 1 < share
  }
}
