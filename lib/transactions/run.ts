import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { Part } from '../core/model/part.ts'
import { ReadTracker } from '../database/read-tracker.ts'
import type { Overlay } from '../database/overlay.ts'
import { TransactionView } from '../database/transaction-view.ts'
import type { Environment } from '../base/env.ts'
import type { Call } from './call.ts'
import { Transaction } from './transaction.ts'

/** A state of the database, and what the log calls it. */
export interface Moment {
  /** Null where the store has none: then what is read may be newer, and of several states. */
  readonly snapshot: AbstractSnapshot | null
  readonly line: string
  readonly position: number
  /** Nothing can have been acknowledged since. */
  readonly isCurrent: boolean
  /** The caller reads nothing more there. Null if others do. */
  release (): Promise<void> | null
}

interface RunHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly writeBytesMax: number
  readonly part: Part | null
  hasKey (idempotencyKey: string): boolean
}

/** One run of the function of a transaction. */
export class Run {
  readonly call: Call
  readonly view: TransactionView
  /** Resolves when the function has returned or thrown; rejects when the call is over before. */
  readonly done: Promise<void>
  /** Once that is done. */
  result: { readonly value: unknown } | { readonly error: unknown } = { value: undefined }
  readonly #tx: Transaction

  /** `below`: the writes of others that come before this one. */
  constructor (call: Call, host: RunHost, { snapshot }: Moment, below: Overlay | null) {
    const { db, env, writeBytesMax, part } = host
    this.call = call
    // What it would read now has what it wrote then: its conditions may not hold any more.
    call.isRepeated = call.idempotencyKey !== '' && host.hasKey(call.idempotencyKey)
    this.view = new TransactionView(snapshot, new ReadTracker(), below, writeBytesMax, part)
    this.#tx = new Transaction(db, this.view, ++call.attempts, call)
    this.done = this.#complete(env)
  }

  /** What it has written has happened, or never will. */
  settle (ending: { readonly value: unknown } | { readonly error: unknown }): Promise<void> {
    this.view.settle(ending)
    return this.#tx.settled()
  }

  async #complete (env: Environment): Promise<void> {
    const started = env.now()
    try {
      await this.call.within(this.#execute(), () => { this.view.end() })
    } catch (error) {
      this.view.end()
      this.view.settle({ error })
      throw error
    } finally {
      this.call.ranMs = env.now() - started
    }
  }

  async #execute (): Promise<void> {
    try {
      const value = this.call.isRepeated ? undefined : await this.call.fn(this.#tx)
      const finishing = this.#tx.finish()
      if (finishing !== null) await finishing
      this.result = { value }
    } catch (error) {
      this.result = { error }
    }
    this.view.end()
    const closing = this.#tx.close()
    if (closing !== null) await closing
  }
}
