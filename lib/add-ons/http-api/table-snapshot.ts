/**
 * Reads tables from one snapshot. A table's own reader fetches a page of rows in one call, whose size in bytes is known
 * only afterwards. A node must bound the memory of a request, so this reads row by row.
 */
import type { AnyLevel } from '../../base/any-level.ts'
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { TableError } from '../table/errors.ts'
import type { Index } from '../table/keys.ts'
import { entryPrefix, rangeOf } from '../table/keys.ts'
import { rowOfEntry } from '../table/matches.ts'
import type { QueryRange } from '../table/query.ts'
import { EntryMatcher } from '../table/row-entries.ts'
import { progressAt } from '../table/storage.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { storedTable } from '../table/stored-table.ts'
import {
  definitionsKeyOf, descriptionKeyOf, metaPrefixOf, prefixOfKey, rowsPrefixOf
} from '../table/table-prefixes.ts'
import { buildReport } from './build-report.ts'
import { readCached, startFromCache } from './cached-entries.ts'
import type { IndexReport } from './protocol.ts'
import { RangeReader } from './range-reader.ts'
import type { Reads } from './read-limiter.ts'
import { readOne } from './read-limiter.ts'

const SEPARATOR = 0x21

/** An index entry with its row's JSON. `text` is undefined for a stale entry. */
export interface ScannedEntry {
  readonly position: string
  readonly key: string
  readonly text: string | undefined
}

/** Iterates an index. It is not a generator, because a suspended one would keep its last row in memory. */
export interface IndexEntries {
  readonly reader: RangeReader<string>
  next (): Promise<ScannedEntry | undefined>
}

export class TableSnapshot {
  readonly #db: AnyLevel
  readonly #state: { snapshot?: object }
  readonly #options: object

  constructor (db: AnyLevel, state: { snapshot?: object }) {
    this.#db = db
    this.#state = state
    this.#options = { ...state, keyEncoding: 'utf8', valueEncoding: 'utf8' }
  }

  get (key: string): Promise<string | undefined> {
    return this.#db.get<string, string>(key, this.#options)
  }

  async table (prefix: string): Promise<StoredTable> {
    return storedTable(prefix, await this.get(definitionsKeyOf(prefix)), await this.get(descriptionKeyOf(prefix)))
  }

  async indexes (table: StoredTable): Promise<IndexReport[]> {
    const all: IndexReport[] = []
    for (const { id, each, required, ...index } of table.indexes) {
      const progress = metaPrefixOf(table.prefix) + progressAt(id)[1]
      all.push({ ...index, each, rows: undefined, ...!index.ready && buildReport(table, await this.get(progress)) })
    }
    return all
  }

  /** The prefixes within `root` that may be those of tables. It reads one or two keys of each sublevel. */
  async * prefixes (root: string, reads: Reads): AsyncGenerator<string> {
    const range = { gte: Buffer.from(`${root}!`), lt: Buffer.from(`${root}"`) }
    const reader = new RangeReader(this.#db, { ...this.#state, ...range, values: false })
    try {
      for (let found; (found = await readOne(reads, () => nextPrefix(reader), reader)) !== undefined;) {
        if (found !== null) yield found
      }
    } finally {
      await reader.close()
    }
  }

  /** The positions of the first entries of a range. It reads no rows, so some entries may be stale. */
  async positions (table: StoredTable, range: QueryRange, limit: number): Promise<string[]> {
    const { start, bounds } = locate(table, range)
    if (range.isEmpty) return []
    const query = { ...bounds, reverse: range.reverse, limit }
    const cached = await readCached(this.#db, { ...this.#state, ...query })
    const keys = cached?.isCut === false
      ? cached.entries.map(([key]) => key)
      : await this.#db.keys<string>({ ...this.#options, ...query }).all()
    return keys.map(key => key.slice(start.length))
  }

  async rowKeyAt (table: StoredTable, name: string, position: string): Promise<string> {
    const index = table.indexes.find(index => index.name === name)
    return (index && await this.get(metaPrefixOf(table.prefix) + entryPrefix(index.id) + position)) ?? position
  }

  /** `expected` is the number of entries that the caller will probably read, if it knows that. */
  entries (table: StoredTable, range: QueryRange, expected = 0): IndexEntries {
    const { index, start, bounds } = locate(table, range)
    // The keys are read as bytes: text does not give the position of a key that is not UTF-8.
    const options = { gte: Buffer.from(bounds.gte), lt: Buffer.from(bounds.lt), reverse: range.reverse }
    const reader = new RangeReader<string>(this.#db, { ...this.#state, ...options, valueEncoding: 'utf8' })
    const metaLength = metaPrefixOf(table.prefix).length
    let mayUseCache = expected > 0
    const next = async (): Promise<ScannedEntry | undefined> => {
      if (range.isEmpty) return undefined
      if (mayUseCache) {
        mayUseCache = false
        await startFromCache(this.#db, reader, { ...this.#state, ...bounds, reverse: range.reverse, limit: expected })
      }
      const entry = await reader.next()
      if (entry === undefined) return undefined
      const stored = Buffer.from(entry[0]).toString()
      const position = stored.slice(start.length)
      const key = index === undefined ? position : entry[1]
      const text = index === undefined ? entry[1] : await this.get(table.prefix + key)
      // A matcher keeps the terms of each row that it has seen, so each entry gets its own.
      const row = rowOfEntry(index && new EntryMatcher(index), stored.slice(metaLength), key, text)
      return { position, key, text: row && text }
    }
    return { reader, next }
  }
}

/**
 * Reads one key, and skips its siblings. Returns its table's prefix, null if there is none, or undefined at the end.
 */
async function nextPrefix (reader: RangeReader): Promise<string | null | undefined> {
  const [key] = await reader.next() ?? []
  if (key === undefined) return undefined
  const prefix = prefixOfKey(key)
  const next = key[prefix.length] ?? 0
  if (next === SEPARATOR) return null
  // Nested sublevels sort among the keys of their parent.
  reader.skipTo(Buffer.from(next < SEPARATOR ? `${prefix}!` : rangeOf(prefix).lt))
  return next > SEPARATOR && rowsPrefixOf(prefix) !== prefix ? rowsPrefixOf(prefix) : null
}

/** Returns the range's database bounds, and the index's key prefix as `start`. */
function locate (
  table: StoredTable, range: QueryRange
): { index: Index | undefined, start: string, bounds: { gte: string, lt: string } } {
  const index = table.indexes.find(({ name }) => name === range.name)
  if (index?.ready === false) {
    const message = `The index ${quoted(index.name)} is not built yet: the application's ready() builds it`
    throw new TableError(codes.indexNotReady, message)
  }
  const start = index === undefined ? table.prefix : metaPrefixOf(table.prefix) + entryPrefix(index.id)
  const lt = range.lt === undefined ? rangeOf(start).lt : start + range.lt
  return { index, start, bounds: { gte: start + range.gte, lt } }
}
