/**
 * A gap between inputs counts as a process pause if it exceeds a fifth of the failure timeout. That threshold is kept
 * between `PAUSE_MIN_MS` and this value.
 */
const PAUSE_MS = 1000
const PAUSE_MIN_MS = 100
/** The minimum of `stallMs`. */
const STALL_MS = 1000
/** In `running`, a longer gap between two steps counts as one tick. */
const GAP_MS = 175
const TICK_MS = 50
/** A tick that is this late is reported as a pause. */
const LATE_MS = 100
/**
 * A tick that is this late shows that the process did not run. Ticks that are this late on average are reported as a
 * pause of `LATE_MS`: a CPU limit stops a process often, but for less than its period, which is usually 100 ms.
 */
const THROTTLED_MS = 20
/** A disk is reported as slow from this average append time on. Samples are capped at five times this. */
const SLOW_APPEND_MS = 25
/** A symptom is reported for this long after it was last seen. */
const SYMPTOM_MS = 3000

/** Detects stalls of this process and its store. `FailureDetector` judges the other members. */
export class StallDetector {
  /** An operation that takes longer than this has stalled. */
  readonly stallMs: number
  readonly #pauseMs: number
  #awake = 0
  #running = 0
  #lateMs = 0
  /** The `awake` times of the last tick, and the last throttled one. */
  #tickedAt = 0
  #throttledAt = -Infinity
  #appendMs = 0
  #pauses: Array<{ readonly ms: number, readonly until: number }> = []
  #slowDiskUntil = 0
  /** When the running apply or chunk write counts as stalled; null if none is running. */
  #busyUntil: number | null = null

  constructor (failureTimeoutMs: number) {
    this.stallMs = Math.max(STALL_MS, failureTimeoutMs)
    this.#pauseMs = Math.min(PAUSE_MS, Math.max(PAUSE_MIN_MS, failureTimeoutMs / 5))
  }

  /**
   * This process's uptime in milliseconds, excluding long pauses. Timeouts use this clock, so that no peer or store is
   * blamed for a local pause.
   */
  get awake (): number {
    return this.#awake
  }

  /**
   * Like `awake`, but also excluding short pauses. Used for short timeouts, because a resumed process runs its timers
   * before it reads waiting messages.
   */
  get running (): number { return this.#running }

  /** The moving average of how late ticks are. */
  get lateMs (): number { return this.#lateMs }

  /** The longest recent pause of this process, rounded so that it seldom changes; 0 if there was none. */
  get pauseMs (): number { return this.#pauses.reduce((longest, { ms }) => Math.max(longest, ms), 0) }

  get hasSlowDisk (): boolean { return this.#running < this.#slowDiskUntil }

  /** `persisting` is when the oldest log write in flight began. */
  onTick (lateMs: number, persisting: number | null): void {
    const until = this.#running + SYMPTOM_MS
    this.#lateMs += (Math.min(Math.max(0, lateMs), TICK_MS) - this.#lateMs) / 16
    if (this.#pauses.length > 0) this.#pauses = this.#pauses.filter(pause => pause.until > this.#running)
    this.#tickedAt = this.#awake
    if (lateMs >= THROTTLED_MS) this.#throttledAt = this.#awake
    if (lateMs >= LATE_MS || Math.min(lateMs, this.#lateMs) >= THROTTLED_MS) {
      this.#pauses.push({ ms: Math.max(1, Math.round(lateMs / LATE_MS)) * LATE_MS, until })
    }
    if (persisting !== null && this.#diskMs(persisting) >= GAP_MS) this.#slowDiskUntil = until
  }

  /** Samples the duration of a finished log write, begun at `awake` time `since`. */
  onPersisted (since: number): void {
    const isTickOverdue = this.#awake - Math.max(since, this.#tickedAt) >= TICK_MS + THROTTLED_MS
    if (isTickOverdue) return
    const ms = this.#diskMs(since)
    this.#appendMs += (Math.min(ms, 5 * SLOW_APPEND_MS) - this.#appendMs) / 8
    if (Math.min(ms, this.#appendMs) >= SLOW_APPEND_MS) this.#slowDiskUntil = this.#running + SYMPTOM_MS
  }

  /** A write's duration since the last late tick. Earlier delay may be this process's fault, not the disk's. */
  #diskMs (since: number): number { return this.#awake - Math.max(since, this.#throttledAt) }

  /** Advances the clocks by `ms`. Part of each pause counts, so that a silent peer eventually times out. */
  onTime (ms: number): void {
    this.#awake += Math.min(ms, this.#pauseMs)
    this.#running += ms > GAP_MS ? TICK_MS : ms
  }

  /** Starts or stops the stall timer for an apply or chunk write. `size` scales the timeout. */
  onBusy (isBusy: boolean, size = 1): void {
    this.#busyUntil = isBusy ? this.#awake + this.stallMs * Math.max(1, size) : null
  }

  /** `persisting` is when the oldest log write in flight began. */
  isStoreStalled (persisting: number | null): boolean {
    return (
      (this.#busyUntil !== null && this.#awake >= this.#busyUntil) ||
      (persisting !== null && this.#awake - persisting >= this.stallMs)
    )
  }
}
