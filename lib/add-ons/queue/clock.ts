import type { Environment } from '../../base/env.ts'

/** A wall clock that differs from the time of the log by more than this is wrong. */
export const SKEW_MS_MAX = 60_000

/**
 * A wall clock that falls back to the replicated log's time when it runs far ahead of that. A fast clock would schedule
 * jobs in the future, where they never count as late. A clock that seems slow is not corrected: it may be right, since
 * log time never goes back.
 */
export class QueueClock {
  /**
   * Called when the wall clock's lead over log time has changed by more than `SKEW_MS_MAX`. A late feed or a suspended
   * process also appears as such a lead, until the next write arrives.
   */
  onSkew = (): void => {}
  readonly #env: Environment
  /** The time of the log minus the monotonic clock. */
  #offset: number | undefined
  #skewMs = 0

  constructor (env: Environment) {
    this.#env = env
  }

  /** The estimated log time; undefined until a write has been observed. */
  get logTime (): number | undefined {
    return this.#offset === undefined ? undefined : Math.floor(this.#offset + this.#env.now())
  }

  now (): number {
    const wall = this.#env.wall()
    const skewMs = Math.max(0, wall - (this.logTime ?? wall))
    if (Math.abs(skewMs - this.#skewMs) > SKEW_MS_MAX) {
      this.#skewMs = skewMs
      this.onSkew()
    }
    return skewMs > SKEW_MS_MAX ? wall - skewMs : wall
  }

  /** Records the log time of a write that has just arrived. */
  observe (time: number): void {
    this.#offset = time - this.#env.now()
  }
}
