/** Follows the entries of a span to the cached values that they point to, and remembers which have passed a test. */
import type { EntryTest, RowQuery } from '../../database/store-cache.ts'
import { hashOfId, idOf } from './keys.ts'
import type { Entry } from './span.ts'
import type { CachedValue, ValueTable } from './values.ts'

/** The item of the key `first`, and that of each entry's row. All are valid. */
export type Join = [first: CachedValue, ...rows: CachedValue[]]

/** Returns null if one of the values is not cached, or is being written. The entries must have their values. */
export function join (values: ValueTable, entries: readonly Entry[], query: RowQuery): Join | null {
  const first = itemOf(values, query.first)
  if (first?.awaits !== null) return null
  const items: Join = [first]
  const prefix = idOf(query.prefix)
  for (const entry of entries) {
    const row = hasRowAt(entry, prefix) ? entry.row : findRow(values, entry, query.prefix)
    if (row?.awaits !== null) return null
    items.push(row)
  }
  return items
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

/** Whether the entry's pointer leads to its row under this prefix. All callers share it, whatever their prefix. */
function hasRowAt ({ row, rowPrefixLength }: Entry, prefix: string): boolean {
  if (row === null || row.isDropped) return false
  return rowPrefixLength === prefix.length && row.id.startsWith(prefix)
}

function findRow (values: ValueTable, entry: Entry, prefix: string): CachedValue | null {
  entry.row = itemOf(values, prefix + (entry.value as string)) ?? null
  entry.rowPrefixLength = idOf(prefix).length
  entry.passedTest = null
  return entry.row
}

function itemOf (values: ValueTable, key: string): CachedValue | undefined {
  const id = idOf(key)
  return values.find(id, hashOfId(id))
}
