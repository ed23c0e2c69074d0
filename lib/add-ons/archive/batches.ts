import type { AbstractBatchOperation } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes } from '../../base/errors.ts'

export type Operations = Array<AbstractBatchOperation<AnyLevel, any, any>>

/** Half of an observer's write size limit. */
const BYTES_MAX = 2 ** 19
const OPERATIONS_MAX = 5000

interface Writable<Operation> {
  batch (operations: Operation[]): Promise<void>
}

/** Writes operations in order, in batches of bounded size. */
export class BatchWriter<Operation = Operations[number]> {
  readonly #db: Writable<Operation>
  #operations: Operation[] = []
  #size = 0

  constructor (db: Writable<Operation>) {
    this.#db = db
  }

  /** Adds an operation whose key and value have `size` bytes. Await any returned promise before adding more. */
  add (operation: Operation, size: number): Promise<void> | null {
    const isFull = this.#operations.length > 0 && this.#size + size > BYTES_MAX
    const flushed = isFull || this.#operations.length >= OPERATIONS_MAX ? this.flush() : null
    this.#operations.push(operation)
    this.#size += size
    return flushed
  }

  async flush (): Promise<void> {
    const operations = this.#operations
    this.#operations = []
    this.#size = 0
    if (operations.length > 0) await this.write(operations)
  }

  /** Writes the operations immediately, splitting batches that are too large. */
  async write (operations: Operation[]): Promise<void> {
    try {
      await this.#db.batch(operations)
    } catch (error) {
      if ((error as { code?: unknown }).code !== codes.tooLarge || operations.length === 1) throw error
      const half = operations.length >>> 1
      await this.write(operations.slice(0, half))
      await this.write(operations.slice(half))
    }
  }
}
