import { countWhile } from '../base/binary-search.ts'
import { compareBytes } from '../base/bytes.ts'
import type { Operation } from '../wire/operations.ts'

/** The last operation on each key among uncommitted or unapplied writes, which reads see on top of the store. */
export class Overlay {
  readonly #parent: Overlay | null
  readonly #operations = new Map<string, Operation>()
  /** For keys written out of call order, the number of the latest call that wrote each. */
  readonly #calls = new Map<string, number>()
  /** The operations sorted by key; null after any change. */
  #sorted: Operation[] | null = []

  /** `below` holds earlier writes, which this overlay shadows. */
  constructor (below: Overlay | null = null) {
    this.#parent = below
  }

  get size (): number {
    return this.#operations.size
  }

  get operations (): IterableIterator<Operation> {
    return this.#operations.values()
  }

  get (key: Uint8Array): Operation | undefined {
    if (this.#parent === null && this.#operations.size === 0) return undefined
    return this.#operations.get(mapKeyOf(key)) ?? this.#parent?.get(key)
  }

  /**
   * Records an operation of call number `call`. Set `overtakes` if earlier calls are outstanding, so that they cannot
   * overwrite it.
   */
  set (operation: Operation, call = 0, overtakes = false): void {
    const name = mapKeyOf(operation.key)
    if (this.#calls.size > 0 && call < (this.#calls.get(name) ?? 0)) return
    if (overtakes) this.#calls.set(name, call)
    this.#operations.set(name, operation)
    this.#sorted = null
  }

  /** Merges a later overlay into this one. */
  take (other: Overlay): void {
    for (const operation of other.operations) this.set(operation)
  }

  /** Returns the operations in `[from, to)`, sorted by key. */
  between (from: Uint8Array, to: Uint8Array): Operation[] {
    this.#sorted ??= [...this.#operations.values()].sort(byKey)
    const own = this.#sorted.slice(lowerBound(this.#sorted, from), lowerBound(this.#sorted, to))
    const below = this.#parent?.between(from, to) ?? []
    if (below.length === 0) return own
    return [...below.filter(({ key }) => !this.#operations.has(mapKeyOf(key))), ...own].sort(byKey)
  }
}

/**
 * Converts a key to a unique string. Short keys use one character per byte, for speed; long keys use hex, so lengths
 * never collide.
 */
export function mapKeyOf (key: Uint8Array): string {
  return key.length > 1000 ? key.toHex() : String.fromCharCode.apply(null, key as unknown as number[])
}

function byKey (a: Operation, b: Operation): number {
  return compareBytes(a.key, b.key)
}

function lowerBound (operations: readonly Operation[], key: Uint8Array): number {
  return countWhile(operations, operation => compareBytes(operation.key, key) < 0)
}
