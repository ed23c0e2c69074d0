import type { Logged } from './replicated.ts'

/** How often it notes how far the log is, and how many notes it keeps. */
const NOTE_MS = 10_000
const NOTES = 10_000

/** Knows when the log reached which number: so, how far back in time it goes. */
export class Reach {
  readonly #notes: Array<{ readonly number: number, readonly time: number }> = []

  note ({ number, time }: Logged): void {
    const last = this.#notes[this.#notes.length - 1]
    if (last !== undefined && time - last.time < NOTE_MS) return
    if (this.#notes.push({ number, time }) > NOTES) this.#notes.shift()
  }

  /** When a log was written that begins with this number now, as far as that was noted; else null. */
  since (logStart: number): number | null {
    return this.#notes.find(({ number }) => number >= logStart)?.time ?? null
  }
}
