import { fixedLimits } from '../../config/limits.ts'

const BYTES_MIN = 1024
const BYTES_FIRST = 4096
const BYTES_MAX = fixedLimits.sendWindowBytes.value
/** How long a heartbeat may wait behind data: a lease must not run out meanwhile. */
const QUEUE_MS = 100
/** A receipt that is delayed by less has found no queue. */
const NOISE_MS = 25
/** The most that one receipt changes. One late receipt says little: the peer may have been busy. */
const GROWTH_MAX = 8
const SHRINK_MAX = 0.85

interface Mark {
  /** How many bytes were sent before it, and how many of those were unconfirmed. */
  readonly sent: number
  readonly unconfirmed: number
  readonly at: number
  /** When the unconfirmed ones began to add up. */
  readonly since: number
}

/**
 * Decides how many bytes of data may be under way on one connection: what the line carries in a round trip and a
 * moment more. Anything beyond that would only wait in the buffers of the kernel and of routers, where no heartbeat can
 * overtake it. The peer answers each MARK with a RECEIPT. See `spec/wire.md`, "Flow control".
 */
export class SendWindow {
  #bytes = BYTES_FIRST
  #sent = 0
  #marked = 0
  #confirmed = 0
  #since = 0
  readonly #marks: Mark[] = []
  /** Of the empty line; null: it has to be measured, and the line has to be empty for that. */
  #roundTripMs: number | null = null

  /** More data may be sent. */
  get isOpen (): boolean {
    return this.#roundTripMs === null && this.#bytes === BYTES_MIN
      ? this.#marks.length === 0
      : this.#sent - this.#confirmed < this.#bytes
  }

  /** How much is sent at once. */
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

  /** Returns false if no MARK was waiting for one. */
  onReceipt (now: number): boolean {
    const mark = this.#marks.shift()
    if (mark === undefined) return false
    this.#confirmed = mark.sent
    this.#since = now
    if (mark.unconfirmed === 0) this.#roundTripMs = now - mark.at
    else if (this.#roundTripMs !== null) this.#adapt(mark, now, Math.min(this.#roundTripMs, now - mark.at))
    // What was too little for a MARK must not fill a window that has shrunk: no receipt would open it.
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
    // If even the least is too much, the line may have become longer, and not slower.
    this.#roundTripMs = this.#bytes === BYTES_MIN ? null : roundTripMs
  }
}
