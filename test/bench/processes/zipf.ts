/** YCSB's. */
const exponent = 0.99

/** A prime, so that multiplying by it permutes any smaller number of keys. */
const stride = 15_485_863

/**
 * Turns a uniform number from 0 to below 1 into a key number below `keys`. The nth most popular key has a weight of 1 / n ** 0.99.
 * The popular keys are spread over the whole range, and are the same in every process.
 */
export function zipf (keys: number): (uniform: number) => number {
  let total = 0
  const cumulative = Float64Array.from({ length: keys }, (_, rank) => (total += (rank + 1) ** -exponent))
  return (uniform) => {
    const weight = uniform * total
    let low = 0
    for (let high = keys - 1; low < high;) {
      const middle = (low + high) >>> 1
      if (cumulative[middle]! > weight) high = middle
      else low = middle + 1
    }
    return low * stride % keys
  }
}
