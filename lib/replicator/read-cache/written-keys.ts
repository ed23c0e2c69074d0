import { KEY_LENGTH_MAX } from './keys.ts'

/** The size of the ring. A load is not kept if more keys than this were written while it ran. */
const KEYS_MAX = 2048

/**
 * A ring of the last keys written, from which a load learns at its end which writes may have overtaken it. A load
 * registers nothing, so a write costs the same however many loads are in flight.
 *
 * Invariant: each position from `#completeFrom` on holds the id of its key, until the ring overwrites it.
 */
export class WrittenKeys {
  readonly #ring: string[] = []
  /** The position of the next key. */
  #end = 0
  #completeFrom = 0
  /** The position of the first key of each write in flight, oldest first. */
  readonly #inFlight = new Map<object, number>()
  #lastMarked = -Infinity

  /** Whether a load may be in flight that the ring can still answer. */
  get isWatched (): boolean { return this.#end - this.#lastMarked <= KEYS_MAX }

  /** Notes a key of a write. Null stands for any key. */
  add (write: object, id: string | null): void {
    this.#inFlight.getOrInsert(write, this.#end)
    if (id === null || id.length > KEY_LENGTH_MAX) this.forget()
    else this.#ring[this.#end++ % KEYS_MAX] = id
  }

  end (write: object): void {
    this.#inFlight.delete(write)
  }

  /** Makes all earlier marks useless, and those of the writes in flight. */
  forget (): void {
    this.#completeFrom = ++this.#end
  }

  /** Call it in the step in which a load takes its snapshot. The mark lies before the keys of the writes in flight. */
  mark (): number {
    this.#lastMarked = this.#end
    return this.#inFlight.values().next().value ?? this.#end
  }

  /** The ids within these bounds that were written since the mark, in order; null if they are unknown. */
  since (mark: number, gte: string, lt: string): string[] | null {
    if (mark < this.#completeFrom) return null
    if (this.#end - mark > KEYS_MAX) return null
    const ids: string[] = []
    for (let position = mark; position < this.#end; position++) {
      const id = this.#ring[position % KEYS_MAX] as string
      if (gte <= id && id < lt) ids.push(id)
    }
    return ids.sort()
  }
}
