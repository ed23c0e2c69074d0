import { codes, ReplicatorError } from '../../base/errors.ts'

/** Upper bounds of the heap that a write keeps until its transaction ends: the call, and each operation of it. */
const CALL_BYTES = 3072
const OPERATION_BYTES = 1024
/** Any heap has room for this much. */
const UNCHECKED_BYTES = 32 * 2 ** 20

/** Refuses the writes of a transaction before they exhaust the heap, which would kill the process. */
export class HeapBudget {
  #spent = 0
  #limit = UNCHECKED_BYTES

  /** Accounts for one call with this many operations, or throws LEVEL_TOO_LARGE. */
  spend (operations: number): void {
    this.#spent += CALL_BYTES + operations * OPERATION_BYTES
    if (this.#spent <= this.#limit) return
    this.#limit = heapLimit()
    if (this.#spent <= this.#limit) return
    throw new ReplicatorError(
      codes.tooLarge,
      `The transaction has too many writes for a heap of ${Math.round(this.#limit / 2 ** 20)} MiB: split it, ` +
        'or write in batches, which take less memory than single calls',
      { outcome: 'aborted' }
    )
  }
}

/** Infinity in a browser, which does not tell. */
function heapLimit (): number {
  return globalThis.process?.getBuiltinModule?.('node:v8').getHeapStatistics().heap_size_limit ?? Infinity
}
