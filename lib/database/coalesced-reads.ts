import { Batcher, joined, splitLike } from '../base/batcher.ts'
import { copyData } from './formats.ts'
import type { Data, PrivateOptions } from './private-api.ts'

/** Limits a combined read, so that it does not occupy a store thread for long. */
const KEYS_MAX = 64

/** Combines consecutive small reads into one store read, which is much cheaper. */
export class CoalescedReads<T> {
  readonly #one: (key: Data, options: PrivateOptions) => Promise<T>
  readonly #many: (keys: Data[], options: PrivateOptions) => Promise<T[]>
  /** Only reads with the same options can share a call. */
  #open: { readonly options: PrivateOptions, readonly batcher: Batcher<Data[], T[]> } | null = null

  constructor (
    one: (key: Data, options: PrivateOptions) => Promise<T>,
    many: (keys: Data[], options: PrivateOptions) => Promise<T[]>
  ) {
    this.#one = one
    this.#many = many
  }

  read (keys: Data[], options: PrivateOptions): Promise<T[]> {
    if (keys.length > KEYS_MAX / 2) return this.#many(keys, options)
    if (this.#open === null || !areAlike(this.#open.options, options)) {
      this.#open = { options, batcher: this.#batcherFor(options) }
    }
    // Copy the keys, since the caller may reuse its buffers.
    return this.#open.batcher.add(keys.map(copyData))
  }

  #batcherFor (options: PrivateOptions): Batcher<Data[], T[]> {
    return new Batcher({
      schedule: flush => {
        void Promise.resolve().then(() => {
          this.#open = null
          flush()
        })
      },
      sizeMax: KEYS_MAX,
      sizeOf: keys => keys.length,
      together: async lists => splitLike(lists, await this.#many(joined(lists), options)),
      alone: keys =>
        keys.length === 1 ? this.#one(keys[0] as Data, options).then(value => [value]) : this.#many(keys, options)
    })
  }
}

function areAlike (a: PrivateOptions, b: PrivateOptions): boolean {
  const names = Object.keys(a) as Array<keyof PrivateOptions>
  return names.length === Object.keys(b).length && names.every(name => a[name] === b[name])
}
