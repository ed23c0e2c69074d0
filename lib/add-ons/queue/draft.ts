import { keyBytesOf } from '../../database/decoder.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Operation, Storage } from './storage.ts'
import { BATCH_CHARS } from './storage.ts'

/** Up to this many jobs can be read without a byte limit, since the limit on payloads bounds their total size. */
export const FEW_JOBS = 64

/**
 * Batches a transaction's reads and writes for many jobs. Reads see the draft's own writes. Other writes in the
 * transaction leave cached values stale: see `forgetWritten()`.
 */
export class QueueDraft {
  readonly storage: Storage
  readonly tx: Transaction
  readonly #values = new Map<string, string | undefined>()
  readonly #timesLeft = new Map<string, Promise<number | null>>()
  #operations: Operation[] = []
  #chars = 0

  constructor (storage: Storage, tx: Transaction) {
    this.storage = storage
    this.tx = tx
  }

  static async apply<Result>(
    storage: Storage, tx: Transaction, fn: (draft: QueueDraft) => Promise<Result>
  ): Promise<Result> {
    const draft = new QueueDraft(storage, tx)
    const result = await fn(draft)
    await draft.flush()
    return result
  }

  /** Whether `chars` more characters fit within `BATCH_CHARS`. True before the first write, so any one job fits. */
  hasRoom (chars = 0): boolean {
    return this.#chars === 0 || this.#chars + chars <= BATCH_CHARS
  }

  async load (keys: readonly string[]): Promise<void> {
    const missing = keys.filter(key => !this.#values.has(key))
    const values = await this.storage.get(this.tx, missing)
    missing.forEach((key, i) => this.#values.set(key, values[i]))
  }

  /**
   * Caches the values of all `keys` and, in the same round trip, of as many `jobs` as fit into one read. `jobs` lists
   * the database keys of jobs, whose values may be large.
   */
  loadWithJobs (keys: readonly string[], jobs: readonly string[]): Promise<unknown> {
    if (jobs.length <= FEW_JOBS) return this.load([...keys, ...jobs])
    const missing = jobs.filter(key => !this.#values.has(key))
    return Promise.all([
      this.load(keys),
      this.storage.getFirst(this.tx, missing).then(values => {
        values.forEach((value, i) => this.#values.set(missing[i] as string, value))
      })
    ])
  }

  isLoaded (key: string): boolean {
    return this.#values.has(key)
  }

  /** Drops the cached values of keys that the transaction has written, since they may be stale. */
  forgetWritten (): void {
    // A transaction from a second copy of this package hides its writes, so any value may be stale.
    if (!(this.tx instanceof Transaction)) return this.#values.clear()
    const [{ db }, { writes }] = [this.storage.handle, Transaction.viewOf(this.tx)]
    for (const key of this.#values.keys()) {
      if (writes.get(keyBytesOf(db, db, key, 'utf8')) !== undefined) this.#values.delete(key)
    }
  }

  /** The value of a key that has been loaded or written. */
  loaded (key: string): string | undefined {
    return this.#values.get(key)
  }

  async get (key: string): Promise<string | undefined> {
    if (!this.#values.has(key)) await this.load([key])
    return this.#values.get(key)
  }

  /** Returns the key's remaining TTL in milliseconds, taking buffered puts into account; Infinity if it has none. */
  async timeLeft (key: string): Promise<number> {
    const written = this.#operations.filter(operation => operation.key === key).at(-1)
    if (written?.type === 'put') return written.ttlMs ?? Infinity
    const reading = this.#timesLeft.get(key) ??
      this.tx.timeLeft(key, { db: this.storage.handle.db, keyEncoding: 'utf8' })
    this.#timesLeft.set(key, reading)
    return await reading ?? Infinity
  }

  put (key: string, value: string, ttlMs = Infinity): void {
    this.push(ttlMs === Infinity ? { type: 'put', key, value } : { type: 'put', key, value, ttlMs })
  }

  del (key: string): void {
    this.push({ type: 'del', key })
  }

  push (operation: Operation): void {
    const value = operation.type === 'put' ? operation.value : undefined
    this.#operations.push(operation)
    this.#values.set(operation.key, value)
    this.#chars += operation.key.length + (value?.length ?? 0)
  }

  flush (): Promise<void> {
    const operations = this.#operations
    this.#operations = []
    this.#timesLeft.clear()
    return this.storage.write(this.tx, operations)
  }
}
