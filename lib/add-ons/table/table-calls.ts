import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { WriteSlot } from '../handle/call-order.ts'
import { CallOrder, PerTransaction } from '../handle/call-order.ts'
import type { Definitions } from './definitions.ts'
import type { Owners } from './entry-plan.ts'
import type { TableStorage } from './storage.ts'

/**
 * Orders the calls on one table within a transaction, extending `CallOrder` to queries. It also shares their writes,
 * because a call may have read before an earlier one wrote.
 */
export class TableCalls {
  /** The unique-index entries written in this transaction. */
  readonly owners: Owners = new Map()
  /** The definitions written in this transaction. */
  definitions: Definitions | undefined
  readonly #order = new CallOrder()
  /** The calls that were made during a `select()`; undefined if none is running. */
  #deferred: Array<() => void> | undefined
  /** The queue position of the latest `lookUp()`, and the calls that it awaits. */
  #lookup: { readonly place: unknown, readonly earlier: unknown } | undefined
  #lookups = 0

  write<Result> (key: string, write: (turn: WriteSlot) => Promise<Result>): Promise<Result> {
    return this.#enter(() => this.#order.write(key, write))
  }

  read<Result> (key: string, read: () => Promise<Result>): Promise<Result> {
    return this.#enter(() => this.#order.read(key, read))
  }

  /** Resolves when all calls so far have finished or are suspended; null if there is nothing to wait for. */
  get earlier (): Promise<unknown> | null { return this.#order.last }

  /** Whether a read of this row has to wait. */
  isWriting (key: string): boolean {
    return this.#deferred !== undefined || this.#order.isWriting(key)
  }

  /** Reads after all earlier writes, and before all later ones. Consecutive look-ups read together. */
  lookUp<Result> (read: () => Promise<Result>): Promise<Result> {
    // Queue under a dummy key. It cannot collide, because no row's key begins with '!'.
    return this.write(`!${this.#lookups++}`, async turn => {
      const { earlier } = this.#lookup?.place === turn.earlier ? this.#lookup : turn
      this.#lookup = { place: this.#order.last, earlier }
      await earlier
      return await read()
    })
  }

  /**
   * Calls `find` after all earlier writes, and then `write`, whose synchronous calls precede all later ones. Before
   * awaiting user code, `find` must call `giveWay`, which lets later calls run.
   */
  select<Found, Result> (
    find: (giveWay: () => void) => Promise<Found>, write: (found: Found) => Promise<Result>
  ): Promise<Result> {
    return this.#enter(async () => {
      const deferred: Array<() => void> = this.#deferred = []
      const giveWay = (): void => {
        if (this.#deferred === deferred) this.#deferred = undefined
        for (const resume of deferred.splice(0)) resume()
      }
      await this.#order.last
      const [found] = await Promise.allSettled([find(giveWay)])
      if (this.#deferred === deferred) this.#deferred = undefined
      const result = found.status === 'fulfilled' ? write(found.value) : Promise.reject(found.reason)
      giveWay()
      return await result
    })
  }

  #enter<Result> (call: () => Promise<Result>): Promise<Result> {
    const deferred = this.#deferred
    if (deferred === undefined) return call()
    return new Promise(resolve => { deferred.push(() => { resolve(this.#enter(call)) }) })
  }
}

const callsByTable = new PerTransaction(() => new TableCalls())

export function callsIn (tx: Transaction, storage: TableStorage): TableCalls {
  return callsByTable.get(tx, storage.prefix)
}
