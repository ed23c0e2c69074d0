import { ALONE, Batcher, joined, splitLike } from '../../base/batcher.ts'
import type { BatchPolicy } from '../../base/batcher.ts'
import type { Environment } from '../../base/env.ts'

/** The range of the limit on a batch. */
const KEYS_MIN = 64
const KEYS_MAX = 1024
/** After a batch that takes longer, the limit halves: reads from the disk are quicker in several threads. */
const SLOW_MS = 40
/** A batch that takes longer may wait for a write to the key of one caller. */
const BATCH_TIMEOUT_MS = 500

type Values<Value> = Array<Value | undefined>

/**
 * Joins the reads of one turn of the event loop, each of which needs the same first key. If a batch fails or is slow,
 * each caller reads alone, and gets its own error there.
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

  /** The values of the first key and of `keys`, from one state. */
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
