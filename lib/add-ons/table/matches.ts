/** The rows that a query has found, and the test of an index entry against its row. */
import type { Row } from './keys.ts'
import { isRowKey, parseRow } from './keys.ts'
import type { EntryMatcher } from './row-entries.ts'

/** A row that matches the index entry which led to it. */
export class Match {
  readonly key: string
  readonly text: string
  readonly #entry: string
  readonly #prefixLength: number
  #row: Row | undefined

  /** Without `row`, the text must be known to be a JSON object. It is then parsed only if the row is used. */
  constructor (entry: string, prefixLength: number, key: string, text: string, row?: Row) {
    this.#entry = entry
    this.#prefixLength = prefixLength
    this.key = key
    this.text = text
    this.#row = row
  }

  /** The index entry's key, without the index's prefix. */
  get position (): string { return this.#entry.slice(this.#prefixLength) }

  get row (): Row { return (this.#row ??= JSON.parse(this.text) as Row) }
}

/**
 * Parses the row that an index entry points to; undefined if the entry is stale. The primary index has no `matcher`.
 */
export function rowOfEntry (
  matcher: EntryMatcher | undefined, entry: string, key: string, text: string | undefined
): Row | undefined {
  const row = isRowKey(key) ? parseRow(text) : undefined
  return row === undefined || matcher?.has(key, row, entry) === false ? undefined : row
}
