/**
 * Ticks come several times a second: if nothing came for longer than this, or a fifth of the failure time-out, this
 * process stood still.
 */
const PAUSE_MS = 1000
/** So short a pause is none. */
const PAUSE_MIN_MS = 100
/** A store that needs longer than this, and than the failure time-out, for one step has stalled. */
const STALL_MS = 1000

/** Detects stalls: of this process and of its store. `Health` judges the other members. */
export class Pace {
  /** What takes longer, in milliseconds, has stalled. */
  readonly stallMs: number
  readonly #pauseMs: number
  #awake = 0
  /** When an apply, or a piece of a copy, will have been under way for too long; null if none is. */
  #busyUntil: number | null = null

  constructor (failureTimeoutMs: number) {
    this.stallMs = Math.max(STALL_MS, failureTimeoutMs)
    this.#pauseMs = Math.min(PAUSE_MS, Math.max(PAUSE_MIN_MS, failureTimeoutMs / 5))
  }

  /**
   * How long this process has run, in milliseconds. All patience with others, and with the store, goes by this clock:
   * no peer is to blame for what did not come while this process stood still.
   */
  get awake (): number {
    return this.#awake
  }

  /**
   * Nothing was handled for this long. A part of each pause counts: a peer that stays silent over many is missed in the
   * end.
   */
  onTime (ms: number): void {
    this.#awake += Math.min(ms, this.#pauseMs)
  }

  /**
   * Whether an apply, or a piece of a copy, is being written, and for how many ordinary ones it counts; see also
   * `Durability.since`.
   */
  onBusy (isBusy: boolean, size = 1): void {
    this.#busyUntil = isBusy ? this.#awake + this.stallMs * Math.max(1, size) : null
  }

  /** Whether the store hangs; `persisting` is since when the oldest step to the log is under way. */
  hangs (persisting: number | null): boolean {
    return (
      (this.#busyUntil !== null && this.#awake >= this.#busyUntil) ||
      (persisting !== null && this.#awake - persisting >= this.stallMs)
    )
  }
}
