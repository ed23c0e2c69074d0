import type { Context } from '../../base/context.ts'
import { captureContext } from '../../base/context.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import { ONCE } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Row } from './keys.ts'
import type { TableStorage } from './storage.ts'

/** With more callers, several batches are under way, and the work on one overlaps with the fsync of another. */
const BATCH_ROWS = 32

export interface Insert {
  readonly key: string
  readonly row: Row
  readonly ttlMs: number | undefined
  /** That of its caller, for hooks. */
  readonly context: Context
}

export interface Inserter {
  insertAlone (insert: Insert, options: TransactionOptions): Promise<unknown>
  /** Writes the rows that nothing is in the way of, and resolves with their inserts. */
  insertFree (tx: Transaction, inserts: readonly Insert[]): Promise<ReadonlySet<Insert>>
}

interface Waiting extends Insert {
  readonly resolve: (done?: Promise<unknown>) => void
  readonly reject: (error: unknown) => void
}

/**
 * Lets inserts that are called together share a transaction. That has one attempt, so it never waits for a contended
 * key. Each insert that it does not commit runs alone, and gets its own error there.
 */
export class InsertBatcher {
  readonly #storage: TableStorage
  readonly #inserter: Inserter
  #waiting: Waiting[] = []

  constructor (storage: TableStorage, inserter: Inserter) {
    this.#storage = storage
    this.#inserter = inserter
  }

  insert (key: string, row: Row, ttlMs: number | undefined): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const count = this.#waiting.push({ key, row, ttlMs, context: captureContext(), resolve, reject })
      if (count === 1) void Promise.resolve().then(() => { this.#flush() })
    })
  }

  #flush (): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (let start = 0; start < waiting.length; start += BATCH_ROWS) {
      const batch = waiting.slice(start, start + BATCH_ROWS)
      if (batch.length > 1) void this.#run(batch)
      else this.#runAlone(batch[0] as Waiting, {})
    }
  }

  async #run (batch: readonly Waiting[]): Promise<void> {
    const { env, writeTimeoutMs } = this.#storage.handle
    const deadline = env.now() + writeTimeoutMs
    // The result of the last run of the function; undefined unless that has returned.
    let written: ReadonlySet<Insert> | undefined
    try {
      await this.#storage.transaction(async tx => {
        written = undefined
        written = await this.#inserter.insertFree(tx, batch)
      }, { [ONCE]: true } as TransactionOptions)
      for (const insert of batch) if (written?.has(insert) === true) insert.resolve()
    } catch (error) {
      if ((error as ReplicatorError).outcome === 'aborted') written = undefined
      for (const insert of batch) if (written?.has(insert) === true) insert.reject(error)
    }
    const others = batch.filter(insert => written?.has(insert) !== true)
    for (const insert of others) this.#runAlone(insert, { timeoutMs: Math.max(1, deadline - env.now()) })
  }

  #runAlone (insert: Waiting, options: TransactionOptions): void {
    insert.resolve(insert.context(() => this.#inserter.insertAlone(insert, options)))
  }
}
