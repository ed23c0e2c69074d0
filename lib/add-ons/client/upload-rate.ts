/** Confirmations arrive unevenly, so the rate is the highest estimate of this many watchdog ticks. */
const ESTIMATES = 3

/**
 * Measures a connection's upload rate, in bytes per millisecond. It reports a rate only for a slow link, on which an
 * upload has lasted as long as a node may be silent. An offset is a position in the bytes of all uploads.
 */
export class UploadRate {
  /** The start of the measurement. It moves while the window grows, because until then the window limits the rate. */
  #start = { at: 0, offset: 0, window: 0 }
  /** The number of watchdog ticks since an upload last finished, or the measurement was restarted. */
  #ticks = 0
  #estimates: number[] = []
  /** The rates of the current upload and of the one before it; null for one that has not been slow. */
  #current: number | null = null
  #previous: number | null = null

  get measuredSince (): number { return this.#start.at }

  /** `keepsPrevious`: whether the last upload is recent enough to tell the link's rate. */
  restart (at: number, offset: number, keepsPrevious: boolean): void {
    this.#start = { at, offset, window: 0 }
    this.#ticks = 0
    this.#current = null
    if (!keepsPrevious) this.#previous = null
  }

  /** Leaves the last `ms` out of a measurement that began before them. */
  skip (now: number, ms: number): void {
    if (this.#start.at + ms < now) this.#start.at += ms
  }

  onConfirmed (at: number, offset: number, window: number, endsUpload: boolean): void {
    if (endsUpload) {
      this.#previous = this.#current
      this.restart(at, offset, true)
    }
    if (window > 1.5 * this.#start.window) this.#start = { at, offset, window }
  }

  /** Counts a watchdog tick. Returns the rate, or null unless the link is slow. */
  onTick (now: number, offset: number, ticksMax: number): number | null {
    const rate = (offset - this.#start.offset) / (now - this.#start.at)
    this.#estimates = [rate, ...this.#estimates].slice(0, ESTIMATES)
    if (++this.#ticks >= ticksMax) return (this.#current = Math.max(...this.#estimates))
    // A write that has waited behind a slow upload may have too little time left to wait for `ticksMax` ticks.
    return this.#previous === null ? null : Math.max(rate, this.#previous)
  }
}
