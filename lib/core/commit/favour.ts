import type { Entry } from '../model/entry.ts'
import { touches } from '../model/operations.ts'
import type { ReadSet } from '../model/read-set.ts'
import { rangeFinder, readHash } from '../model/read-set.ts'

/**
 * Keeps a transaction from starving: after some conflicts in a row, others may not write what it has read for a moment.
 * One at a time has this favour. It only makes conflicts, so nothing goes wrong if it is forgotten.
 */
export class Favour {
  #until = 0
  #origin = 0
  #covers: (key: Uint8Array) => boolean = () => false

  /** Whether a transaction that writes and reads this has to wait. `now`: in milliseconds. */
  forbids (body: Uint8Array, { favourMs }: ReadSet, origin: number, now: number): boolean {
    if (now >= this.#until || (favourMs > 0 && origin === this.#origin)) return false
    return touches(body, this.#covers)
  }

  /** The decision on a transaction has got its position. */
  onDecided ({ favourMs, keys, ranges }: ReadSet, entry: Entry, now: number): void {
    if (favourMs === 0 || !('origin' in entry)) return
    if (entry.kind === 'write') {
      if (entry.origin === this.#origin) this.#until = 0
    } else if (entry.kind === 'skip' && entry.reason === 'conflict' && now >= this.#until) {
      const hashes = new Set(keys)
      const isIn = rangeFinder(ranges)
      this.#until = now + favourMs
      this.#origin = entry.origin
      this.#covers = key => hashes.has(readHash(key)) || isIn(key)
    }
  }
}
