/** Confirmations arrive unevenly, so the highest estimate of so many turns counts. */
const ESTIMATES = 3

/**
 * Measures the rate of a connection's uploads, in bytes per millisecond. It reports one only for a slow link: one on
 * which no upload has ended for as many turns as a node may be silent. Offsets count the bytes of all uploads.
 */
export class UploadRate {
  /** The start of the measurement. It moves while the window grows, because until then the window limits the rate. */
  #start = { at: 0, offset: 0, window: 0 }
  /** The turns since an upload has last ended. */
  #turns = 0
  #estimates: number[] = []
  /** The rates of the current upload and of the one before it; null for one that has not been slow. */
  #current: number | null = null
  #previous: number | null = null

  get measuredSince (): number { return this.#start.at }

  /** `keepsPrevious`: whether the last upload is recent enough to tell the link's rate. */
  restart (at: number, offset: number, keepsPrevious: boolean): void {
    this.#start = { at, offset, window: 0 }
    this.#turns = 0
    this.#current = null
    if (!keepsPrevious) this.#previous = null
  }

  onConfirmed (at: number, offset: number, window: number, endsUpload: boolean): void {
    if (endsUpload) {
      this.#previous = this.#current
      this.restart(at, offset, true)
    }
    if (window > 1.5 * this.#start.window) this.#start = { at, offset, window }
  }

  /** Counts a turn. Returns the rate, or null unless the link is slow. */
  onTurn (now: number, offset: number, turnsMax: number): number | null {
    const rate = (offset - this.#start.offset) / (now - this.#start.at)
    this.#estimates = [rate, ...this.#estimates].slice(0, ESTIMATES)
    if (++this.#turns >= turnsMax) return (this.#current = Math.max(...this.#estimates))
    // A write that has waited behind a slow upload may have too little time left for all those turns.
    return this.#previous === null ? null : Math.max(rate, this.#previous)
  }
}
