/** What writes, builds and checks need to know about the entries that are stored. */
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Index } from './keys.ts'
import { entriesOf, parseRow } from './keys.ts'
import type { TableStorage } from './storage.ts'
import { rowAt } from './storage.ts'

/** A stored entry: its key, and its value, which is the key of its row. */
export type StoredEntry = readonly [entry: string, key: string]

/** The keys of those entries whose row is there and still has them. All others are stale, and count as absent. */
export async function liveEntries (
  storage: TableStorage, tx: Transaction, indexes: readonly Index[], entries: readonly StoredEntry[]
): Promise<{ live: Set<string>, size: number }> {
  const keys = [...new Set(entries.map(([, key]) => key))]
  const texts = await storage.read(tx, keys.map(rowAt))
  const wanted = new Map(keys.map((key, i) => [key, entriesOf(indexes, key, parseRow(texts[i]))]))
  return {
    live: new Set(entries.filter(([entry, key]) => wanted.get(key)?.has(entry)).map(([entry]) => entry)),
    size: texts.reduce((sum, text) => sum + (text?.length ?? 0), 0)
  }
}
