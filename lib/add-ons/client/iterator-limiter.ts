import type { Environment } from '../../base/env.ts'
import { nextTurnOf, PositionWaits } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import { SLOTS_MAX } from '../../wire/client-messages.ts'

/** A node before this revision of the protocol holds only so many handles of a client. */
const [HANDLES_REVISION, OLD_HANDLES_MAX] = [4, 1024]
const WAIT_MS_MIN = 50

/**
 * The running calls of a client's iterators. Of thousands that open at once, the first are read on before the others
 * open, so that they end and make room on the node. An iterator that nobody is reading delays no other.
 */
export class IteratorLimiter {
  readonly #env: Environment
  readonly #revision: () => number
  /** The openings that wait, by their numbers. */
  readonly #waiting: PositionWaits
  #lastQueued = 0
  #lastAdmitted = 0
  #running = 0

  constructor (env: Environment, revision: () => number) {
    this.#env = env
    this.#revision = revision
    this.#waiting = new PositionWaits(env)
  }

  /**
   * Makes the call that opens an iterator, whose time does not run while it waits for its turn. It stops waiting if no
   * other gets a turn for half of that time, and the node may still have room.
   */
  async open<Result> (call: (deadline: number) => Promise<Result>, deadline: number): Promise<Result> {
    if (this.#running < this.#runningMax && this.#waiting.size === 0) return await this.read(() => call(deadline))
    const number = ++this.#lastQueued
    const leftMs = Math.max(0, deadline - this.#env.now())
    const options = { timeoutMs: Number.isFinite(leftMs) ? Math.max(WAIT_MS_MIN, leftMs / 2) : undefined }
    const callNow = (): Promise<Result> => call(this.#env.now() + leftMs)
    for (let seen = -1; seen !== this.#lastAdmitted || this.#running >= this.#handlesMax;) {
      seen = this.#lastAdmitted
      if (await this.#waiting.reach(number, undefined, options)) return await this.#finish(callNow)
    }
    return await this.read(callNow)
  }

  /** Makes a call of an open iterator, at once. */
  read<Result> (call: () => Promise<Result>): Promise<Result> {
    this.#running++
    return this.#finish(call)
  }

  get #handlesMax (): number {
    return this.#revision() < HANDLES_REVISION ? OLD_HANDLES_MAX : fixedLimits.clientHandles.value
  }

  /** No iterator opens while so many are being read. The rest of the node's limit is left to transactions. */
  get #runningMax (): number { return this.#handlesMax - SLOTS_MAX }

  async #finish<Result> (call: () => Promise<Result>): Promise<Result> {
    try {
      return await call()
    } finally {
      this.#running--
      // By the next turn, the caller has asked for more entries, or has closed the iterator.
      if (this.#waiting.size > 0) void nextTurnOf(this.#env).then(() => { this.#admit() })
    }
  }

  #admit (): void {
    while (this.#running < this.#runningMax && this.#waiting.size > 0) {
      const { size } = this.#waiting
      this.#waiting.advance(++this.#lastAdmitted)
      // An opening that has stopped waiting has counted itself.
      this.#running += size - this.#waiting.size
    }
  }
}
