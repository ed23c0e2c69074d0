import { ALONE, Batcher } from '../../base/batcher.ts'
import { captureContext } from '../../base/context.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { mergeWatcher } from '../../base/merge-watcher.ts'
import { onAbort } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import { Backlog } from '../../replicator/transactions/backlog.ts'
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import { Call, DEADLINE_SHARE, ONCE, UNTRACED } from '../../replicator/transactions/call.ts'
import type { Progress } from '../../replicator/transactions/deadline.ts'
import { deadlineBehind } from '../../replicator/transactions/deadline.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { TableStorage } from './storage.ts'

/** The maximum batch size. It is small, so that under load one batch is prepared while another is being fsynced. */
const BATCH_ROWS = 32

/**
 * Combines the writes of one event loop turn into a transaction with a single attempt, which never waits for a
 * contended key. Uncommitted writes are retried separately, and get their own errors.
 */
export class WriteBatcher {
  readonly #storage: TableStorage
  /** Progress that extends the calls' deadlines: a client's plain writes, or a long loop still making calls. */
  readonly #ahead: Progress
  readonly #backlog: Backlog
  readonly #batcher: Batcher<Call, unknown>
  /** For each row being written, its first write and the number of unfinished writes. */
  readonly #rows = new Map<string, { readonly first: Promise<unknown>, count: number }>()
  /** When this event loop turn made its first call, if any. */
  #turnBeganAt: number | null = null
  /** The time of the last call from a long-running event loop turn. */
  #longTurnAt = -Infinity

  constructor (storage: TableStorage) {
    const { env } = storage.handle
    this.#storage = storage
    const latest = (): number => Math.max(this.#longTurnAt, storage.handle.pipeline?.progressAt ?? -Infinity)
    this.#ahead = { get progressAt () { return latest() } }
    this.#backlog = new Backlog(env, fixedLimits.backlog.value, this.#ahead)
    this.#batcher = new Batcher({
      schedule: flush => { env.nextTurn(flush) },
      sizeMax: BATCH_ROWS,
      together: calls => this.#together(calls),
      alone: call => this.#alone(call)
    })
  }

  /** `write` must wait for nothing but the database, and write nothing if it rejects. */
  run<Result> (key: string, write: (tx: Transaction) => Promise<Result>): Promise<Result> {
    return this.#storage.handle.trace?.('transaction', () => this.#run(key, write)) ?? this.#run(key, write)
  }

  async #run<Result> (key: string, write: (tx: Transaction) => Promise<Result>): Promise<Result> {
    const { handle } = this.#storage
    const call = new Call(handle.env, write, {}, handle.writeTimeoutMs, () => handle.outage(0)?.waitingFor ?? '')
    call.context = captureContext()
    this.#measureTurn()
    try {
      return await this.#backlog.runBehind(call, () => this.#start(key, call)) as Result
    } catch (error) {
      mergeWatcher()?.onFailed(error, call)
      throw error
    } finally {
      call.close()
    }
  }

  /** Runs an unbatched write, after waiting up to half its timeout for a batched write of the same row. */
  runAlone<Result> (
    key: string, write: (tx: Transaction) => Promise<Result>, options: TransactionOptions
  ): Promise<Result> {
    const storage = this.#storage
    const earlier = this.#rows.get(key)?.first
    if (earlier === undefined || options.signal?.aborted === true) return storage.transaction(write, options)
    const { env, writeTimeoutMs } = storage.handle
    const { signal, timeoutMs = writeTimeoutMs } = options
    const deadline = env.now() + timeoutMs
    // The transaction starts within the callback, so that later writes of the row start after it.
    return new Promise(resolve => {
      let hasStarted = false
      const start = (): void => {
        if (hasStarted) return
        hasStarted = true
        timer.cancel()
        stopListening?.()
        const leftMs = Math.max(1, Math.ceil(deadline - env.now()))
        // Keep the default timeout if little of it was spent, because a backlog never extends an explicit one.
        const keepsDefault = options.timeoutMs === undefined && leftMs > (1 - DEADLINE_SHARE) * timeoutMs
        resolve(storage.transaction(write, keepsDefault ? options : { ...options, timeoutMs: leftMs }))
      }
      const timer = env.setTimer(start, Math.min(timeoutMs, writeTimeoutMs) / 2)
      const stopListening = signal && onAbort(signal, start)
      earlier.then(start, start)
    })
  }

  /**
   * Adds a write to a batch, unless another write of its row is unfinished: two batches with the same row would
   * conflict, and could commit out of order. Such later writes get transactions of their own, oldest first.
   */
  async #start (key: string, call: Call): Promise<unknown> {
    const row = this.#rows.get(key) ?? { first: this.#batcher.add(call), count: 0 }
    this.#rows.set(key, row)
    const alone = (): Promise<unknown> => this.#alone(call)
    try {
      return await (row.count++ === 0 ? row.first : row.first.then(alone, alone))
    } finally {
      if (--row.count === 0) this.#rows.delete(key)
    }
  }

  #alone (call: Call): Promise<unknown> {
    if (call.attempts > 0) call.meter?.onAttempt(true)
    const options = { [UNTRACED]: true, timeoutMs: this.#timeoutOf([call]) }
    return this.#storage.transaction(async tx => await call.fn(tx), options)
  }

  /** Detects long event loop turns. Calls start only afterwards, so a long loop must not consume their timeouts. */
  #measureTurn (): void {
    const { env, writeTimeoutMs } = this.#storage.handle
    const now = env.now()
    if (this.#turnBeganAt === null) {
      this.#turnBeganAt = now
      env.nextTurn(() => { this.#turnBeganAt = null })
    } else if (now - this.#turnBeganAt > DEADLINE_SHARE * writeTimeoutMs) this.#longTurnAt = now
  }

  async #together (calls: readonly Call[]): Promise<unknown[]> {
    let results: unknown[] | undefined
    try {
      return await this.#storage.transaction(async tx => {
        results = undefined
        for (const call of calls) call.attempts++
        const settled = await Promise.allSettled(calls.map(call => call.context(() => call.fn(tx))))
        settled.forEach((each, i) => {
          if (each.status === 'rejected') mergeWatcher()?.onDropped(each.reason, [calls[i] as Call])
        })
        return (results = settled.map(each => each.status === 'fulfilled' ? each.value : ALONE))
      }, { [ONCE]: true, [UNTRACED]: true, timeoutMs: this.#timeoutOf(calls) } as TransactionOptions)
    } catch (error) {
      if (results === undefined || (error as ReplicatorError | null)?.outcome !== 'unknown') throw error
      return results.map(result => result === ALONE ? ALONE : Promise.reject(error))
    }
  }

  /**
   * Returns the calls' remaining time, or undefined behind a client's plain writes, whose progress extends only the
   * default timeout. Calls that spent half their time without progress get no fresh timeout.
   */
  #timeoutOf (calls: readonly Call[]): number | undefined {
    const { env, isClient, pipeline, writeTimeoutMs } = this.#storage.handle
    const leftMs = Math.min(...calls.map(call => deadlineBehind(call, this.#ahead))) - env.now()
    const mayWait = isClient && pipeline?.settled() !== null
    return mayWait && leftMs > writeTimeoutMs / 2 ? undefined : Math.max(1, Math.ceil(leftMs))
  }
}
