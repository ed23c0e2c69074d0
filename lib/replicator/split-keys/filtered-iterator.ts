import { AbstractIterator } from 'abstract-level'
import type { Data, PrivateRangeOptions } from '../../database/private-api.ts'
import type { Entry, NativeIterator, NativeStore } from './native-store.ts'
import { bufferOf, idOf } from './native-store.ts'
import type { Answer } from './snapshot-view.ts'
import { unanswerableError } from './snapshot-view.ts'

// The public types have neither the private options of the constructor nor the private methods.
const Base = AbstractIterator as unknown as new (db: object, options: PrivateRangeOptions) => object

/**
 * An iterator that skips deleted keys whose old values a split has made visible again. Used only for ranges that may
 * have one.
 */
export class FilteredIterator extends Base implements NativeIterator {
  readonly #inner: NativeIterator
  readonly #answers: Promise<ReadonlyMap<string, Answer> | null>
  readonly #hasTextKeys: boolean

  /** `snapshot` must stay open during this call. `answers` gives the correct values of its split keys. */
  constructor (
    native: NativeStore,
    options: PrivateRangeOptions,
    snapshot: object,
    answers: Promise<ReadonlyMap<string, Answer> | null>
  ) {
    super(native.root, options)
    this.#inner = native.iterator(native.call, { ...options, snapshot, keys: true, keyEncoding: 'buffer', limit: -1 })
    // A rejection surfaces at the first read.
    this.#answers = answers
    void Promise.allSettled([answers])
    this.#hasTextKeys = options.keyEncoding === 'utf8'
  }

  async _next (): Promise<Entry | undefined> {
    for (let entry; (entry = await this.#inner._next()) !== undefined;) {
      const [kept] = await this.#filter([entry])
      if (kept !== undefined) return kept
    }
    return undefined
  }

  async _nextv (size: number, options: object): Promise<Entry[]> {
    for (let entries; (entries = await this.#inner._nextv(size, options)).length > 0;) {
      const kept = await this.#filter(entries)
      if (kept.length > 0) return kept
    }
    return []
  }

  _seek (target: Data, options: object): void {
    this.#inner._seek(target, options)
  }

  _close (): Promise<void> {
    return this.#inner._close()
  }

  async #filter (entries: Entry[]): Promise<Entry[]> {
    const answers = await this.#answers
    return entries.flatMap(([key, value]): Entry[] => {
      const answer = answers?.get(idOf(key))
      if (answer === 'unknown') throw unanswerableError()
      return answer === 'absent' ? [] : [[this.#hasTextKeys ? bufferOf(key).toString() : key, value]]
    })
  }
}
