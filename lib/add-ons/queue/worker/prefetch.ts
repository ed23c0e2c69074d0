import type { Environment, Timer } from '../../../base/env.ts'
import type { Claim } from '../endings.ts'

const JOBS_PER_SLOT = 3
/** Prefetched jobs are requeued if they are still waiting this long after the worker's latest claim. */
const HOLD_MS = 200

/**
 * Holds jobs that are claimed but not yet started. While handlers are quicker than a transaction, a worker claims more
 * jobs than its `concurrency`. That saves transactions, but can keep a job from an idle worker for about `HOLD_MS`.
 */
export class PrefetchedClaims {
  readonly claims: Claim[] = []
  readonly #env: Environment
  readonly #giveBack: (claim: Claim) => void
  #timer: Timer | undefined
  #isWorthwhile = false
  /** The longest handler time since the last transaction began; Infinity after a failure or an unused prefetch. */
  #slowestMs = 0

  constructor (env: Environment, giveBack: (claim: Claim) => void) {
    this.#env = env
    this.#giveBack = giveBack
  }

  /** How many jobs to prefetch per unit of the worker's `concurrency`; 0 while prefetching does not pay. */
  get perSlot (): number { return this.#isWorthwhile ? JOBS_PER_SLOT : 0 }

  /**
   * Records a handler's duration. A handler that returns a `Results` function turns prefetching off for now, because
   * its job keeps its slot until those writes have committed.
   */
  onHandled (tookMs: number, hasResults = false): void {
    this.#slowestMs = Math.max(this.#slowestMs, tookMs)
    this.#isWorthwhile &&= !hasResults
  }

  /**
   * Decides whether prefetching pays off. Call this when a transaction starts, and if it ends jobs, pass its duration
   * to the returned function. Prefetching is enabled if every recent handler took less than that duration, and less
   * than `HOLD_MS / 8`.
   */
  onTransaction (): (tookMs: number) => void {
    const slowestMs = this.#slowestMs
    this.#slowestMs = 0
    return tookMs => { this.#isWorthwhile = slowestMs < Math.min(tookMs, HOLD_MS / 8) }
  }

  restartTimer (): void {
    this.#timer?.cancel()
    if (this.claims.length > 0) this.#timer = this.#env.setTimer(() => { this.giveBackAll() }, HOLD_MS)
  }

  giveBackAll (): void {
    this.#timer?.cancel()
    if (this.claims.length > 0) this.#slowestMs = Infinity
    for (const claim of this.claims.splice(0)) this.#giveBack(claim)
  }
}
