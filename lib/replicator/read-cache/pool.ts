import type { Item } from './item.ts'
import { HashFilter } from './keys.ts'

/** Bounds the pauses of the garbage collector, which grow with the number of items. An entry counts as one. */
const ITEMS_MAX = 2 ** 22
/** A pool counts as full from this share of its size. */
const FULL_SHARE = 0.9
/** Below this share of its size, a pool counts as nearly empty. */
const NEARLY_EMPTY_SHARE = 1 / 16
/** The pool remembers one recent miss for this many bytes of its size. */
const BYTES_PER_MISS = 2048
const MISSES_MIN = 64
const FILTER_BITS_PER_MISS = 32

/** The memory of one cache, or of several. It evicts by the CLOCK algorithm. */
export class CachePool {
  readonly bytesMax: number
  /** The heap of the entries that running counts have collected, and may yet add. */
  collectedBytes = 0
  readonly #itemsMax: number
  readonly #items: Item[] = []
  readonly #missed: HashFilter
  readonly #missesMax: number
  #misses = 0
  #bytes = 0
  #count = 0
  #hand = 0

  constructor (bytesMax: number, itemsMax = ITEMS_MAX) {
    this.bytesMax = bytesMax
    this.#itemsMax = itemsMax
    this.#missesMax = Math.max(MISSES_MIN, Math.min(itemsMax, bytesMax / BYTES_PER_MISS))
    this.#missed = new HashFilter(this.#missesMax * FILTER_BITS_PER_MISS)
  }

  get isFull (): boolean {
    return this.#bytes > FULL_SHARE * this.bytesMax || this.#count > FULL_SHARE * this.#itemsMax
  }

  get isNearlyEmpty (): boolean {
    return this.#bytes < NEARLY_EMPTY_SHARE * this.bytesMax && !this.isFull
  }

  /**
   * Records a miss, and returns whether this hash has probably missed before, not long ago. A miss of many `bytes`
   * counts as several, so that the pool forgets a scan before it has read as much as the pool holds.
   */
  isRepeatedMiss (hash: number, bytes = 0): boolean {
    if (this.#missed.mayHave(hash)) return true
    this.#misses += Math.max(1, bytes / BYTES_PER_MISS)
    if (this.#misses > this.#missesMax) {
      this.#misses = 0
      this.#missed.clear()
    }
    this.#missed.add(hash)
    return false
  }

  /** Adds an item that its table already holds. Like `resize()`, this may drop any item, including this one. */
  add (item: Item, bytes: number, count = 1): void {
    item.slot = this.#items.push(item) - 1
    this.resize(item, bytes, count)
  }

  resize (item: Item, bytes: number, count = 1): void {
    this.#charge(item, bytes, count)
    while (this.#bytes > this.bytesMax || this.#count > this.#itemsMax) {
      this.#hand = (this.#hand + 1) % this.#items.length
      const candidate = this.#items[this.#hand] as Item
      if (candidate.isUsed) candidate.isUsed = false
      else candidate.table.drop(candidate)
    }
  }

  /** The newest item takes the free slot. After an eviction, it thus has a whole round of the hand ahead of it. */
  remove (item: Item): void {
    const last = this.#items.pop() as Item
    if (last !== item) {
      this.#items[item.slot] = last
      last.slot = item.slot
    }
    item.slot = -1
    this.#charge(item, 0, 0)
  }

  #charge (item: Item, bytes: number, count: number): void {
    this.#count += count - item.count
    item.count = count
    this.#bytes += bytes - item.bytes
    item.table.bytes += bytes - item.bytes
    item.bytes = bytes
  }
}
