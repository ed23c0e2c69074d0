import { compareBytes } from '../wire/bytes.ts'
import type { Operation } from '../wire/operations.ts'
import { toBytes } from './formats.ts'
import { abortedError } from './iterator-feed.ts'
import type { Data, PrivateIterator } from './private-api.ts'
import type { RangeRead } from './read-tracker.ts'

type Entry = readonly [key: Uint8Array, value: Uint8Array]

/** The most that is read of the store at once. */
const CHUNK = 1000

export interface MergedOptions {
  /** Of the same range and direction; gives bytes, and keys as they are in the root. */
  readonly stored: PrivateIterator
  /** In the order of the iterator. */
  readonly written: readonly Operation[]
  readonly reverse: boolean
  readonly limit: number
  /** How many bytes lead from the root to the wrapped database. */
  readonly prefixLength: number
  /** Whether a key is in the range, so that an iterator may jump there. */
  readonly covers: (key: Uint8Array) => boolean
  readonly read: RangeRead
  /** `nextv()` ends early once its entries exceed this size, by `sizeOf`. */
  readonly bytesMax: number
  readonly sizeOf: (key: Uint8Array, value: Uint8Array) => number
  readonly signal: AbortSignal | null | undefined
  readonly item: (key: Uint8Array, value: Uint8Array) => unknown
}

/** Iterates over the stored entries, with the writes of a transaction on top. */
export class MergedIterator implements PrivateIterator {
  readonly #options: MergedOptions
  #chunk: Entry[] = []
  #at = 0
  /** Few at first: a read of one entry must not wait for a thousand. */
  #size = 1
  #ended = false
  /** The next index in `written`. */
  #next = 0
  #given = 0
  /** Of the entries that were given. */
  #bytes = 0

  constructor (options: MergedOptions) {
    this.#options = options
  }

  async next (): Promise<unknown> {
    const { written, reverse, read, item, sizeOf, signal } = this.#options
    while (true) {
      const stored = await this.#peek()
      if (signal?.aborted === true) throw abortedError()
      const operation = written[this.#next]
      if (stored === undefined && operation === undefined) {
        read.end()
        return undefined
      }
      const order =
        stored === undefined
          ? 1
          : operation === undefined
            ? -1
            : compareBytes(stored[0], operation.key) * (reverse ? -1 : 1)
      if (order <= 0) this.#at++
      if (order >= 0) this.#next++
      const entry =
        order < 0 ? stored : operation?.type === 'put' ? ([operation.key, operation.value] as const) : undefined
      if (entry === undefined) continue
      read.reach(entry[0])
      this.#given++
      this.#bytes += sizeOf(...entry)
      return item(...entry)
    }
  }

  nextv (size: number): Promise<unknown[]> {
    return this.#take(size, this.#options.bytesMax)
  }

  async #take (size: number, bytesMax: number): Promise<unknown[]> {
    const items: unknown[] = []
    const end = this.#bytes + bytesMax
    this.#size = Math.max(this.#size, Math.min(size, CHUNK))
    while (items.length < size && this.#bytes <= end) {
      const item = await this.next()
      if (item === undefined) break
      items.push(item)
    }
    return items
  }

  async all (): Promise<unknown[]> {
    const { limit } = this.#options
    return await this.#take(limit < 0 ? Infinity : limit - this.#given, Infinity)
  }

  seek (target: Data, options: object): void {
    const { stored, written, reverse, prefixLength, covers, read } = this.#options
    stored.seek(target, options)
    this.#chunk = []
    this.#at = 0
    this.#size = 1
    this.#ended = false
    const key = toBytes(target).subarray(prefixLength)
    const next = written.findIndex(operation => compareBytes(operation.key, key) * (reverse ? -1 : 1) >= 0)
    const isCovered = covers(key)
    this.#next = isCovered && next !== -1 ? next : written.length
    if (isCovered) read.reach(key)
  }

  _seek (target: Data, options: object): void {
    this.seek(target, options)
  }

  async close (): Promise<void> {
    await this.#options.stored.close()
  }

  async #peek (): Promise<Entry | undefined> {
    if (this.#at === this.#chunk.length && !this.#ended) {
      const chunk = await this.#options.stored.nextv(this.#size) as Entry[]
      const { prefixLength } = this.#options
      this.#chunk = prefixLength === 0 ? chunk : chunk.map(([key, value]) => [key.subarray(prefixLength), value])
      this.#at = 0
      this.#ended = chunk.length === 0
      this.#size = Math.min(10 * this.#size, CHUNK)
    }
    return this.#chunk[this.#at]
  }
}
