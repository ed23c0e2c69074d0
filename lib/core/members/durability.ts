import type { Effect, Persist } from '../model/effects.ts'

/** Tracks the steps on their way to the disk, and runs what waits for them. */
export class Durability {
  readonly #emit: (effect: Effect) => void
  #lastId = 0
  /** In the order of their ids. */
  #waiting: Array<{ readonly id: number, readonly since: number, readonly then: () => void }> = []
  #applied = 0
  /** The step with which the last copy began. */
  #copyId = 0

  constructor (emit: (effect: Effect) => void) {
    this.#emit = emit
  }

  /** All up to here is applied on stable storage. */
  get applied (): number {
    return this.#applied
  }

  /** Since when the oldest step is under way, by the clock of `persist`; null if none is. */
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
    // A copy begins: none of it is applied yet.
    this.#applied = 0
    this.#copyId = id
  }

  onPersisted (id: number, applied: number): void {
    // An earlier step tells of the data before. Their positions may be higher, and those of another log.
    if (id >= this.#copyId) this.#applied = Math.max(this.#applied, applied)
    while (this.#waiting.length > 0 && (this.#waiting[0] as { id: number }).id <= id) this.#waiting.shift()?.then()
  }
}
