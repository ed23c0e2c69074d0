import type { Environment } from '../../base/env.ts'

/** The tolerated difference between a wall clock and log time. */
export const SKEW_MS_MAX = 60_000

/**
 * Gives the wall time, or the replicated log's time if the wall clock is far ahead of the log. A fast clock would
 * schedule jobs in the future, where they never count as late. A wall clock behind the log is trusted: log time never
 * goes back, so the log may be the one that is wrong.
 */
export class QueueClock {
  /**
   * Called when `now()` finds that the skew (the wall clock's lead over log time) has changed by more than
   * `SKEW_MS_MAX`. A late feed or a suspended process also looks like skew, until the next write arrives.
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
