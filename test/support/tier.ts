/**
 * Scales a search down to a tenth in the quick tier. Import this in the test file itself, not in a helper: that is how
 * `npm test -- --rest` knows to run the file again in full.
 */

/** For assertions that hold only of a whole search, such as that it reached every rare state. */
export const isQuick: boolean = process.env.TEST_TIER === 'quick'

/** How many of `count` seeds or runs to do. */
export function scaled (count: number): number {
  return isQuick ? Math.ceil(count / 10) : count
}

/**
 * For the cases of a matrix: the function it returns says whether to run the next one. Multiples of the golden ratio
 * spread evenly, whereas every tenth case would always have the same value of an inner loop of two or five.
 */
export function sampler (): () => boolean {
  let index = 0
  return () => !isQuick || (index++ * 0.6180339887) % 1 < 0.1
}
