/** Follows the entries of a span to the cached values that they point to, and remembers which have passed a test. */
import type { EntryTest, RowQuery } from '../../database/store-cache.ts'
import { hashOfId, idOf, isTooLong } from './keys.ts'
import type { Entry } from './span.ts'
import type { CachedValue, ValueTable } from './values.ts'

/** The item of the key `first`, and that of each entry's row. All are valid. */
export type Join = [first: CachedValue, ...rows: CachedValue[]]

/** Bounds the memory of the prefixes, which clients choose. */
const PREFIXES_MAX = 256

/**
 * Each entry keeps a pointer to its row, which saves a lookup. All callers share it, so it counts only for the prefix
 * under which it was found. Invariant: no two prefixes ever get the same number.
 */
export class Joins {
  readonly #values: ValueTable
  readonly #prefixNumbers = new Map<string, number>()
  #lastNumber = 0

  constructor (values: ValueTable) {
    this.#values = values
  }

  /** Returns null if one of the values is not cached, or is being written. The entries must have their values. */
  find (entries: readonly Entry[], { first, prefix }: RowQuery): Join | null {
    const firstItem = this.#itemOf(first)
    if (firstItem?.awaits !== null || isTooLong(prefix)) return null
    const items: Join = [firstItem]
    const number = this.#numberOf(prefix)
    for (const entry of entries) {
      if (entry.row === null || entry.row.isDropped || entry.rowPrefix !== number) {
        entry.row = this.#itemOf(prefix + (entry.value as string))
        entry.rowPrefix = number
        entry.passedTest = null
      }
      if (entry.row?.awaits !== null) return null
      items.push(entry.row)
    }
    return items
  }

  #numberOf (prefix: string): number {
    const known = this.#prefixNumbers.get(prefix)
    if (known !== undefined) return known
    if (this.#prefixNumbers.size === PREFIXES_MAX) this.#prefixNumbers.clear()
    this.#prefixNumbers.set(prefix, ++this.#lastNumber)
    return this.#lastNumber
  }

  #itemOf (key: string): CachedValue | null {
    const id = idOf(key)
    return this.#values.find(id, hashOfId(id)) ?? null
  }
}

/**
 * Whether all entries pass the test at `version`, the current one. An entry is tested again only if its row or the
 * key `first` has changed since it passed. A change of the entry itself has replaced it.
 */
export function allPass (entries: readonly Entry[], items: Join | null, test: EntryTest, version: number): boolean {
  const firstSince = items?.[0].since ?? 0
  return entries.every((entry, i) => {
    const row = items?.[i + 1]
    const changedAt = Math.max(firstSince, row?.since ?? 0)
    if (entry.passedTest === test.name && entry.passedAt >= changedAt) return true
    if (!test.passes(entry.key, entry.value as string, row?.read('utf8') as string | undefined)) return false
    entry.passedTest = test.name
    entry.passedAt = version
    return true
  })
}
