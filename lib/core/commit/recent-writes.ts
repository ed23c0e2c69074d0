import type { Entry, Group } from '../model/entry.ts'
import { HashTable } from '../model/hash-table.ts'
import { Operations, touches } from '../model/operations.ts'
import type { ReadSet } from '../model/read-set.ts'
import { rangeFinder } from '../model/read-set.ts'

interface Write {
  readonly position: number
  readonly bytes: number
  readonly body: Uint8Array
}

/**
 * The latest writes, for the coordinator's conflict checks. Reads older than this history count as conflicts. Range
 * checks need whole writes. Key checks need only hashes, which are kept much longer, because a transaction may queue
 * for long at its node.
 */
export class RecentWrites {
  readonly #bytesMax: number
  readonly #keysMax: number
  #writes: Array<Write | null> = []
  #head = 0
  #bytes = 0
  /** `#writes` holds every write after this position. */
  #base: number
  /** The total bytes scanned by range checks. */
  scannedBytes = 0
  /** The last position that wrote each key, by its signed hash, in two generations of about `keysMax` keys. */
  #last = new HashTable()
  #lastBefore = new HashTable()
  /** The positions after which `#last` and `#lastBefore` begin. */
  #keysBase: number
  #keysBaseBefore: number

  /** `groups`: all of the log after `base`. */
  constructor (base: number, groups: readonly Group[], bytesMax: number, keysMax: number) {
    this.#base = this.#keysBase = this.#keysBaseBefore = base
    this.#bytesMax = bytesMax
    this.#keysMax = keysMax
    for (const { first, entries } of groups) entries.forEach((entry, i) => { this.add(first + i, entry) })
  }

  add (position: number, entry: Entry): void {
    if (entry.kind !== 'write') return
    const { body } = entry
    const operations = new Operations(body)
    const bytes = body.length + 32 * operations.count + 64
    if (bytes > this.#bytesMax) this.#resetWrites(position)
    else {
      this.#writes.push({ position, bytes, body })
      this.#bytes += bytes
      while (this.#bytes > this.#bytesMax) this.#evictOldest()
    }
    if (operations.count > this.#keysMax) return this.#resetKeys(position)
    while (operations.next()) this.#last.set(operations.keyHash, position)
    if (this.#last.size < this.#keysMax) return
    this.#lastBefore = this.#last
    this.#keysBaseBefore = this.#keysBase
    this.#last = new HashTable()
    this.#keysBase = position
  }

  /** Whether a write after `position` may have touched the keys or ranges read. */
  hasChanged ({ position, keys, ranges }: ReadSet): boolean {
    if (keys.length > 0 && position < this.#keysBaseBefore) return true
    if (keys.some(key => (this.#last.get(key | 0) || this.#lastBefore.get(key | 0)) > position)) return true
    if (ranges.length === 0) return false
    if (position < this.#base) return true
    const isIn = rangeFinder(ranges)
    for (let i = this.#writes.length - 1; i >= this.#head; i--) {
      const write = this.#writes[i] as Write
      if (write.position <= position) return false
      this.scannedBytes += write.bytes
      if (touches(write.body, isIn)) return true
    }
    return false
  }

  #resetWrites (position: number): void {
    this.#base = position
    this.#writes = []
    this.#head = this.#bytes = 0
  }

  #resetKeys (position: number): void {
    this.#keysBase = this.#keysBaseBefore = position
    this.#last = new HashTable()
    this.#lastBefore = new HashTable()
  }

  #evictOldest (): void {
    const { position, bytes } = this.#writes[this.#head] as Write
    // Release the body now: it may be large, and compaction comes later.
    this.#writes[this.#head++] = null
    this.#base = position
    this.#bytes -= bytes
    // Compact in batches, because shifting the array takes linear time.
    if (this.#head < 1024 && this.#head < this.#writes.length) return
    this.#writes = this.#writes.slice(this.#head)
    this.#head = 0
  }
}
