import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Index, Row } from './keys.ts'
import { parseRow } from './keys.ts'
import { EntryMatcher } from './row-entries.ts'
import type { TableStorage } from './storage.ts'

/** A stored index entry: its own key, and the key of the row that it points to. */
export type StoredEntry = readonly [entry: string, key: string]

/**
 * Returns the index entries that still match their row. All others are stale, and count as absent. `onRow` receives
 * each row read, and the length of its JSON.
 */
export async function liveEntries (
  storage: TableStorage, tx: Transaction, indexes: readonly Index[], entries: readonly StoredEntry[],
  onRow?: (key: string, row: Row | undefined, size: number) => void
): Promise<Set<string>> {
  const entriesByRow = new Map<string, string[]>()
  for (const [entry, key] of entries) {
    if (entriesByRow.get(key)?.push(entry) === undefined) entriesByRow.set(key, [entry])
  }
  const live = new Set<string>()
  for (const keys = [...entriesByRow.keys()]; keys.length > 0;) {
    const [, ...texts] = await storage.readRows(tx, keys)
    // A matcher caches the indexed values of every row that it sees, so each batch gets new ones to bound the memory.
    const matchers = new Map(indexes.map(index => [index.id, new EntryMatcher(index)]))
    for (const [i, key] of keys.splice(0, texts.length).entries()) {
      const row = parseRow(texts[i])
      onRow?.(key, row, texts[i]?.length ?? 0)
      if (row === undefined) continue
      for (const entry of entriesByRow.get(key) as string[]) {
        if (matchers.get(parseInt(entry, 10))?.has(key, row, entry) === true) live.add(entry)
      }
    }
  }
  return live
}
