import type { KeyRange } from './key-counts.ts'
import { KeyCounts, spanOf, textOf } from './key-counts.ts'

/** The stored keys and the snapshots that a call touches. */
export interface Footprint {
  readonly reads?: readonly Buffer[] | KeyRange | undefined
  readonly writes?: readonly Buffer[] | KeyRange
  /** The handles of the snapshots that it makes, reads or closes. */
  readonly snapshots: ReadonlyArray<number | undefined>
}

/**
 * The calls that wait for a running `clear()`. All writes do, so that the cluster has the program's writes up to one
 * point. A read passes them and the `clear()`, unless it could notice one.
 */
export class Postponed {
  readonly frames: Buffer[] = []
  readonly #keys = new KeyCounts()
  readonly #spans: Array<[lower: string, upper: string]> = []
  readonly #snapshots = new Set<number | undefined>()
  #isClosed = false

  constructor (cleared: KeyRange) { this.#spans.push(spanOf(cleared)) }

  /** Returns false if the call may run now. No call passes one without a footprint. */
  takes (frame: Buffer, footprint: Footprint | null): boolean {
    if (footprint === null || this.#isClosed) {
      this.#isClosed = true
    } else {
      const { reads = [], writes, snapshots } = footprint
      const given = snapshots.filter(handle => handle !== undefined)
      if (writes === undefined && !given.some(one => this.#snapshots.has(one)) && !this.#isWritten(reads)) return false
      for (const handle of given) this.#snapshots.add(handle)
      if (Array.isArray(writes)) this.#keys.add(writes.map(textOf), 1)
      else if (writes !== undefined) this.#spans.push(spanOf(writes as KeyRange))
    }
    this.frames.push(frame)
    return true
  }

  #isWritten (reads: readonly Buffer[] | KeyRange): boolean {
    const isCleared = (lower: string, upper: string): boolean =>
      this.#spans.some(([from, to]) => lower <= to && upper >= from)
    if (Array.isArray(reads)) return reads.map(textOf).some(key => this.#keys.has(key) || isCleared(key, key))
    return isCleared(...spanOf(reads as KeyRange)) || this.#keys.hasAnyIn(reads as KeyRange)
  }
}
