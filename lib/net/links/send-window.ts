import { fixedLimits } from '../../config/limits.ts'

const BYTES_MIN = 1024
const BYTES_FIRST = 4096
const BYTES_MAX = fixedLimits.sendWindowBytes.value
/** How long a heartbeat may wait behind data: a lease must not run out meanwhile. */
const QUEUE_MS = 100
/** A smaller delay of a receipt does not indicate queueing. */
const NOISE_MS = 25
/** Bounds the window's change per receipt. One late receipt may only mean a busy peer. */
const GROWTH_MAX = 8
const SHRINK_MAX = 0.85

interface Mark {
  /** The bytes sent before the MARK, and how many of those were unacknowledged. */
  readonly sent: number
  readonly unconfirmed: number
  readonly at: number
  /** When the unacknowledged bytes began to accumulate. */
  readonly since: number
}

/**
 * Limits the bytes in flight on one connection to slightly more than the bandwidth-delay product. Any excess would
 * queue in the kernel and in routers, where heartbeats cannot overtake it. The peer answers each MARK with a RECEIPT.
 * See `spec/wire.md`, "Flow control".
 */
export class SendWindow {
  #bytes = BYTES_FIRST
  #sent = 0
  #marked = 0
  #confirmed = 0
  #since = 0
  readonly #marks: Mark[] = []
  /** The round-trip time of the idle connection. Null until measured, which requires the connection to be empty. */
  #roundTripMs: number | null = null

  /** Whether more data may be sent. */
  get isOpen (): boolean {
    return this.#roundTripMs === null && this.#bytes === BYTES_MIN
      ? this.#marks.length === 0
      : this.#sent - this.#confirmed < this.#bytes
  }

  /** The number of bytes between two MARKs. */
  get stepBytes (): number { return Math.max(BYTES_MIN, Math.floor(this.#bytes / 4)) }

  /** Called before data are sent. Returns whether a MARK has to go ahead of them, in a frame of its own. */
  probe (now: number): boolean {
    if (this.#roundTripMs !== null || this.#marks.length > 0) return false
    this.#marks.push({ sent: this.#confirmed, unconfirmed: 0, at: now, since: now })
    return true
  }

  /** Returns whether a MARK has to follow these bytes. */
  onSent (bytes: number, now: number): boolean {
    if (this.#sent === this.#confirmed) this.#since = now
    this.#sent += bytes
    if (this.#sent - this.#marked < this.stepBytes) return false
    this.#marked = this.#sent
    this.#marks.push({ sent: this.#sent, unconfirmed: this.#sent - this.#confirmed, at: now, since: this.#since })
    return true
  }

  /** Returns false if no MARK is outstanding. */
  onReceipt (now: number): boolean {
    const mark = this.#marks.shift()
    if (mark === undefined) return false
    this.#confirmed = mark.sent
    this.#since = now
    if (mark.unconfirmed === 0) this.#roundTripMs = now - mark.at
    else if (this.#roundTripMs !== null) this.#adapt(mark, now, Math.min(this.#roundTripMs, now - mark.at))
    // Bytes without a MARK must not fill a shrunken window, because no receipt would reopen it.
    if (this.#marks.length === 0 && !this.isOpen) this.#confirmed = this.#marked = this.#sent
    return true
  }

  #adapt ({ unconfirmed, at, since }: Mark, now: number, roundTripMs: number): void {
    const allowedMs = roundTripMs + Math.max(QUEUE_MS, roundTripMs / 2)
    const factor = Math.min(GROWTH_MAX, allowedMs / (now - since))
    const fits = unconfirmed * (now - since < roundTripMs + NOISE_MS ? Math.max(2, factor) : factor)
    const bytes = now - at > allowedMs
      ? Math.min(this.#bytes, Math.max(fits, SHRINK_MAX * this.#bytes))
      : Math.max(fits, this.#bytes)
    this.#bytes = Math.min(BYTES_MAX, Math.max(BYTES_MIN, bytes))
    // At the minimum window, measure again: latency may have risen, rather than bandwidth fallen.
    this.#roundTripMs = this.#bytes === BYTES_MIN ? null : roundTripMs
  }
}
