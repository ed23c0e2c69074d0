import { countWhile } from '../../base/binary-search.ts'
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
  /** If it conflicts, or is a probe: for how many milliseconds it claims these keys. 0: it does not. */
  readonly favourMs: number
  /**
   * Of a chain: transactions that have run one on the result of the other. One that `follows` has no reads of its own,
   * and holds only right behind the link whose number is one less.
   */
  readonly link?: { readonly number: number, readonly follows: boolean }
  /** Of puts that keep the TTL of their key, in the order of the operations. */
  readonly deadlines?: readonly Deadline[]
  /** Of a probe: what its transactions are going to write. */
  readonly writes?: readonly KeyRange[]
}

/** The key of the operation with this index expires at this age of the log. */
export interface Deadline {
  readonly index: number
  readonly age: number
}

/** No log has this name, so what was read there conflicts. */
export const NO_LINE = '0'.repeat(16)

/** A probe only asks for its turn. It writes nothing, and has read this position, after which nothing is written. */
export const PROBE_POSITION = 2 ** 52

/**
 * The number of the link that marks a plain write, whose read set only keeps it from being applied twice. No claim
 * holds it up. The links of chains are numbered from 1.
 */
export const PLAIN_LINK = 0

/** Two keys with one hash only make a conflict that is none. */
export function readHash (key: Uint8Array): number {
  return hashKey(key) >>> 0
}

/** Whether a key is in one of these ranges. */
export function rangeFinder (ranges: readonly KeyRange[]): (key: Uint8Array) => boolean {
  return (key) => {
    const range = ranges[countWhile(ranges, range => compareBytes(range[1], key) <= 0)]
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
  if (reads === undefined) return 0
  const { keys, ranges, deadlines, writes } = reads
  const extras = hasExtras(reads) ? 64 + 16 * (deadlines?.length ?? 0) + rangeBytes(writes ?? []) : 0
  return 32 + 4 * keys.length + rangeBytes(ranges) + extras
}

/** It has something that nodes of 0.2.0 do not know. */
export function hasExtras ({ link, deadlines, writes }: ReadSet): boolean {
  return link !== undefined || deadlines !== undefined || writes !== undefined
}

function rangeBytes (ranges: readonly KeyRange[]): number {
  return ranges.reduce((bytes, [from, to]) => bytes + from.length + to.length + 32, 0)
}
