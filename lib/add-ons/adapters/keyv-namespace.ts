/**
 * The namespace of a Keyv store. Keyv assigns it to the store, and does not pass it with its calls, so the store of two
 * caches cannot tell which of them calls. This notices such a store, and refuses what would mix the caches up.
 */
export class Namespace {
  /** Undefined until a Keyv has assigned one. */
  name: string | undefined
  /** How many instances of Keyv 6 use the store. */
  keyv6Count = 0
  /** The number of `error` listeners at the last assignment. Each Keyv adds one before assigning its namespace. */
  #listeners: number | null = null
  /** The names of all instances of Keyv 5, if they differ; else empty. */
  readonly #shared = new Set<string | undefined>()

  assign (name: string | undefined, listeners: number): void {
    if (name !== this.name) {
      if (this.keyv6Count > 1) throw sharedError('they would return each other\'s values')
      if (this.keyv6Count === 0 && listeners > (this.#listeners ?? Infinity)) {
        // Keyv 5 also puts its namespace into each key, so most calls work, and released programs may rely on that.
        console.warn(`quorum-level: ${sharedError('clear() is refused').message}`)
        this.#shared.add(this.name).add(name)
      }
    }
    this.name = name
    this.#listeners = listeners
  }

  /** The key as it is stored. */
  keyOf (key: string): string {
    if (this.isShared && ![...this.#shared].some(name => key.startsWith(`${name}:`))) {
      throw sharedError('keys without a prefix would collide')
    }
    return this.#prefix + key
  }

  get isShared (): boolean { return this.#shared.size > 0 }

  /**
   * The range of all stored keys. `caller`: the namespace of the cache that asks, where that is known. `#` is the
   * character after the closing quote of the prefix.
   */
  rangeFor (caller?: { readonly name: string | undefined }): { gte: string, lt: string } {
    if (this.isShared && (caller === undefined || caller.name !== this.name)) {
      throw sharedError('this call would reach the keys of another')
    }
    return { gte: this.#prefix, lt: `${this.#prefix.slice(0, -1)}#` }
  }

  /** In quotes, so that no namespace is a prefix of another. */
  get #prefix (): string {
    return JSON.stringify(this.name ?? '')
  }
}

function sharedError (consequence: string): TypeError {
  return new TypeError(`Several Keyv caches share one KeyvStore, so ${consequence}: make a store for each cache`)
}
