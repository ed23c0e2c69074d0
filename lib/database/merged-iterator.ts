import { compareBytes } from '../base/bytes.ts'
import { toBytes } from '../base/text.ts'
import type { Operation } from '../wire/operations.ts'
import type { InnerIterator } from './gated-iterator.ts'
import { abortedError } from './gated-iterator.ts'
import type { ChunkIterator, Data } from './private-api.ts'
import { stripPrefix } from './ranges.ts'
import type { RangeRead } from './read-tracker.ts'

type Entry = readonly [key: Data, value: Data]

const CHUNK_ENTRIES_MAX = 1000
const CLOSED: ChunkIterator = { nextv: async () => [], seek () {}, async close () {} }

export interface MergedOptions {
  /**
   * The store's iterator over the same range and direction. Its keys have the root's prefix, and must be bytes unless
   * `written` is empty.
   */
  stored: ChunkIterator
  /** The operations to overlay, in iteration order. */
  readonly written: readonly Operation[]
  readonly reverse: boolean
  readonly limit: number
  /** The length of the wrapped database's key prefix in the root. */
  readonly prefixLength: number
  /** Whether a key is a valid target for `seek()`. */
  readonly covers: (key: Uint8Array) => boolean
  readonly read: RangeRead
  /** `nextv()` ends early once its entries exceed this size, by `sizeOf`. */
  readonly bytesMax: number
  readonly sizeOf: (key: Data, value: Data) => number
  readonly signal: AbortSignal | null | undefined
  /** Builds a result item. `isStored` is false for entries from `written`. */
  readonly item: (key: Data, value: Data, isStored: boolean) => unknown
}

/** Iterates over the stored entries, with uncommitted or unapplied writes on top. */
export class MergedIterator implements InnerIterator {
  readonly #options: MergedOptions
  #chunk: Entry[] = []
  #at = 0
  /** Starts small, so that reading one entry does not fetch a thousand. */
  #chunkSize = 1
  #ended = false
  /** The next index in `written`. */
  #next = 0
  #returned = 0

  constructor (options: MergedOptions) {
    this.#options = options
  }

  async next (): Promise<unknown> {
    return (await this.#take(1, Infinity))[0]
  }

  nextv (size: number): Promise<unknown[]> {
    return this.#take(size, this.#options.bytesMax)
  }

  all (): Promise<unknown[]> {
    return this.#take(Infinity, Infinity)
  }

  async #take (wanted: number, bytesLeft: number): Promise<unknown[]> {
    const { stored, written, reverse, limit, prefixLength, read, item, sizeOf, signal } = this.#options
    const size = limit < 0 ? wanted : Math.min(wanted, limit - this.#returned)
    const items: unknown[] = []
    let last: Data | undefined
    this.#chunkSize = Math.max(this.#chunkSize, Math.min(size, CHUNK_ENTRIES_MAX))
    while (items.length < size && bytesLeft >= 0) {
      if (this.#at === this.#chunk.length && !this.#ended) {
        // Overlaid writes may hide stored entries, so `limit` bounds the read only if there are none.
        const needed = limit < 0 || written.length > 0 ? Infinity : Math.max(1, limit - this.#returned - items.length)
        this.#chunk = await stored.nextv(Math.min(this.#chunkSize, needed)) as Entry[]
        this.#at = 0
        this.#ended = this.#chunk.length === 0
        this.#chunkSize = Math.min(10 * this.#chunkSize, CHUNK_ENTRIES_MAX)
        if (signal?.aborted === true) throw abortedError()
      }
      const entry = this.#chunk[this.#at]
      const operation = written[this.#next]
      let key = entry && stripPrefix(entry[0], prefixLength)
      let value = entry?.[1]
      const order = operation === undefined
        ? -1
        : key === undefined ? 1 : compareBytes(key as Uint8Array, operation.key) * (reverse ? -1 : 1)
      if (order <= 0 && entry !== undefined) this.#at++
      if (order >= 0 && operation !== undefined) {
        this.#next++
        if (operation.type === 'del') continue
        ;({ key, value } = operation)
      }
      if (key === undefined) {
        read.end()
        break
      }
      last = key
      bytesLeft -= sizeOf(key, value as Data)
      items.push(item(key, value as Data, order < 0))
    }
    // A key with a replacement character has unknown bytes, so count the whole range as read.
    if (typeof last === 'string' && last.includes('\ufffd')) read.end()
    else if (last !== undefined) read.reach(new Uint8Array(toBytes(last)))
    this.#returned += items.length
    return items
  }

  seek (target: Data, options: object): void {
    const { stored, written, reverse, prefixLength, covers, read } = this.#options
    stored.seek(target, options)
    this.#chunk = []
    this.#at = 0
    this.#chunkSize = 1
    this.#ended = false
    const key = toBytes(target).subarray(prefixLength)
    const next = written.findIndex(operation => compareBytes(operation.key, key) * (reverse ? -1 : 1) >= 0)
    const isCovered = covers(key)
    this.#next = isCovered && next !== -1 ? next : written.length
    if (isCovered) read.reach(key)
  }

  /** Drops the entries: a closed iterator stays reachable until the next full garbage collection. */
  close (): Promise<void> {
    this.#chunk = []
    this.#at = 0
    // A transaction keeps its closed iterators, and classic-level frees an iterator's last chunk only when the iterator
    // is garbage collected.
    const { stored } = this.#options
    this.#options.stored = CLOSED
    return stored.close()
  }
}
