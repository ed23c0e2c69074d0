/** The seeds that CI runs. */
export const SEEDS = '1-42'

/** The seeds of a range such as `1-500`, or one seed. */
export function seedsOf (range: string): number[] {
  const [first = NaN, last = first] = range.split('-').map(Number)
  if (!/^\d+(-\d+)?$/.test(range) || last < first) throw new RangeError(`'${range}' is neither a seed nor a range such as 1-500`)
  return Array.from({ length: last - first + 1 }, (_, i) => first + i)
}
