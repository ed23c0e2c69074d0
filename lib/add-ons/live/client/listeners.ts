/** The subscribers of a snapshot. Each is called in order, even if another throws or emits. */
export class Listeners<Args extends unknown[]> {
  readonly #subscriptions = new Set<(args: Args) => void>()
  readonly #calls: Array<[subscription: (args: Args) => void, args: Args]> = []

  readonly subscribe = (listener: (...args: Args) => void): () => void => {
    if (typeof listener !== 'function') throw new TypeError("The argument 'listener' must be a function")
    const subscription = (args: Args): void => { listener(...args) }
    this.#subscriptions.add(subscription)
    return () => { this.#subscriptions.delete(subscription) }
  }

  emit (...args: Args): void {
    const isNested = this.#calls.length > 0
    for (const subscription of this.#subscriptions) this.#calls.push([subscription, args])
    if (isNested) return
    for (const [subscription, args] of this.#calls) {
      try {
        if (this.#subscriptions.has(subscription)) subscription(args)
      } catch (error) {
        (globalThis.reportError ?? console.error)(error)
      }
    }
    this.#calls.length = 0
  }

  clear (): void { this.#subscriptions.clear() }
}
