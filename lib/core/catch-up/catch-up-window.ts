import type { MemberId } from '../model/entry.ts'

export const WINDOW_BYTES = 1024 * 1024
export const WINDOW_BYTES_MAX = 8 * WINDOW_BYTES
/** What all peers together get beyond their first `PORTION_BYTES`. */
export const SHARED_EXTRA_BYTES = 32 * WINDOW_BYTES
/** A round that takes so many times as long as the fastest is limited by the line or by a disk, not by latency. */
const SLOWDOWN_FACTOR = 1.75
/** The peer waits two seconds for an answer, at least. */
const ROUND_MS_MAX = 1500

interface Transfer {
  readonly bytes: number
  readonly at: number
  readonly fastestMs: number
}

/**
 * Decides how much of the log, or of a copy, a peer that is behind gets in each round trip: twice as much as the last
 * time, as long as that hardly makes a round take longer. See `spec/protocol.md`, "Catching up".
 */
export class CatchUpWindow {
  readonly #transfers = new Map<MemberId, Transfer>()

  /** The peer is ready for more: returns how many bytes it gets. */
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

  /** It has all there is, or it is gone. */
  end (peer: MemberId): void {
    this.#transfers.delete(peer)
  }
}
