/**
 * The store of a search, as the option `disk` of a cluster. By the seed, it reads late, finishes calls out of order, or
 * has no explicit snapshots. Seed 2 has all three, so the shortest search meets them. The divisors are primes, so the
 * three are independent of each other.
 */
export function seededStore (seed: number): { lateReads: boolean, reorders: boolean, snapshots: boolean } {
  return { lateReads: seed % 11 < 8, reorders: [2, 5].includes(seed % 7), snapshots: ![2, 7].includes(seed % 13) }
}
