/** A first-in, first-out semaphore. */
export class Semaphore {
  #free: number
  readonly #waiting = new Set<() => void>()

  constructor (count: number) {
    this.#free = count
  }

  /**
   * Calls `onAcquired` when a permit is free, possibly synchronously. Call the result once, to release or to stop
   * waiting.
   */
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
