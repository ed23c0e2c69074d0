import type { AbstractBatchOperation } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes } from '../../base/errors.ts'

export type Operations = Array<AbstractBatchOperation<AnyLevel, any, any>>

/** An observer writes at most twice as much at once. */
const BYTES_MAX = 2 ** 19
const OPERATIONS_MAX = 5000

interface Writable<Operation> {
  batch (operations: Operation[]): Promise<void>
}

/** Writes operations in their order, many at once. */
export class BatchWriter<Operation = Operations[number]> {
  readonly #db: Writable<Operation>
  #operations: Operation[] = []
  #size = 0

  constructor (db: Writable<Operation>) {
    this.#db = db
  }

  /** `size`: of its key and its value. Null, or resolves when it takes more. */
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

  /** Writes these now: in halves, if the database takes less at once. */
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
