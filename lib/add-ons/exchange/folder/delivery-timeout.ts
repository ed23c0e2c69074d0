/** The timeout after which a missing file counts as lost. It adapts to observed delays. */
import type { Environment } from '../../../base/env.ts'

/** A file sync tool is expected to deliver within this time. */
export const DELIVERY_MS_MAX = 4 * 86_400_000
/** The timeout is this multiple of the longest observed delay. */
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

  /** Whether files have arrived half-written or out of order, which indicates a sync tool. */
  get hasLateFiles (): boolean { return this.#longestMs > 0 }

  onLateFile (delayMs: number): void {
    this.#longestMs = Math.max(this.#longestMs, delayMs, 1)
  }

  /** Returns the timeout: at least `minMs`, and longer if files have been late. */
  waitMs (minMs: number): number {
    return Math.max(minMs, Math.min(DELIVERY_MS_MAX, SAFETY_FACTOR * this.#longestMs))
  }

  /** Uniform in (0, 1]. */
  random (): number {
    return (this.#env.randomBytes(4).reduce((number, byte) => 256 * number + byte, 0) + 1) / 2 ** 32
  }
}
