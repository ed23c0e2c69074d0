import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, isReadTimeout, notWritten, ReplicatorError } from '../../base/errors.ts'
import { Footprint, rangesOf } from '../../core/model/footprint.ts'
import type { ReadSet } from '../../core/model/read-set.ts'
import type { Operation } from '../../wire/operations.ts'
import type { ReplicatedPrefix } from '../../core/model/replicated-prefix.ts'
import { ReadTracker } from '../../database/read-tracker.ts'
import { Overlay } from '../../database/overlay.ts'
import { TransactionView } from '../../database/transaction-view.ts'
import type { Environment } from '../../base/env.ts'
import type { Call, HealthCheck } from './call.ts'
import type { HeapBudget } from './heap-budget.ts'
import { Transaction } from './transaction.ts'

/** A state of the database, and what the log calls it. */
export interface ReadSnapshot {
  /** Null where the store has none: then what is read may be newer, and of several states. */
  readonly snapshot: AbstractSnapshot | null
  /** The committed writes that belong to this state, and may be missing from the snapshot. */
  readonly overlay: Overlay | null
  readonly line: string
  readonly position: number
  /** Nothing can have been acknowledged since. */
  readonly isCurrent: boolean
  /** No other view has begun since. */
  readonly isOfThisView: boolean
  /** The caller reads nothing more there. Null if others do. */
  release (): Promise<void> | null
}

export interface TransactionsHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly timeoutMs: number
  readonly writeBytesMax: number
  /** The most calls that wait for their start. */
  readonly backlogMax: number
  readonly heapBudget?: (() => HeapBudget) | undefined
  /** What an observer holds of the data; null: all. */
  readonly part: ReplicatedPrefix | null
  /** Its states may lack acknowledged writes, unless the call has an idempotency key. */
  readonly isObserver?: boolean
  /**
   * Null, or resolves when this node has all that was acknowledged anywhere before; in the turn in which it does,
   * `moment()` tells what to read. `isKeyed`: it may be called again.
   */
  sync (isKeyed: boolean): Promise<void> | null
  takeSnapshot (): ReadSnapshot
  /** Only an observer needs this: see `Node.startsOffline()`. */
  startsOffline? (timeoutMs: number): Promise<boolean>
  /** The log has a write with this key already. */
  hasKey (idempotencyKey: string): boolean
  /** What keeps this node from being ready, for people; empty if nothing does. */
  waitingFor (): string
  healthCheck (): HealthCheck
  /**
   * Rejects with LEVEL_CONFLICT if what was read was written since. Resolves with true if the log has its key already.
   */
  submit (operations: readonly Operation[], idempotencyKey: string, reads: ReadSet, deadline: number): Promise<boolean>
  /** Numbers the entries of chains: 1 at the first call, and one more at each further call. */
  nextLink (): number
  /** Claims keys for `claimMs`. Resolves with false if an older claim is in the way. Never rejects. */
  probe (footprint: Footprint, claimMs: number, deadline: number): Promise<boolean>
}

export type CallResult = { readonly value: unknown } | { readonly error: unknown }

/** Resolves with the state that a run of this call may read. */
export async function begin (host: TransactionsHost, call: Call): Promise<ReadSnapshot> {
  for (let isSynced = false; !isSynced;) {
    try {
      const waiting = host.sync(call.idempotencyKey !== '')
      if (waiting !== null) await call.within(waiting)
      isSynced = true
    } catch (error) {
      // A read gives up sooner than this call.
      if (call.isOver || !isReadTimeout(error)) throw notWritten(error)
    }
  }
  call.assertActive()
  return host.takeSnapshot()
}

/** One run of the function of a transaction. */
export class TransactionRun {
  readonly call: Call
  readonly view: TransactionView
  /** Resolves when the function has returned or thrown; rejects when the call is over before. */
  readonly done: Promise<void>
  /** Once that is done. */
  result: CallResult = { value: undefined }
  readonly #tx: Transaction
  readonly #env: Environment
  #footprint: Footprint | null = null

  /** `below`: the writes of others that come before this one. */
  constructor (
    call: Call,
    host: Pick<TransactionsHost, 'db' | 'env' | 'writeBytesMax' | 'part' | 'hasKey' | 'heapBudget'>,
    { snapshot }: Pick<TransactionView, 'snapshot'>,
    below: Overlay | null
  ) {
    const { db, env, writeBytesMax, part } = host
    this.call = call
    this.#env = env
    // What it would read now has what it wrote then: its conditions may not hold any more.
    call.isRepeated = call.idempotencyKey !== '' && host.hasKey(call.idempotencyKey)
    this.view = new TransactionView(snapshot, new ReadTracker(), below, writeBytesMax, part)
    this.#tx = new Transaction(db, this.view, ++call.attempts, call, host.heapBudget?.())
    this.done = this.#complete(env)
  }

  /** The writes of runs that were made one on the result of the other. */
  static operationsOf (runs: readonly TransactionRun[]): Operation[] {
    const [first] = runs as [TransactionRun]
    if (runs.length === 1) return first.writes ? [...first.view.writes.operations] : []
    const writes = new Overlay()
    for (const run of runs) if (run.writes) writes.take(run.view.writes)
    return [...writes.operations]
  }

  /** The function has returned, and has written something. */
  get writes (): boolean { return 'value' in this.result && this.view.writes.size > 0 }

  /** Once it is done. */
  get footprint (): Footprint {
    const { reads, writes } = this.view
    const keysOf = (): Uint8Array[] => [...writes.operations].map(({ key }) => key)
    this.#footprint ??= new Footprint(reads.hashes, reads.ranges, rangesOf(keysOf()))
    return this.#footprint
  }

  /** Resolves with whether `done` settles within this time. */
  endsWithin (timeoutMs: number): Promise<boolean> {
    return new Promise(resolve => {
      const timer = this.#env.setTimer(() => { resolve(false) }, timeoutMs)
      const onEnd = (): void => {
        timer.cancel()
        resolve(true)
      }
      this.done.then(onEnd, onEnd)
    })
  }

  /** What it has written does not happen. */
  discard (why = 'The transaction runs again'): null {
    this.view.settle({ error: new ReplicatorError(codes.conflict, why, { outcome: 'aborted' }) })
    return null
  }

  /** What it has written has happened, or never will. */
  settle (ending: CallResult): Promise<void> {
    this.view.settle(ending)
    return this.#tx.settled()
  }

  async #complete (env: Environment): Promise<void> {
    const started = this.call.runningSince = env.now()
    try {
      await this.call.within(this.#execute(), () => { this.view.end() })
    } catch (error) {
      this.view.end()
      this.view.settle({ error })
      throw error
    } finally {
      this.call.runningSince = Infinity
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
