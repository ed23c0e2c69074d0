/**
 * Counts all TTLs of a restore or load from one moment. Keys that had the same deadline, such as a row and its index
 * entries, then expire together, however much later one of them is written.
 */
export class Countdown {
  #began: number

  /** `began`: that moment, by the wall clock. */
  constructor (began = Date.now()) { this.#began = began }

  restart (): void { this.#began = Date.now() }

  /** A key whose time is over gets 1 ms, so that it still replaces an older value. */
  left (ttlMs: number): number { return Math.max(1, ttlMs - Math.max(0, Date.now() - this.#began)) }

  /** Call it just before the operations are written. */
  apply<Operation extends object> (operations: readonly Operation[]): Operation[] {
    return operations.map(operation => {
      const { ttlMs } = operation as { ttlMs?: number }
      return ttlMs === undefined ? operation : { ...operation, ttlMs: this.left(ttlMs) }
    })
  }
}
