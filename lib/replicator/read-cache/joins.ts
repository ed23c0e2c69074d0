import type { TextEntry } from '../../base/bounded-reads.ts'
import type { RowQuery } from '../../database/store-cache.ts'
import { hashOfId, idOf } from './keys.ts'
import type { CachedValue, ValueTable } from './values.ts'

/** The cached values that the entries of a range point to. It saves a lookup for each of them. */
export interface Join {
  readonly first: string
  readonly prefix: string
  /** The item of the key `first`, and one for each entry. */
  readonly items: readonly CachedValue[]
  /** The store's version when the join was made. An item that is newer has changed. */
  readonly version: number
  /** See `CachedRows`. */
  readonly memo: { isChecked: boolean }
}

export class Joins {
  readonly #values: ValueTable
  /** Each change of a range replaces its array of entries, which thus ends the join. */
  readonly #byEntries = new WeakMap<readonly TextEntry[], Join>()

  constructor (values: ValueTable) {
    this.#values = values
  }

  /** Returns a join whose items are all valid; null if one of the values is not cached. */
  find (entries: readonly TextEntry[], query: RowQuery, version: number): Join | null {
    const known = this.#byEntries.get(entries)
    if (known !== undefined && isCurrent(known, query)) return known
    const items: CachedValue[] = []
    for (const key of rowKeysOf(entries, query)) {
      const id = idOf(key)
      const item = this.#values.find(id, hashOfId(id))
      if (item?.awaits !== null) return null
      items.push(item)
    }
    const join = { first: query.first, prefix: query.prefix, items, version, memo: { isChecked: false } }
    this.#byEntries.set(entries, join)
    return join
  }
}

export function rowKeysOf (entries: readonly TextEntry[], { first, prefix }: RowQuery): string[] {
  return [first, ...entries.map(([, key]) => prefix + key)]
}

function isCurrent ({ first, prefix, items, version }: Join, query: RowQuery): boolean {
  if (first !== query.first || prefix !== query.prefix) return false
  return items.every(item => !item.isDropped && item.awaits === null && item.since <= version)
}
