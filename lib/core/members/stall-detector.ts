/**
 * Ticks come several times a second: if nothing came for longer than this, or a fifth of the failure time-out, this
 * process stood still.
 */
const PAUSE_MS = 1000
/** So short a pause is none. */
const PAUSE_MIN_MS = 100
/** A store that needs longer than this, and than the failure time-out, for one step has stalled. */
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
/** A disk is reported as slow while its appends take this long on average. One counts as five times that at most. */
const SLOW_APPEND_MS = 25
/** A symptom is reported for this long after it was last seen. */
const SYMPTOM_MS = 3000

/** Detects stalls: of this process and of its store. `Health` judges the other members. */
export class StallDetector {
  /** What takes longer, in milliseconds, has stalled. */
  readonly stallMs: number
  readonly #pauseMs: number
  #awake = 0
  #running = 0
  #lateMs = 0
  /** By `awake`: the last tick, and the last one that was `THROTTLED_MS` late. */
  #tickedAt = 0
  #throttledAt = -Infinity
  #appendMs = 0
  #pauses: Array<{ readonly ms: number, readonly until: number }> = []
  #slowDiskUntil = 0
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
   * Like `awake`, but it nearly stands still during any pause of this process. A process that wakes up runs its timers
   * before it reads what has come meanwhile, so short silences are measured by this clock.
   */
  get running (): number { return this.#running }

  /** The moving average of how late ticks are. */
  get lateMs (): number { return this.#lateMs }

  /** The longest recent pause of this process, rounded so that it seldom changes; 0 if there was none. */
  get pauseMs (): number { return this.#pauses.reduce((longest, { ms }) => Math.max(longest, ms), 0) }

  get hasSlowDisk (): boolean { return this.#running < this.#slowDiskUntil }

  /** `persisting`: as for `hangs`. */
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

  /** A step to the log has become durable; it began at `since`, by `awake`. */
  onPersisted (since: number): void {
    const isTickOverdue = this.#awake - Math.max(since, this.#tickedAt) >= TICK_MS + THROTTLED_MS
    if (isTickOverdue) return
    const ms = this.#diskMs(since)
    this.#appendMs += (Math.min(ms, 5 * SLOW_APPEND_MS) - this.#appendMs) / 8
    if (Math.min(ms, this.#appendMs) >= SLOW_APPEND_MS) this.#slowDiskUntil = this.#running + SYMPTOM_MS
  }

  /** How much of a step's time is due to the disk. Up to a late tick, its result may have waited for this process. */
  #diskMs (since: number): number { return this.#awake - Math.max(since, this.#throttledAt) }

  /**
   * Nothing was handled for this long. A part of each pause counts: a peer that stays silent over many is missed in the
   * end.
   */
  onTime (ms: number): void {
    this.#awake += Math.min(ms, this.#pauseMs)
    this.#running += ms > GAP_MS ? TICK_MS : ms
  }

  /**
   * Whether an apply, or a piece of a copy, is being written, and for how many ordinary ones it counts; see also
   * `Durability.since`.
   */
  onBusy (isBusy: boolean, size = 1): void {
    this.#busyUntil = isBusy ? this.#awake + this.stallMs * Math.max(1, size) : null
  }

  /** Whether the store hangs; `persisting` is since when the oldest step to the log is under way. */
  isStoreStalled (persisting: number | null): boolean {
    return (
      (this.#busyUntil !== null && this.#awake >= this.#busyUntil) ||
      (persisting !== null && this.#awake - persisting >= this.stallMs)
    )
  }
}
