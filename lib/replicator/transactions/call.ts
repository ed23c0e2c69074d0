import { abortError } from '../../base/abort-error.ts'
import { idempotencyKeyOf } from '../../database/submission.ts'
import type { Context } from '../../base/context.ts'
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { number, optional, optionsOf, signal, unchecked } from '../../base/options.ts'
import { onAbort } from '../../base/wait.ts'
import type { Progress, TimeLimit } from './deadline.ts'
import { DeadlineTimer } from './deadline.ts'
import type { Transaction } from './transaction.ts'

/** What `transaction()` takes beside its function. */
export interface TransactionOptions {
  /**
   * Of all transactions and writes with this key, only one takes effect. A repeated call does not run the function, and
   * resolves with `undefined`, since results are not kept. If you need the result, store it in the same transaction.
   */
  idempotencyKey?: string | undefined
  /**
   * How long all runs may take together.
   * @defaultValue the client's `timeoutMs`, or the node's `writeTimeoutMs`: 10 s
   */
  timeoutMs?: number | undefined
  /** Ends the transaction with LEVEL_ABORTED. If its commit is under way, the call waits for the outcome. */
  signal?: AbortSignal | undefined
}

export const transactionOptions = {
  idempotencyKey: unchecked,
  timeoutMs: optional(number({ min: 1, infinity: true })),
  signal
}

/** An internal option: where the call would queue for a further run, it rejects with `contendedError()`. */
export const ONCE = Symbol.for('quorum-level.once')

/** An internal option: the runs that its function may have had elsewhere. It gets its turn so many runs sooner. */
export const EARLIER_RUNS = Symbol.for('quorum-level.earlier-runs')

/** An internal option: a client does not trace this transaction, because the calls that it serves are traced. */
export const UNTRACED = Symbol.for('quorum-level.untraced')

/** An internal option: the transaction is an adapter's own, and its function waits for no code of the application. */
export const OF_ADAPTER = Symbol.for('quorum-level.of-adapter')

/** An internal option: the transaction renews a lease, so on a client it passes earlier writes and their uploads. */
export const RENEWAL = Symbol.for('quorum-level.renewal')

/** A first run throws this to commit nothing, and to queue for the keys that it has read and written. */
export class TurnRequest extends Error {
  /** How long the next run is expected to take. */
  readonly runMs: number

  constructor (runMs: number) {
    super('The transaction waits for its turn')
    this.runMs = runMs
  }
}

export function contendedError (): ReplicatorError {
  return new ReplicatorError(codes.conflict, 'The transaction had one attempt', { outcome: 'aborted' })
}

/** Calls may share a deadline that differs from their own by no more than this share of their time. */
export const DEADLINE_SHARE = 0.05
/** A chain takes further calls for this long: then others have their turn. */
export const SLICE_MS = 100
/** A function may take twice as long as in its last run, and this much more. Then the others go on without it. */
export const GRACE_MS = 50
/** It may never take more than this share of the time that the others have by default. */
const WAIT_SHARE_MAX = 0.75

const readOptions = optionsOf<TransactionOptions>('any argument')(transactionOptions)

/** A queue of more calls than this is a backlog. */
export const BACKLOG_MIN = 32

/**
 * The progress of a queue through its backlog: the calls that had been made when it first committed with many waiting.
 * Later calls make no progress, so under a steady overload the calls time out, and the queue stops growing.
 */
export class QueueProgress implements Progress {
  progressAt = -Infinity
  /** When the backlog was found; null if there is none. */
  #foundAt: number | null = null

  /** The queue has committed a call that was made at `calledAt`, and many still wait. */
  onCommit (calledAt: number, now: number): void {
    this.#foundAt ??= now
    if (calledAt <= this.#foundAt) this.progressAt = now
  }

  endBacklog (): void { this.#foundAt = null }
}

/** Tells whether the cluster still has the view in which this check was made, and has not been silent for the call. */
export type HealthCheck = (call: Call) => boolean

/** One call of `transaction()`, from its first run to its end. */
export class Call implements TimeLimit {
  readonly fn: (tx: Transaction) => unknown
  readonly idempotencyKey: string
  readonly timeoutMs: number
  readonly hasOwnTimeout: boolean
  readonly calledAt: number
  /** By the clock of this node. */
  deadline: number
  /** See `ONCE`. */
  readonly isOnce: boolean
  /** See `OF_ADAPTER`. */
  readonly isOfAdapter: boolean
  attempts: number
  /** How long its function took the last time. */
  ranMs = 0
  /** When its function has begun; Infinity while that does not run. */
  runningSince = Infinity
  /** It may be submitted in a group with others. */
  mayGroup = true
  /** Calls a function in the async context of the caller. A node captures it only for a further run. */
  context: Context = fn => fn()
  /** A write with its key is in the log already: its function does not run again. */
  isRepeated = false
  /** The log has a conflict of this call, so its further runs see all that was acknowledged before it. */
  hasLoggedConflict = false
  /** Made when the function asks for its signal: most do not. */
  #controller: AbortController | null = null
  /** Why it is over, whatever its function does. */
  #interruption: Error | null = null
  #interrupt: ((error: Error) => void) | null = null
  #conflicts = 0
  /** Made at its last conflict. */
  #hasStayedHealthy: HealthCheck | null = null
  readonly #timer: DeadlineTimer
  readonly #waitingFor: () => string
  readonly #unlisten: (() => void) | null

  /** `waitingFor`: what keeps the node from being ready, for people. */
  constructor (
    env: Environment,
    fn: (tx: Transaction) => unknown,
    options: TransactionOptions,
    defaultTimeoutMs: number,
    waitingFor: () => string
  ) {
    const { timeoutMs = defaultTimeoutMs, signal } = readOptions(options)
    this.fn = fn
    this.idempotencyKey = idempotencyKeyOf(options)
    this.isOnce = (options as { [ONCE]?: boolean } | null)?.[ONCE] === true
    this.isOfAdapter = (options as { [OF_ADAPTER]?: boolean } | null)?.[OF_ADAPTER] === true
    this.attempts = (options as { [EARLIER_RUNS]?: number } | null)?.[EARLIER_RUNS] ?? 0
    this.timeoutMs = timeoutMs
    this.calledAt = env.now()
    this.deadline = this.calledAt + timeoutMs
    this.#waitingFor = waitingFor
    this.hasOwnTimeout = options?.timeoutMs !== undefined
    this.#timer = new DeadlineTimer(env, this, timeoutMs, () => { this.end(this.timeoutError()) })
    this.#unlisten = signal === undefined
      ? null
      : onAbort(signal, () => {
        this.end(abortError('The transaction was aborted by its signal, and was not applied', signal.reason))
      })
  }

  /** Of `tx`. */
  get signal (): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController()
      if (this.#interruption !== null) this.#controller.abort(this.#interruption)
    }
    return this.#controller.signal
  }

  get isOver (): boolean {
    return this.#interruption !== null
  }

  get hasConflicted (): boolean {
    return this.#conflicts > 0
  }

  /** How long other calls wait for the next run of its function. */
  allowanceMs (defaultTimeoutMs: number): number {
    return Math.min(2 * this.ranMs + GRACE_MS, WAIT_SHARE_MAX * defaultTimeoutMs)
  }

  /**
   * A run has lost to another write: it was refused, or was not submitted because others are ahead. A run that is
   * repeated because the view has changed is no conflict.
   */
  onConflict (hasStayedHealthy: HealthCheck): void {
    this.#conflicts++
    this.#hasStayedHealthy = hasStayedHealthy
  }

  /** The error for when its time is over. See `spec/protocol.md`, "Contention". */
  timeoutError (): ReplicatorError {
    const count = this.#conflicts
    const reason = this.#waitingFor()
    const after = count === 0 ? '' : ` after ${count} conflict${count === 1 ? '' : 's'}`
    const what = `The transaction timed out${after}, and was not applied${reason === '' ? '' : ` (${reason})`}. `
    const isContended = reason === '' && this.#hasStayedHealthy?.(this) === true
    const advice = isContended
      ? 'Read fewer keys, raise timeoutMs, and in the function write through tx, not through db'
      : 'Try again, or raise timeoutMs'
    return new ReplicatorError(isContended ? codes.conflict : codes.timeout, what + advice, { outcome: 'aborted' })
  }

  assertActive (): void {
    if (this.#interruption !== null) throw this.#interruption
  }

  /** From now on, only `reject` is told when the call is over. */
  onInterrupt (reject: (error: Error) => void): void {
    this.#interrupt = reject
    if (this.#interruption !== null) reject(this.#interruption)
  }

  /** The promise, unless the call is over before: then `onOver` is told at once. */
  within<T>(promise: Promise<T>, onOver: () => void = () => {}): Promise<T> {
    return new Promise((resolve, reject) => {
      this.onInterrupt(error => {
        onOver()
        reject(error)
      })
      promise.then(resolve, reject)
    })
  }

  /** While it waits behind a backlog, its default timeout counts from the last progress of that. Null ends the wait. */
  waitBehind (backlog: Progress | null): void {
    if (!this.isOver) this.#timer.waitBehind(backlog)
  }

  async waitInBacklog (backlog: Progress, started: Promise<unknown>): Promise<void> {
    this.waitBehind(backlog)
    await this.within(started)
    this.waitBehind(null)
  }

  /** Drops the path to its last run, whose reads and result would otherwise be promoted to the old generation. */
  close (): void {
    this.#interrupt = null
    this.#timer.cancel()
    this.#unlisten?.()
  }

  /** Ends it with this error, unless its writes are submitted. */
  end (error: Error): void {
    if (this.#interruption !== null) return
    this.#interruption = error
    this.#interrupt?.(error)
    this.#controller?.abort(error)
  }
}
