import type { Logged } from './replicated.ts'

const SAMPLE_INTERVAL_MS = 10_000
const SAMPLES_MAX = 10_000

/** Samples log positions with their times, to estimate how far back the log reaches. */
export class LogTimeIndex {
  readonly #samples: Array<{ readonly number: number, readonly time: number }> = []

  record ({ number, time }: Logged): void {
    const last = this.#samples[this.#samples.length - 1]
    if (last !== undefined && time - last.time < SAMPLE_INTERVAL_MS) return
    if (this.#samples.push({ number, time }) > SAMPLES_MAX) this.#samples.shift()
  }

  /** Returns the time of the first sample at or after `logStart`, or null. */
  since (logStart: number): number | null {
    return this.#samples.find(({ number }) => number >= logStart)?.time ?? null
  }
}
