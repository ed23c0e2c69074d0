import { ALONE, Batcher, joined, splitLike } from '../../base/batcher.ts'
import type { BatchPolicy } from '../../base/batcher.ts'
import type { Environment } from '../../base/env.ts'

/** The bounds of the adaptive batch size. */
const KEYS_MIN = 64
const KEYS_MAX = 1024
/** A slower batch halves the batch size, because disk reads are faster across several threads. */
const SLOW_MS = 40
/** After this long, callers read separately: a pending write to one key may be blocking the batch. */
const BATCH_TIMEOUT_MS = 500

type Values<Value> = Array<Value | undefined>

/**
 * Batches the reads of one event loop turn, which all need the key `first`. If a batch fails or is slow, each caller
 * retries separately, and gets its own error.
 */
export class ReadBatcher<Key, Value = string> implements BatchPolicy<readonly Key[], Values<Value>> {
  sizeMax = KEYS_MAX
  readonly #env: Environment
  readonly #first: Key
  readonly #read: (keys: readonly Key[]) => Promise<Values<Value>>
  readonly #batcher = new Batcher<readonly Key[], Values<Value>>(this)

  constructor (env: Environment, first: Key, read: (keys: readonly Key[]) => Promise<Values<Value>>) {
    this.#env = env
    this.#first = first
    this.#read = read
  }

  /** Reads `first` and `keys` from one snapshot. */
  read (keys: readonly Key[]): Promise<Values<Value>> {
    return keys.length > 0 && keys.length < this.sizeMax / 2 ? this.#batcher.add(keys) : this.alone(keys)
  }

  schedule (flush: () => void): void { this.#env.nextTurn(flush) }
  sizeOf (keys: readonly Key[]): number { return keys.length }
  alone (keys: readonly Key[]): Promise<Values<Value>> { return this.#read([this.#first, ...keys]) }

  together (lists: ReadonlyArray<readonly Key[]>): Promise<Array<Values<Value> | typeof ALONE>> {
    return new Promise((resolve, reject) => {
      const started = this.#env.now()
      const timer = this.#env.setTimer(() => { resolve(lists.map(() => ALONE)) }, BATCH_TIMEOUT_MS)
      void this.alone(joined(lists)).finally(() => {
        timer.cancel()
        const limit = this.#env.now() - started > SLOW_MS ? this.sizeMax / 2 : this.sizeMax * 2
        this.sizeMax = Math.max(KEYS_MIN, Math.min(KEYS_MAX, limit))
      }).then(([first, ...values]) => { resolve(splitLike(lists, values).map(own => [first, ...own])) }, reject)
    })
  }
}
