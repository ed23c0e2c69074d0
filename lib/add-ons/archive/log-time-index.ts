import type { Logged } from './replicated.ts'

/** How often it notes how far the log is, and how many notes it keeps. */
const SAMPLE_INTERVAL_MS = 10_000
const SAMPLES_MAX = 10_000

/** Knows when the log reached which number: so, how far back in time it goes. */
export class LogTimeIndex {
  readonly #samples: Array<{ readonly number: number, readonly time: number }> = []

  record ({ number, time }: Logged): void {
    const last = this.#samples[this.#samples.length - 1]
    if (last !== undefined && time - last.time < SAMPLE_INTERVAL_MS) return
    if (this.#samples.push({ number, time }) > SAMPLES_MAX) this.#samples.shift()
  }

  /** When a log was written that begins with this number now, as far as that was noted; else null. */
  since (logStart: number): number | null {
    return this.#samples.find(({ number }) => number >= logStart)?.time ?? null
  }
}
