import { countWhile } from '../../base/binary-search.ts'
import type { StoredEntry } from './entries.ts'
import type { Index, Row } from './keys.ts'
import { someEntry } from './row-entries.ts'

/** A row is remembered if reading it once for each of its entries would take more characters than this. */
const REREAD_SIZE = 32 * 1024
const BYTES_MAX = 64 * 2 ** 20
const BYTES_PER_ROW = 256

/**
 * Remembers hashes of the entries that rows with large arrays had when a check read them. Such entries are spread
 * over the whole index, and the check would otherwise read their row again in each step.
 */
export class KnownEntries {
  readonly #index: Index
  /** The sorted entry hashes of each row. */
  readonly #hashes = new Map<string, Float64Array>()
  #bytes = 0

  constructor (index: Index) {
    this.#index = index
  }

  /** `size`: the length of the row's JSON. */
  add (key: string, row: Row, size: number): void {
    if (this.#index.each === undefined || this.#bytes > BYTES_MAX || this.#hashes.has(key)) return
    const hashes: number[] = []
    someEntry(this.#index, key, row, entry => this.#bytes + 8 * hashes.push(hashOf(entry)) > BYTES_MAX)
    if ((hashes.length - 1) * size < REREAD_SIZE) return
    this.#hashes.set(key, Float64Array.from(hashes).sort())
    this.#bytes += BYTES_PER_ROW + key.length + 8 * hashes.length
  }

  has ([entry, key]: StoredEntry): boolean {
    const hashes = this.#hashes.get(key)
    if (hashes === undefined) return false
    const hash = hashOf(entry)
    return hashes[countWhile(hashes, other => other < hash)] === hash
  }
}

/** 53 bits, from two multiplicative hashes. With the 32 bits of a CRC, a large check would overlook stale entries. */
export function hashOf (text: string): number {
  let low = 1
  let high = 2
  for (let i = 0; i < text.length; i++) {
    low = Math.imul(low ^ (low >>> 15) ^ text.charCodeAt(i), 0x9e3779b1)
    high = Math.imul(high ^ (high >>> 13) ^ text.charCodeAt(i), 0x85ebca6b)
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0)
}
