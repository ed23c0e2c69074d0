import { AbstractChainedBatch } from 'abstract-level'
import type { AbstractLevel } from 'abstract-level'
import type { Data, PrivateLevel, PrivateOperation } from './private-api.ts'
import type { WriteSubmitter } from './submission.ts'
import { checkOperation, WriteDraft } from './submission.ts'
import type { PutOptions, WriteOptions } from './write-options.ts'
import { lifetimeOf } from './write-options.ts'

type AnyLevel = AbstractLevel<unknown, unknown, unknown>

/**
 * Replaces the store's chained batch, which could bypass replication, and submits its operations as one write. An
 * invalid operation rejects `write()`.
 */
export class ReplicaChainedBatch extends AbstractChainedBatch<AnyLevel, unknown, unknown> {
  readonly #submission: WriteSubmitter
  /** Null after an invalid operation or `close()`. */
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
    // Detach, or a write that cannot commit would block `close()`: the database waits for its resources before
    // notifying the gate, which settles the write.
    this.db.detachResource(this)
    await this.#submission.submit(this.#writer.withLifetime(lifetimeOf(options.ttlMs, options.ephemeral)), options)
  }

  async _close (): Promise<void> {
    this.#writer = null
  }

  #add (op: PrivateOperation): void {
    if (this.#writer === null) return
    try {
      checkOperation(op)
      this.#submission.add(this.#writer, op)
    } catch (error) {
      this.#error = error
      this.#writer = null
    }
  }
}
