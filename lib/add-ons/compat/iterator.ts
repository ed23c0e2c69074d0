import { AbstractIterator } from 'abstract-level'
import type { OldIterator } from './old-store.ts'

type Entry = [key: Uint8Array, value: Uint8Array]

/** The most entries per fetch, because a store may reserve memory for as many as it is asked for. */
const FETCH_MAX = 1000

/** Reads only with the store's `nextv()`, because RocksDB skips entries when that follows its `next()`. */
export class CompatIterator extends AbstractIterator<unknown, Uint8Array, Uint8Array> {
  readonly #iterator: OldIterator
  /** The entries prefetched by `next()`, in reverse order. */
  #ahead: Entry[] = []
  /** Many callers want one entry, so `next()` begins with one, and fetches more each time. */
  #fetchSize = 1

  constructor (db: unknown, options: object, iterator: OldIterator) {
    super(db, options)
    this.#iterator = iterator
  }

  async _next (): Promise<Entry | undefined> {
    if (this.#ahead.length === 0) {
      this.#ahead = (await this.#iterator.nextv(Math.min(this.#fetchSize, this.limit - this.count))).reverse()
      this.#fetchSize = Math.min(FETCH_MAX, 10 * this.#fetchSize)
    }
    return this.#ahead.pop()
  }

  async _nextv (size: number): Promise<Entry[]> {
    if (this.#ahead.length > 0) return this.#ahead.splice(-size).reverse()
    return await this.#iterator.nextv(Math.min(size, FETCH_MAX))
  }

  async _all (): Promise<Entry[]> {
    const entries: Entry[] = []
    for (let left = this.limit - this.count; left > 0;) {
      const more = await this._nextv(left)
      if (more.length === 0) break
      entries.push(...more)
      left -= more.length
    }
    return entries
  }

  _seek (target: Uint8Array): void {
    this.#ahead = []
    this.#fetchSize = 1
    this.#iterator.seek(target)
  }

  _close (): Promise<void> { return this.#iterator.close() }
}
