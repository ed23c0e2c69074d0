import type { Environment } from '../../base/env.ts'
import { nextTurnOf, PositionWaits } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import { SLOTS_MAX } from '../../wire/client-messages.ts'

const HANDLES_MAX = fixedLimits.clientHandles.value
/** With this many requests in flight, new iterators queue. The remaining handles are left to transactions. */
const RUNNING_MAX = HANDLES_MAX - SLOTS_MAX
const WAIT_MS_MIN = 50

/**
 * Delays new iterators while many iterator requests are in flight, so that open ones finish first and free their
 * handles on the node. Idle iterators do not count.
 */
export class IteratorLimiter {
  readonly #env: Environment
  /** The iterators waiting to open, by queue number. */
  readonly #waiting: PositionWaits
  #lastQueued = 0
  #lastAdmitted = 0
  #running = 0

  constructor (env: Environment) {
    this.#env = env
    this.#waiting = new PositionWaits(env)
  }

  /**
   * Sends the request that opens an iterator. Time in the queue extends `deadline`. If the queue stalls for half the
   * time left, and the node may have room, the request is sent anyway.
   */
  async open<Result> (call: (deadline: number) => Promise<Result>, deadline: number): Promise<Result> {
    if (this.#running < RUNNING_MAX && this.#waiting.size === 0) return await this.read(() => call(deadline))
    const number = ++this.#lastQueued
    const leftMs = Math.max(0, deadline - this.#env.now())
    const options = { timeoutMs: Number.isFinite(leftMs) ? Math.max(WAIT_MS_MIN, leftMs / 2) : undefined }
    const callNow = (): Promise<Result> => call(this.#env.now() + leftMs)
    for (let seen = -1; seen !== this.#lastAdmitted || this.#running >= HANDLES_MAX;) {
      seen = this.#lastAdmitted
      if (await this.#waiting.reach(number, undefined, options)) return await this.#finish(callNow)
    }
    return await this.read(callNow)
  }

  /** Sends a request without queueing. */
  read<Result> (call: () => Promise<Result>): Promise<Result> {
    this.#running++
    return this.#finish(call)
  }

  async #finish<Result> (call: () => Promise<Result>): Promise<Result> {
    try {
      return await call()
    } finally {
      this.#running--
      // Give the caller an event-loop turn to ask for more entries, or close the iterator.
      if (this.#waiting.size > 0) void nextTurnOf(this.#env).then(() => { this.#admit() })
    }
  }

  #admit (): void {
    while (this.#running < RUNNING_MAX && this.#waiting.size > 0) {
      const { size } = this.#waiting
      this.#waiting.advance(++this.#lastAdmitted)
      // An iterator that left the queue early has already counted itself.
      this.#running += size - this.#waiting.size
    }
  }
}
