import { countWhile } from '../base/binary-search.ts'
import { compareBytes } from '../wire/bytes.ts'
import { toHex } from '../wire/hex.ts'
import type { Operation } from '../wire/operations.ts'

/** Writes of a transaction that is not committed: of each key the last, for reads that see them. */
export class Overlay {
  readonly #parent: Overlay | null
  readonly #operations = new Map<string, Operation>()
  /** Of keys that were written while earlier calls had not arrived: the call that did it last. */
  readonly #calls = new Map<string, number>()
  /** By key; null after a new key. */
  #sorted: Operation[] | null = []

  /** `below`: those of transactions that come before this one. */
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

  /** `call`: its number. `overtakes`: earlier ones have not arrived yet; they change nothing here any more. */
  set (operation: Operation, call = 0, overtakes = false): void {
    const name = mapKeyOf(operation.key)
    if (this.#calls.size > 0 && call < (this.#calls.get(name) ?? 0)) return
    if (overtakes) this.#calls.set(name, call)
    this.#operations.set(name, operation)
    this.#sorted = null
  }

  /** Adds later writes to these. */
  take (other: Overlay): void {
    for (const operation of other.operations) this.set(operation)
  }

  /** Those whose keys are from the first on, and before the second, in order. */
  between (from: Uint8Array, to: Uint8Array): Operation[] {
    this.#sorted ??= [...this.#operations.values()].sort(byKey)
    const own = this.#sorted.slice(lowerBound(this.#sorted, from), lowerBound(this.#sorted, to))
    const below = this.#parent?.between(from, to) ?? []
    if (below.length === 0) return own
    return [...below.filter(({ key }) => !this.#operations.has(mapKeyOf(key))), ...own].sort(byKey)
  }
}

/**
 * One for each key. Long ones have two characters for each byte, and short ones, which is faster, one: so none is the
 * name of another.
 */
export function mapKeyOf (key: Uint8Array): string {
  return key.length > 1000 ? toHex(key) : String.fromCharCode.apply(null, key as unknown as number[])
}

function byKey (a: Operation, b: Operation): number {
  return compareBytes(a.key, b.key)
}

/** Of the first operation whose key is not before this one. */
function lowerBound (operations: readonly Operation[], key: Uint8Array): number {
  return countWhile(operations, operation => compareBytes(operation.key, key) < 0)
}
