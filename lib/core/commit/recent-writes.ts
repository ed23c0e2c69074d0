import type { Entry, Group } from '../model/entry.ts'
import { Operations, touches } from '../model/operations.ts'
import type { ReadSet } from '../model/read-set.ts'
import { rangeFinder } from '../model/read-set.ts'

interface Write {
  readonly position: number
  readonly bytes: number
  readonly body: Uint8Array
}

/**
 * The writes that were logged last, by which a coordinator tells whether what a transaction has read still holds. What
 * is older is unknown, and counts as changed. Ranges need the writes themselves; keys only their hashes, which go back
 * much further: a transaction may have to wait behind a long queue of its node.
 */
export class RecentWrites {
  readonly #bytesMax: number
  readonly #keysMax: number
  #writes: Array<Write | null> = []
  #head = 0
  #bytes = 0
  /** Every write after this position is here. */
  #base: number
  /** How many bytes were gone through for ranges, since this began. */
  scannedBytes = 0
  /**
   * The last position that touches a key: of the last `keysMax` keys or so, and of as many before. By its hash with a
   * sign, which V8 need not box.
   */
  #last = new Map<number, number>()
  #lastBefore = new Map<number, number>()
  /** Each of the two has every key after this position. */
  #keysBase: number
  #keysBaseBefore: number

  /** `groups`: all of the log after `base`. */
  constructor (base: number, groups: readonly Group[], bytesMax: number, keysMax: number) {
    this.#base = this.#keysBase = this.#keysBaseBefore = base
    this.#bytesMax = bytesMax
    this.#keysMax = keysMax
    for (const { first, entries } of groups) entries.forEach((entry, i) => { this.add(first + i, entry) })
  }

  /** The next entry has got its position. */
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
    this.#last = new Map()
    this.#keysBase = position
  }

  /** Whether a write after that state has touched what was read of it. */
  hasChanged ({ position, keys, ranges }: ReadSet): boolean {
    if (keys.length > 0 && position < this.#keysBaseBefore) return true
    if (keys.some(key => (this.#last.get(key | 0) ?? this.#lastBefore.get(key | 0) ?? 0) > position)) return true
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

  /** Nothing up to here is known, nor gone through: it is too much. */
  #resetWrites (position: number): void {
    this.#base = position
    this.#writes = []
    this.#head = this.#bytes = 0
  }

  #resetKeys (position: number): void {
    this.#keysBase = this.#keysBaseBefore = position
    this.#last = new Map()
    this.#lastBefore = new Map()
  }

  #evictOldest (): void {
    const { position, bytes } = this.#writes[this.#head] as Write
    // Its body may have megabytes, and its slot stays for a while.
    this.#writes[this.#head++] = null
    this.#base = position
    this.#bytes -= bytes
    // Shifting an array once per write would cost its length each time.
    if (this.#head < 1024 && this.#head < this.#writes.length) return
    this.#writes = this.#writes.slice(this.#head)
    this.#head = 0
  }
}
