import type { Row } from './keys.ts'
import { isRowKey, parseRow } from './keys.ts'
import type { KeyRange, TableStorage } from './storage.ts'

/** Yields all rows of a table outside of a transaction, at most `limit` or `READ_BYTES` at a time. */
export async function * rowPages (
  storage: TableStorage, limit: number, signal: AbortSignal | undefined
): AsyncGenerator<Array<readonly [key: string, row: Row]>, void> {
  for (let range: KeyRange = {}; ;) {
    signal?.throwIfAborted()
    const { entries, isCut } = await storage.scan(undefined, 'rows', { ...range, limit })
    yield entries.flatMap(([key, text]) => {
      const row = isRowKey(key) ? parseRow(text) : undefined
      return row === undefined ? [] : [[key, row] as const]
    })
    if (entries.length < limit && !isCut) return
    range = { gt: entries.at(-1)?.[0] as string }
  }
}
