import type { MemberId } from '../model/entry.ts'

export const WINDOW_BYTES = 1024 * 1024
export const WINDOW_BYTES_MAX = 8 * WINDOW_BYTES
/** The budget that all peers share for growing beyond `WINDOW_BYTES`. */
export const SHARED_EXTRA_BYTES = 32 * WINDOW_BYTES
/** A round trip this many times slower than the fastest is limited by bandwidth or disk, not latency. */
const SLOWDOWN_FACTOR = 1.75
/** Stays below the peer's request timeout of at least two seconds. */
const ROUND_MS_MAX = 1500

interface Transfer {
  readonly bytes: number
  readonly at: number
  readonly fastestMs: number
}

/**
 * Sizes the batches sent to a lagging peer. The size doubles while round trips stay fast, and halves otherwise. See
 * `spec/protocol.md`, "Catching up".
 */
export class CatchUpWindow {
  readonly #transfers = new Map<MemberId, Transfer>()

  /** Returns the size of the peer's next batch, in bytes. */
  next (peer: MemberId, now: number): number {
    const last = this.#transfers.get(peer)
    if (last === undefined) {
      this.#transfers.set(peer, { bytes: WINDOW_BYTES, at: now, fastestMs: Infinity })
      return WINDOW_BYTES
    }
    const tookMs = now - last.at
    let room = SHARED_EXTRA_BYTES
    for (const { bytes } of this.#transfers.values()) room -= bytes - WINDOW_BYTES
    const bytes = tookMs < Math.min(ROUND_MS_MAX, SLOWDOWN_FACTOR * last.fastestMs)
      ? Math.min(WINDOW_BYTES_MAX, 2 * last.bytes, last.bytes + room)
      : Math.max(WINDOW_BYTES, Math.floor(last.bytes / 2))
    this.#transfers.set(peer, { bytes, at: now, fastestMs: Math.min(last.fastestMs, tookMs) })
    return bytes
  }

  end (peer: MemberId): void {
    this.#transfers.delete(peer)
  }
}
