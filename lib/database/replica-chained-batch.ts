import { AbstractChainedBatch } from 'abstract-level'
import type { AbstractLevel } from 'abstract-level'
import type { Data, PrivateLevel, PrivateOperation } from './private-api.ts'
import type { WriteSubmitter } from './submission.ts'
import { WriteDraft } from './submission.ts'
import type { PutOptions, WriteOptions } from './write-options.ts'
import { lifetimeOf } from './write-options.ts'

type AnyLevel = AbstractLevel<unknown, unknown, unknown>

/**
 * Collects operations and submits them as one write, in place of the chained batch of a store, which may write
 * natively. An invalid operation rejects write(), as in a batch of one array.
 */
export class ReplicaChainedBatch extends AbstractChainedBatch<AnyLevel, unknown, unknown> {
  readonly #submission: WriteSubmitter
  /** Null when nothing can come of it any more. */
  #writer: WriteDraft | null = new WriteDraft()
  #error: unknown = null

  constructor (db: PrivateLevel, submission: WriteSubmitter) {
    super(db as unknown as AnyLevel)
    this.#submission = submission
  }

  // abstract-level passes the whole operation as the options.
  _put (_key: Data, _value: Data, operation: PrivateOperation): void {
    this.#add(operation)
  }

  _del (_key: Data, operation: PrivateOperation): void {
    this.#add(operation)
  }

  _clear (): void {
    this.#writer = new WriteDraft()
    this.#error = null
  }

  async _write (options: WriteOptions & PutOptions): Promise<void> {
    if (this.#writer === null) throw this.#error
    // The database waits for its resources before it tells the gate that it closes. A write that cannot commit must
    // not hold that up: the gate settles it.
    this.db.detachResource(this)
    await this.#submission.submit(this.#writer.withLifetime(lifetimeOf(options.ttlMs, options.ephemeral)), options)
  }

  async _close (): Promise<void> {
    this.#writer = null
  }

  #add (op: PrivateOperation): void {
    try {
      if (this.#writer !== null) this.#submission.add(this.#writer, op)
    } catch (error) {
      this.#error = error
      this.#writer = null
    }
  }
}
