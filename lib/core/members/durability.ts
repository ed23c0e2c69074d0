import type { Effect, Persist } from '../model/effects.ts'

/** Tracks `persist` effects in flight, and runs their callbacks. */
export class Durability {
  readonly #emit: (effect: Effect) => void
  #lastId = 0
  #waiting: Array<{ readonly id: number, readonly since: number, readonly then: () => void }> = []
  #applied = 0
  /** The id of the write that began the latest snapshot transfer. */
  #copyId = 0

  constructor (emit: (effect: Effect) => void) {
    this.#emit = emit
  }

  /** The position up to which applies are durable. */
  get applied (): number {
    return this.#applied
  }

  /** When the oldest write in flight began, by `Host.awake`; null if none. */
  get since (): number | null {
    return this.#waiting[0]?.since ?? null
  }

  /** `then` runs once the step is durable, unless the node stops before. */
  persist (step: Partial<Persist>, awake: number, then: () => void = () => {}): void {
    const id = ++this.#lastId
    const {
      groups = [],
      cut = null,
      vow = null,
      accepted = null,
      view = null,
      truncate = null,
      reset = null,
      copied = false
    } = step
    const persist = { groups, cut, vow, accepted, view, truncate, reset, copied }
    const { unconfirmed } = step
    this.#emit({ type: 'persist', id, persist: unconfirmed === undefined ? persist : { ...persist, unconfirmed } })
    this.#waiting.push({ id, since: awake, then })
    if (reset === null) return
    // A snapshot transfer begins, so nothing is applied yet.
    this.#applied = 0
    this.#copyId = id
  }

  onPersisted (id: number, applied: number): void {
    // Writes from before the snapshot transfer report positions of the old log, which may be higher.
    if (id >= this.#copyId) this.#applied = Math.max(this.#applied, applied)
    while (this.#waiting.length > 0 && (this.#waiting[0] as { id: number }).id <= id) this.#waiting.shift()?.then()
  }
}
