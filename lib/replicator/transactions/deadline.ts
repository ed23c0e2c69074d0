/**
 * The rule for when a waiting call times out. An explicit timeout counts from the call. A default timeout counts from
 * the call, or from the last progress of the work that the call waits behind, whichever is later. So a backlog that is
 * being worked off fails no call, and an outage fails each within its timeout.
 */
import type { Environment, Timer } from '../../base/env.ts'
import { assert } from '../../base/errors.ts'

/** Earlier work, such as a queue, whose progress extends the default timeouts of the calls that wait for it. */
export interface Progress {
  /** When part of the work last finished before its deadline. */
  readonly progressAt: number
}

export interface TimeLimit {
  readonly timeoutMs: number
  /** Whether the caller passed `timeoutMs` explicitly. */
  readonly hasOwnTimeout: boolean
  /** When the call times out, unless progress extends its time. */
  deadline: number
}

/**
 * Returns the deadline of a call that waits for `ahead`. A default timeout restarts at the last progress of `ahead`; an
 * explicit one does not.
 */
export function deadlineBehind ({ timeoutMs, hasOwnTimeout, deadline }: TimeLimit, ahead: Progress): number {
  assert(timeoutMs > 0, 'a call has a positive timeout')
  const extended = ahead.progressAt + timeoutMs
  return !hasOwnTimeout && extended > deadline ? extended : deadline
}

/**
 * Times out one call, by `deadlineBehind()`. It updates the call's deadline only when its timer fires and when a wait
 * ends, so progress costs nothing for each waiting call.
 */
export class DeadlineTimer {
  readonly #env: Pick<Environment, 'now' | 'setTimer'>
  readonly #limit: TimeLimit
  readonly #onTimeout: () => void
  #state: 'running' | 'timed out' | 'cancelled' = 'running'
  #ahead: Progress | null = null
  #timer: Timer
  /** The deadline that the timer is set for. */
  #deadline: number

  /** `leftMs` is the time until the present deadline. */
  constructor (env: Pick<Environment, 'now' | 'setTimer'>, limit: TimeLimit, leftMs: number, onTimeout: () => void) {
    this.#env = env
    this.#limit = limit
    this.#onTimeout = onTimeout
    this.#deadline = limit.deadline
    this.#timer = this.#setTimer(leftMs)
  }

  /** Sets the work whose progress extends the call's deadline; null for none. Earlier extensions are kept. */
  waitBehind (ahead: Progress | null): void {
    assert(this.#state !== 'timed out', 'a call that has timed out waits no more')
    if (this.#state === 'cancelled') return
    this.#extend()
    this.#ahead = ahead
  }

  cancel (): void {
    this.#state = 'cancelled'
    this.#timer.cancel()
  }

  #setTimer (delayMs: number): Timer {
    return this.#env.setTimer(() => {
      if (this.#extend()) return
      this.#state = 'timed out'
      this.#onTimeout()
    }, delayMs)
  }

  /** Extends the deadline and resets the timer if the awaited work has progressed. Returns whether it did. */
  #extend (): boolean {
    const limit = this.#limit
    assert(limit.deadline >= this.#deadline, 'a deadline never moves to an earlier time')
    const deadline = this.#ahead === null ? limit.deadline : deadlineBehind(limit, this.#ahead)
    if (deadline === limit.deadline) return false
    limit.deadline = this.#deadline = deadline
    this.#timer.cancel()
    this.#timer = this.#setTimer(Math.max(0, Math.ceil(deadline - this.#env.now())))
    return true
  }
}
