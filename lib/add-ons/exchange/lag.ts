import type { Vector } from './model/vector.ts'
import { covers } from './model/vector.ts'

const SAMPLES_MAX = 64

/** Remembers when the vector of a site grew, to tell for how long another side has lacked something. */
export class LagTracker {
  /** The oldest first. All that is in a vector, and not in the one before, came at `at` or later. */
  readonly #samples: Array<{ readonly at: number, readonly vector: Vector }> = []

  record (vector: Vector, now: number): void {
    const samples = this.#samples
    const last = samples.at(-1)?.vector
    if (vector.size === 0 && last === undefined) return
    if (last !== undefined && covers(last, vector) && covers(vector, last)) return
    // After a reset, the site has nothing of what it had.
    if (last !== undefined && !covers(vector, last)) samples.length = 0
    if (samples.push({ at: now, vector }) <= SAMPLES_MAX) return
    // Joins the two whose distance matters least for their age.
    const errors = samples.slice(1).map(({ at }, i) => (at - (samples[i]?.at ?? 0)) / (now - at + 1))
    const i = errors.indexOf(Math.min(...errors))
    samples.splice(i, 2, { at: samples[i]?.at ?? now, vector: samples[i + 1]?.vector ?? vector })
  }

  /** In milliseconds; 0 if a side with this vector lacks nothing. */
  of (known: Vector, now: number): number {
    return Math.round(now - (this.#samples.find(({ vector }) => !covers(known, vector))?.at ?? now))
  }
}
