/** How long a node waits before it takes a late file for a lost one. It learns that from the files that were late. */
import type { Environment } from '../../../base/env.ts'

/** A synchroniser is expected to deliver a file within this time. */
export const DELIVERY_MS_MAX = 4 * 86_400_000
/** A node waits for this many times the longest delay that it has seen. */
const SAFETY_FACTOR = 20

export class DeliveryTimeout {
  readonly intervalMs: number
  readonly #env: Environment
  /** The longest time for which a delta was half-written, incomplete or out of order, and then became usable. */
  #longestMs = 0

  constructor (env: Environment, intervalMs: number) {
    this.#env = env
    this.intervalMs = intervalMs
  }

  /** Whether files have arrived half-written or out of order, as in no shared directory or bucket. */
  get hasLateFiles (): boolean { return this.#longestMs > 0 }

  onLateFile (delayMs: number): void {
    this.#longestMs = Math.max(this.#longestMs, delayMs, 1)
  }

  /** At least `minMs`, and longer if files have been late. */
  waitMs (minMs: number): number {
    return Math.max(minMs, Math.min(DELIVERY_MS_MAX, SAFETY_FACTOR * this.#longestMs))
  }

  /** Uniform in (0, 1]. */
  random (): number {
    return (this.#env.randomBytes(4).reduce((number, byte) => 256 * number + byte, 0) + 1) / 2 ** 32
  }
}
