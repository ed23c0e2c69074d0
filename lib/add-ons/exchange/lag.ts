import type { Vector } from './model/vector.ts'
import { covers } from './model/vector.ts'

const SAMPLES_MAX = 64

/** Records when the site's vector grew, to compute each remote's replication lag. */
export class LagTracker {
  /** Oldest first. The versions that a sample adds arrived at `at` or later. */
  readonly #samples: Array<{ readonly at: number, readonly vector: Vector }> = []

  record (vector: Vector, now: number): void {
    const samples = this.#samples
    const last = samples.at(-1)?.vector
    if (vector.size === 0 && last === undefined) return
    if (last !== undefined && covers(last, vector) && covers(vector, last)) return
    // The vector has shrunk, as after a reset, so the samples are obsolete.
    if (last !== undefined && !covers(vector, last)) samples.length = 0
    if (samples.push({ at: now, vector }) <= SAMPLES_MAX) return
    // Merge the two samples that are closest relative to their age.
    const errors = samples.slice(1).map(({ at }, i) => (at - (samples[i]?.at ?? 0)) / (now - at + 1))
    const i = errors.indexOf(Math.min(...errors))
    samples.splice(i, 2, { at: samples[i]?.at ?? now, vector: samples[i + 1]?.vector ?? vector })
  }

  /** Returns the age in milliseconds of the oldest version that `known` lacks, or 0. */
  of (known: Vector, now: number): number {
    return Math.round(now - (this.#samples.find(({ vector }) => !covers(known, vector))?.at ?? now))
  }
}
