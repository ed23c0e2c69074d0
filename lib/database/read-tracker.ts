import { compareBytes, successorOf } from '../base/bytes.ts'
import { joinRanges, readHash } from '../core/model/read-set.ts'
import type { KeyRange, ReadSet } from '../core/model/read-set.ts'
import type { ByteRange } from '../store/keys.ts'
import { RESERVED } from '../store/keys.ts'

/** Converts bounds to `[from, to)`. */
export function halfOpen ({ gte, gt, lte, lt }: ByteRange): KeyRange {
  return [gte ?? (gt === undefined ? new Uint8Array(0) : successorOf(gt)), lte !== undefined
    ? successorOf(lte)
    : lt ?? RESERVED]
}

/**
 * The keys that an iterator has covered, from its start to the furthest key reached, including any skipped by seeks.
 */
export class RangeRead {
  readonly #range: KeyRange
  readonly #reverse: boolean
  #from: Uint8Array
  #to: Uint8Array

  constructor (range: KeyRange, reverse: boolean) {
    this.#range = range
    this.#reverse = reverse
    this.#from = this.#to = reverse ? range[1] : range[0]
  }

  get read (): KeyRange {
    return [this.#from, this.#to]
  }

  reach (key: Uint8Array): void {
    if (compareBytes(key, this.#from) < 0) this.#from = key
    if (compareBytes(key, this.#to) >= 0) this.#to = successorOf(key)
  }

  end (): void {
    if (this.#reverse) this.#from = this.#range[0]
    else this.#to = this.#range[1]
  }
}

/** Collects the keys and ranges that transactions read, for conflict detection. */
export class ReadTracker {
  /** The hashes of the keys of point reads. */
  readonly hashes = new Set<number>()
  /** Each such hash, followed by a second hash of the same key, with which `includes()` rules out a collision. */
  readonly #hashPairs: number[] = []
  readonly #ranges: RangeRead[] = []

  get size (): number {
    return this.hashes.size + this.#ranges.length
  }

  onKey (key: Uint8Array): void {
    const { size } = this.hashes
    const hash = readHash(key)
    if (this.hashes.add(hash).size > size) this.#hashPairs.push(hash | 0, checkOf(key))
  }

  /** Whether this key was read, by itself or within a range. */
  includes (key: Uint8Array): boolean {
    if (this.hashes.has(readHash(key)) && this.#hasBothHashes(key)) return true
    return this.#ranges.some(({ read: [from, to] }) => compareBytes(from, key) <= 0 && compareBytes(key, to) < 0)
  }

  /** Both must belong to one key: among many reads, each hash by itself soon has a match. */
  #hasBothHashes (key: Uint8Array): boolean {
    const [pairs, hash] = [this.#hashPairs, readHash(key) | 0]
    for (let i = 0; i < pairs.length; i += 2) if (pairs[i] === hash) return pairs[i + 1] === checkOf(key)
    return false
  }

  /** A hook for reads of a key's TTL. For the read set, `onKey()` suffices. */
  onTtl (_key: Uint8Array): void {}

  onRange (range: KeyRange, reverse: boolean): RangeRead {
    const read = new RangeRead(range, reverse)
    this.#ranges.push(read)
    return read
  }

  get ranges (): KeyRange[] {
    return this.#ranges.map(({ read }) => read).filter(([from, to]) => compareBytes(from, to) < 0)
  }
}

/** A hash that is independent of `readHash()`. */
function checkOf (key: Uint8Array): number {
  let hash = key.length
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash + (key[i] as number), 0x9e3779b1) ^ (hash >>> 15)
  return hash
}

/** Combines the trackers into one read set, at the given history id (`line`) and position. */
export function readsAt (
  trackers: readonly ReadTracker[],
  { line, position }: { readonly line: string, readonly position: number },
  favourMs: number
): ReadSet {
  const [first] = trackers as [ReadTracker]
  const keys = trackers.length === 1 ? first.hashes : new Set(trackers.flatMap(({ hashes }) => [...hashes]))
  return { line, position, keys: [...keys], ranges: joinRanges(trackers.flatMap(({ ranges }) => ranges)), favourMs }
}
