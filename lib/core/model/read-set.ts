import { compareBytes } from './compare-bytes.ts'
import { hashKey } from './operations.ts'

/** From the first key, which belongs to it, to the second, which does not. */
export type KeyRange = readonly [from: Uint8Array, to: Uint8Array]

/** What a transaction has read, and of which state: a position of the log, with the name that the log has there. */
export interface ReadSet {
  readonly line: string
  readonly position: number
  /** The hashes of keys that were looked up: see `readHash`. */
  readonly keys: readonly number[]
  /** Rising, and apart from one another. */
  readonly ranges: readonly KeyRange[]
  /** After conflicts in a row: for how long, in milliseconds, others shall not write what this one has read. */
  readonly favourMs: number
}

/** Two keys with one hash only make a conflict that is none. */
export function readHash (key: Uint8Array): number {
  return hashKey(key) >>> 0
}

/** Whether a key is in one of these ranges. */
export function rangeFinder (ranges: readonly KeyRange[]): (key: Uint8Array) => boolean {
  return (key) => {
    let low = 0
    let high = ranges.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compareBytes((ranges[middle] as KeyRange)[1], key) <= 0) low = middle + 1
      else high = middle
    }
    const range = ranges[low]
    return range !== undefined && compareBytes(range[0], key) <= 0
  }
}

/** The same ranges, rising and apart from one another. */
export function joinRanges (ranges: readonly KeyRange[]): KeyRange[] {
  const joined: KeyRange[] = []
  for (const range of [...ranges].sort((a, b) => compareBytes(a[0], b[0]))) {
    const last = joined[joined.length - 1]
    if (last === undefined || compareBytes(last[1], range[0]) < 0) joined.push(range)
    else if (compareBytes(last[1], range[1]) < 0) joined[joined.length - 1] = [last[0], range[1]]
  }
  return joined
}

/** About what it takes in memory and on the wire. */
export function readBytes (reads: ReadSet | undefined): number {
  return reads === undefined
    ? 0
    : reads.ranges.reduce((bytes, [from, to]) => bytes + from.length + to.length + 32, 4 * reads.keys.length + 32)
}
