import { countWhile } from '../../base/binary-search.ts'
import { compareBytes, successorOf } from '../../base/bytes.ts'
import type { KeyRange } from './read-set.ts'
import { joinRanges, rangeFinder, readHash } from './read-set.ts'

/** If more keys than this are written in one key space, they count as one range, from the first to the last. */
const WRITES_MAX = 1000

/**
 * The keys that transactions read and write. Two footprints contend if one writes a key that the other uses. This only
 * decides queueing, so errors in either direction are safe.
 */
export class Footprint {
  /** The hashes of the keys that are looked up. */
  readonly hashes: Set<number>
  /** The ranges read, sorted and disjoint. */
  readonly ranges: KeyRange[]
  /** The ranges written, sorted and disjoint: see `rangesOf()`. */
  readonly writes: KeyRange[]
  /** The hash of each written range's first key. */
  readonly #written: Set<number>

  constructor (hashes: Iterable<number> = [], ranges: readonly KeyRange[] = [], writes: readonly KeyRange[] = []) {
    this.hashes = new Set(hashes)
    this.ranges = joinRanges(ranges)
    this.writes = joinRanges(writes)
    this.#written = new Set(writes.map(([from]) => readHash(from)))
  }

  /** Whether a write of this key contends with this footprint. */
  covers (key: Uint8Array): boolean {
    return this.hashes.has(readHash(key)) || rangeFinder(this.ranges)(key) || rangeFinder(this.writes)(key)
  }

  /** Whether this key is among those written. */
  hasWrite (key: Uint8Array): boolean {
    return this.#written.has(readHash(key)) && rangeFinder(this.writes)(key)
  }

  /** Whether the footprints contend. The cost depends on the smaller one. */
  overlaps (other: Footprint): boolean {
    return this.#writesReadsOf(other) || other.#writesReadsOf(this) || rangesOverlap(this.writes, other.writes)
  }

  add (other: Footprint): void {
    for (const hash of other.hashes) this.hashes.add(hash)
    for (const hash of other.#written) this.#written.add(hash)
    for (const range of other.ranges) insert(this.ranges, range)
    for (const range of other.writes) insert(this.writes, range)
  }

  #writesReadsOf (other: Footprint): boolean {
    return intersect(this.#written, other.hashes) || rangesOverlap(this.writes, other.ranges)
  }
}

/**
 * A range for each written key, in memory of its own. The user's keys, and the hidden keys of each owner, are separate
 * key spaces: a range from a client's data to its receipt would cover the sublevels of other clients.
 */
export function rangesOf (keys: readonly Uint8Array[]): KeyRange[] {
  const spaces: Uint8Array[][] = []
  for (const key of keys) (spaces[spaceOf(key)] ??= []).push(key)
  return spaces.flatMap(keys => keys.length > WRITES_MAX ? [spanOf(keys)] : keys.map(key => spanOf([key])))
}

/** 0 for a key of the user. A hidden key has eight 0xff bytes, its kind, and then its owner: see `store/keys.ts`. */
function spaceOf (key: Uint8Array): number {
  for (let i = 0; i < 8; i++) if (key[i] !== 0xff) return 0
  return key[9] ?? 0
}

function spanOf (keys: readonly Uint8Array[]): KeyRange {
  const first = keys.reduce((a, b) => compareBytes(a, b) <= 0 ? a : b)
  const last = keys.reduce((a, b) => compareBytes(a, b) >= 0 ? a : b)
  return [new Uint8Array(first), successorOf(last)]
}

function intersect (a: ReadonlySet<number>, b: ReadonlySet<number>): boolean {
  const [few, many] = a.size < b.size ? [a, b] : [b, a]
  for (const hash of few) if (many.has(hash)) return true
  return false
}

function rangesOverlap (a: readonly KeyRange[], b: readonly KeyRange[]): boolean {
  const [few, many] = a.length < b.length ? [a, b] : [b, a]
  return few.some(([from, to]) => {
    const next = many[countWhile(many, ([, end]) => compareBytes(end, from) <= 0)]
    return next !== undefined && compareBytes(next[0], to) < 0
  })
}

function insert (ranges: KeyRange[], range: KeyRange): void {
  const first = countWhile(ranges, ([, to]) => compareBytes(to, range[0]) < 0)
  const end = countWhile(ranges, ([from]) => compareBytes(from, range[1]) <= 0)
  ranges.splice(first, end - first, ...joinRanges([range, ...ranges.slice(first, end)]))
}
