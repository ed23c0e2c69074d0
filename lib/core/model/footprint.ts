import { compareBytes } from './compare-bytes.ts'
import type { KeyRange } from './read-set.ts'
import { joinRanges, rangeFinder, readHash } from './read-set.ts'

/** More written keys than this count as one range, from the first to the last. */
const WRITES_MAX = 1000

/**
 * What transactions read and write, to tell which of them contend. Two that only look up the same key do not. It
 * decides only who waits for whom, so it may err either way.
 */
export class Footprint {
  /** The hashes of the keys that are looked up. */
  readonly hashes: Set<number>
  /** The ranges that are read, and a range for each written key: rising, and apart from one another. */
  readonly ranges: KeyRange[]
  /** The hash of the first key of each range, and so of each written key. */
  readonly #firsts: Set<number>

  constructor (hashes: Iterable<number> = [], ranges: readonly KeyRange[] = [], written: readonly Uint8Array[] = []) {
    const all = [...ranges, ...written.length > WRITES_MAX ? [spanOf(written)] : written.map(key => spanOf([key]))]
    this.hashes = new Set(hashes)
    this.ranges = joinRanges(all)
    this.#firsts = new Set(all.map(([from]) => readHash(from)))
  }

  /** Whether a write of this key concerns it. */
  covers (key: Uint8Array): boolean {
    return this.hashes.has(readHash(key)) || rangeFinder(this.ranges)(key)
  }

  /** Takes time by the size of the smaller one. */
  overlaps (other: Footprint): boolean {
    if (intersect(this.hashes, other.#firsts) || intersect(this.#firsts, other.hashes)) return true
    const [few, many] = this.ranges.length < other.ranges.length ? [this, other] : [other, this]
    return few.ranges.some(([from, to]) => {
      const next = many.ranges[many.#count(([, end]) => compareBytes(end, from) <= 0)]
      return next !== undefined && compareBytes(next[0], to) < 0
    })
  }

  add (other: Footprint): void {
    for (const hash of other.hashes) this.hashes.add(hash)
    for (const hash of other.#firsts) this.#firsts.add(hash)
    for (const range of other.ranges) {
      const first = this.#count(([, to]) => compareBytes(to, range[0]) < 0)
      const end = this.#count(([from]) => compareBytes(from, range[1]) <= 0)
      this.ranges.splice(first, end - first, ...joinRanges([range, ...this.ranges.slice(first, end)]))
    }
  }

  /** How many ranges at the beginning are like this. */
  #count (isBefore: (range: KeyRange) => boolean): number {
    let [low, high] = [0, this.ranges.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (isBefore(this.ranges[middle] as KeyRange)) low = middle + 1
      else high = middle
    }
    return low
  }
}

function intersect (a: ReadonlySet<number>, b: ReadonlySet<number>): boolean {
  const [few, many] = a.size < b.size ? [a, b] : [b, a]
  for (const hash of few) if (many.has(hash)) return true
  return false
}

/** The smallest range with these keys, in memory of its own. */
function spanOf (keys: readonly Uint8Array[]): KeyRange {
  const first = keys.reduce((a, b) => compareBytes(a, b) <= 0 ? a : b)
  const last = keys.reduce((a, b) => compareBytes(a, b) >= 0 ? a : b)
  const end = new Uint8Array(last.length + 1)
  end.set(last)
  return [new Uint8Array(first), end]
}
