import type { Environment } from '../../base/env.ts'

/** The range of the limit on a batch. */
const [KEYS_MIN, KEYS_MAX] = [64, 1024]
/** After a batch that takes longer, the limit halves: reads from the disk are quicker in several threads. */
const SLOW_MS = 40
/** A batch that takes longer may wait for a write to the key of one caller. */
const PATIENCE_MS = 500

type Values = Array<string | undefined>

interface Batch<Key> {
  readonly keys: Key[]
  callers: number
  /** Null if each caller has to read alone. */
  readonly values: Promise<Values | null>
}

/**
 * Joins the reads of one turn of the event loop, each of which needs the same first key. If a batch fails or is slow,
 * each caller reads alone, and gets its own error there.
 */
export class ReadBatcher<Key> {
  readonly #env: Environment
  readonly #first: Key
  readonly #read: (keys: readonly Key[]) => Promise<Values>
  #limit = KEYS_MAX
  #open: Batch<Key> | null = null

  constructor (env: Environment, first: Key, read: (keys: readonly Key[]) => Promise<Values>) {
    this.#env = env
    this.#first = first
    this.#read = read
  }

  /** The values of the first key and of `keys`, from one state. */
  async read (keys: readonly Key[]): Promise<Values> {
    if (keys.length > 0 && keys.length < this.#limit / 2) {
      if (this.#open === null || this.#open.keys.length + keys.length > this.#limit) this.#open = this.#newBatch()
      const batch = this.#open
      const end = batch.keys.push(...keys)
      batch.callers++
      const values = await batch.values
      if (values !== null) return [values[0], ...values.slice(end - keys.length, end)]
    }
    return await this.#read([this.#first, ...keys])
  }

  #newBatch (): Batch<Key> {
    const values = new Promise<Values | null>(resolve => {
      this.#env.nextTurn(() => {
        if (this.#open === batch) this.#open = null
        if (batch.callers === 1) resolve(null)
        else void this.#run(batch.keys, resolve)
      })
    })
    const batch: Batch<Key> = { keys: [this.#first], callers: 0, values }
    return batch
  }

  async #run (keys: readonly Key[], resolve: (values: Values | null) => void): Promise<void> {
    const started = this.#env.now()
    const timer = this.#env.setTimer(() => { resolve(null) }, PATIENCE_MS)
    resolve(await this.#read(keys).catch(() => null))
    timer.cancel()
    const limit = this.#env.now() - started > SLOW_MS ? this.#limit / 2 : this.#limit * 2
    this.#limit = Math.max(KEYS_MIN, Math.min(KEYS_MAX, limit))
  }
}
