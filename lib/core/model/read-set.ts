import { countWhile } from '../../base/binary-search.ts'
import { compareBytes } from '../../base/bytes.ts'
import { hashKey } from './operations.ts'

/** `from` is inclusive, and `to` exclusive. */
export type KeyRange = readonly [from: Uint8Array, to: Uint8Array]

/** A transaction's reads, with the position and history id (`line`) of the snapshot that it read. */
export interface ReadSet {
  readonly line: string
  readonly position: number
  /** The hashes of keys that were looked up: see `readHash`. */
  readonly keys: readonly number[]
  /** Sorted and disjoint. */
  readonly ranges: readonly KeyRange[]
  /** How long the transaction claims its keys after a conflict or probe; 0 for no claim. */
  readonly favourMs: number
  /**
   * This transaction's place in a chain, where each transaction ran on its predecessor's result. A transaction with
   * `follows` has no reads of its own, and commits only directly after link `number - 1`.
   */
  readonly link?: { readonly number: number, readonly follows: boolean }
  /** The expiries of puts that keep their key's TTL, in operation order. */
  readonly deadlines?: readonly Deadline[]
  /** In a probe, the ranges that its transactions will write. */
  readonly writes?: readonly KeyRange[]
}

/** The key of the operation with this index expires at this age of the log. */
export interface Deadline {
  readonly index: number
  readonly age: number
}

/** A history id that matches no log, and so forces a conflict. */
export const NO_LINE = '0'.repeat(16)

/** The read position that marks a probe: an empty transaction that only queues for a claim. No log reaches it. */
export const PROBE_POSITION = 2 ** 52

/**
 * The link number of a plain write, whose read set only prevents a double apply. Claims never block it. Chains number
 * their links from 1.
 */
export const PLAIN_LINK = 0

/** A key's unsigned hash. Collisions only cause false conflicts. */
export function readHash (key: Uint8Array): number {
  return hashKey(key) >>> 0
}

/** Returns a membership test for sorted, disjoint ranges. */
export function rangeFinder (ranges: readonly KeyRange[]): (key: Uint8Array) => boolean {
  return (key) => {
    const range = ranges[countWhile(ranges, range => compareBytes(range[1], key) <= 0)]
    return range !== undefined && compareBytes(range[0], key) <= 0
  }
}

/** Sorts the ranges, and merges those that touch. */
export function joinRanges (ranges: readonly KeyRange[]): KeyRange[] {
  const joined: KeyRange[] = []
  for (const range of [...ranges].sort((a, b) => compareBytes(a[0], b[0]))) {
    const last = joined[joined.length - 1]
    if (last === undefined || compareBytes(last[1], range[0]) < 0) joined.push(range)
    else if (compareBytes(last[1], range[1]) < 0) joined[joined.length - 1] = [last[0], range[1]]
  }
  return joined
}

/** A read set's approximate size in memory and on the wire. */
export function readBytes (reads: ReadSet | undefined): number {
  if (reads === undefined) return 0
  const { keys, ranges, deadlines, writes } = reads
  const extras = hasExtras(reads) ? 64 + 16 * (deadlines?.length ?? 0) + rangeBytes(writes ?? []) : 0
  return 32 + 4 * keys.length + rangeBytes(ranges) + extras
}

/** Whether the read set has fields unknown to release 0.2.0. */
export function hasExtras ({ link, deadlines, writes }: ReadSet): boolean {
  return link !== undefined || deadlines !== undefined || writes !== undefined
}

function rangeBytes (ranges: readonly KeyRange[]): number {
  return ranges.reduce((bytes, [from, to]) => bytes + from.length + to.length + 32, 0)
}
