/** A fair semaphore: callers get their turn in the order of their calls. */
export class Semaphore {
  #free: number
  /** In the order of their calls. */
  readonly #waiting = new Set<() => void>()

  constructor (count: number) {
    this.#free = count
  }

  /** Calls `onTurn` when it is the caller's turn, perhaps at once. The result ends the turn or the wait, once. */
  acquire (onAcquired: () => void): () => void {
    this.#waiting.add(onAcquired)
    this.#grant()
    return () => {
      if (!this.#waiting.delete(onAcquired)) this.#free++
      this.#grant()
    }
  }

  #grant (): void {
    for (const onAcquired of this.#waiting) {
      if (this.#free === 0) return
      this.#free--
      this.#waiting.delete(onAcquired)
      onAcquired()
    }
  }
}
