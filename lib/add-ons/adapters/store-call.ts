import { codes, ReplicatorError } from '../../base/errors.ts'
import { DEADLINE_SHARE } from '../../replicator/transactions/call.ts'
import type { Progress, TimeLimit } from '../../replicator/transactions/deadline.ts'
import { DeadlineTimer } from '../../replicator/transactions/deadline.ts'
import type { Handle } from '../handle/index.ts'

export interface CallSettings extends Omit<TimeLimit, 'deadline'> {
  readonly isWrite: boolean
  /** Whether the call covers all keys. Once started, such a call times out only in an outage. */
  readonly isOnAllKeys: boolean
  /** The error to report at the deadline, if known in advance. */
  readonly lateError: ReplicatorError | null
}

/**
 * One store call, with its own deadline and result. The database's timeouts start only with the work, so a queued call
 * needs its own timer.
 */
export class StoreCall<Result> {
  readonly result: Promise<Result>
  isOver = false
  readonly #handle: Handle
  readonly #settings: CallSettings
  #resolve!: (result: Result) => void
  #reject!: (error: unknown) => void
  #timer: DeadlineTimer | null = null
  #calledAt = 0
  #hasBegun = false

  constructor (handle: Handle, settings: CallSettings) {
    this.#handle = handle
    this.#settings = settings
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  /** Starts the timer. Must be called when the call is made. */
  waitBehind (backlog: Progress): void {
    const { env } = this.#handle
    const { timeoutMs, hasOwnTimeout } = this.#settings
    this.#calledAt = env.now()
    const limit = { timeoutMs, hasOwnTimeout, deadline: this.#calledAt + timeoutMs }
    this.#timer = new DeadlineTimer(env, limit, timeoutMs, () => { this.#onTimeout() })
    this.#timer.waitBehind(backlog)
  }

  /**
   * Marks the call as started, so it may take effect from now on. If it queued only briefly, the timeout is left to the
   * database, which knows the outcome.
   */
  begin (): void {
    this.#hasBegun = true
    if (this.#timer === null) return
    if (this.#handle.env.now() - this.#calledAt <= DEADLINE_SHARE * this.#settings.timeoutMs) this.#timer.cancel()
  }

  /** Settles the call with `work`, unless it has timed out before. Resolves with whether `work` succeeded. */
  async run (work: () => Promise<Result>): Promise<boolean> {
    if (this.isOver) return false
    this.begin()
    try {
      this.resolve(await work())
      return true
    } catch (error) {
      this.reject(error)
      return false
    }
  }

  resolve (result: Result): void {
    this.#end()
    this.#resolve(result)
  }

  reject (error: unknown): void {
    this.#end()
    this.#reject(error)
  }

  #end (): void {
    this.isOver = true
    this.#timer?.cancel()
  }

  #onTimeout (): void {
    const { isWrite, isOnAllKeys, lateError } = this.#settings
    const outage = this.#handle.outage(0)
    if (isOnAllKeys && this.#hasBegun && outage === null) return
    const reason = outage?.waitingFor ?? 'it waited for the cluster, or for earlier calls on its keys'
    const { code, message } = lateError ?? { code: codes.timeout, message: `The store's call timed out: ${reason}` }
    this.reject(new ReplicatorError(code, message, { outcome: isWrite && this.#hasBegun ? 'unknown' : 'aborted' }))
  }
}
