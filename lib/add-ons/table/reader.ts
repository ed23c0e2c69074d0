import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Definitions } from './definitions.ts'
import { indexNamed, PRIMARY } from './definitions.ts'
import { TableError } from './errors.ts'
import type { Index, Row } from './keys.ts'
import { entryPrefix, isRowKey, parseRow, rangeOf } from './keys.ts'
import type { QueryRange } from './query.ts'
import { ReadBatcher } from './read-batcher.ts'
import { EntryMatcher, someEntry } from './row-entries.ts'
import type { Address, KeyRange, TableStorage } from './storage.ts'
import { DEFINITIONS, rowAt } from './storage.ts'

/** The least number of entries that is read after stale ones have left a page short. */
const REFILL_ENTRIES = 64
/** How often a list of keys begins again, because a client has lost the node that held its iterator. */
const RELISTS_MAX = 8

export interface Match {
  /** The key of its entry, without the index's prefix. */
  readonly position: string
  readonly key: string
  readonly row: Row
  /** The row as it is stored. */
  readonly text: string
}

interface Piece {
  readonly matches: Match[]
  /** The position of the last entry that was read; undefined if the range has no more. */
  readonly last: string | undefined
  /** Each entry matched its row, and the index was ready throughout. */
  readonly isExact: boolean
}

/** Runs queries. It returns a row only if the row, as it was read, has the entry that led to it. */
export class RowReader {
  readonly #storage: TableStorage
  readonly #batcher: ReadBatcher<Address>
  /** As last read outside of a transaction, so they were committed. */
  #committedDefinitions: Definitions | undefined

  constructor (storage: TableStorage) {
    this.#storage = storage
    this.#batcher = new ReadBatcher(storage.handle.env, DEFINITIONS, addresses => storage.read(undefined, addresses))
  }

  /**
   * The first `limit` matches. Without a transaction, the entries and the rows are two reads. If a row has left its
   * place between them, it may have moved to another place in the page, so the page is read again from one state.
   */
  async find (tx: Transaction | undefined, range: QueryRange, limit: number): Promise<Match[]> {
    if (tx === undefined) {
      const { matches, isExact } = await this.#piece(undefined, range, range, limit)
      return isExact ? matches : await this.#storage.transaction(tx => this.find(tx, range, limit))
    }
    const matches: Match[] = []
    const rest = { gte: range.gte, lt: range.lt }
    for (let size = limit; ; size = Math.max(REFILL_ENTRIES, limit - matches.length)) {
      const { matches: found, last } = await this.#piece(tx, range, rest, size)
      matches.push(...found)
      if (last === undefined || matches.length >= limit) return matches.slice(0, limit)
      if (range.reverse) rest.lt = last
      else rest.gte = `${last}\0`
    }
  }

  async count (tx: Transaction | undefined, range: QueryRange, limit: number): Promise<number> {
    const storage = this.#storage
    const index = range.name === PRIMARY ? undefined : this.#ready(await storage.readDefinitions(tx), range.name)
    let count = 0
    const keys = storage.keys(tx, index === undefined ? 'rows' : 'meta', keysOf(index, range))
    try {
      while (count < limit && !range.isEmpty) {
        const piece = await keys.nextv(Math.min(1000, limit - count))
        if (piece.length === 0) break
        count += piece.filter(isRowKey).length
      }
    } finally {
      await keys.close()
    }
    if (tx !== undefined || index === undefined) return count
    const isSame = indexNamed(await storage.readDefinitions(), range.name)?.id === index.id
    return isSame ? count : await this.count(tx, range, limit)
  }

  /** Whether this row would have an entry in the range. */
  async includes (tx: Transaction, range: QueryRange, key: string, row: Row): Promise<boolean> {
    if (range.name === PRIMARY) return range.includes(key)
    return hasEntryIn(range, await this.#index(tx, range.name), key, row)
  }

  /** Those of these rows that have an entry in the range of an index. */
  async among (
    tx: Transaction, range: QueryRange, keys: readonly string[]
  ): Promise<Array<Pick<Match, 'key' | 'row'>>> {
    const [head, ...texts] = await this.#readRows(tx, keys.map(rowAt))
    const index = this.#ready(this.#storage.definitionsOf(head), range.name)
    return keys.flatMap((key, i) => {
      const row = parseRow(texts[i])
      return row !== undefined && hasEntryIn(range, index, key, row) ? [{ key, row }] : []
    })
  }

  /**
   * The keys of the rows that the range of an index has in one state. If that state is lost, or the index was replaced
   * meanwhile, the keys of a later state follow, from the start.
   */
  async * rowKeys (range: QueryRange, size: number): AsyncGenerator<string[], void> {
    const storage = this.#storage
    for (let losses = 0; ;) {
      const index = this.#ready(await storage.readDefinitions(), range.name)
      const values = storage.level('meta').values({ ...keysOf(index, range), reverse: range.reverse })
      try {
        for (let keys: string[]; (keys = await values.nextv(size)).length > 0;) yield keys
        if (indexNamed(await storage.readDefinitions(), range.name)?.id === index.id) return
      } catch (error) {
        if ((error as { code?: unknown }).code !== codes.snapshotLost || ++losses > RELISTS_MAX) throw error
      } finally {
        await values.close()
      }
    }
  }

  async #piece (tx: Transaction | undefined, range: QueryRange, bounds: Bounds, limit: number): Promise<Piece> {
    const storage = this.#storage
    const { name, reverse } = range
    const index = name === PRIMARY ? undefined : await this.#index(tx, name)
    if (range.isEmpty) return { matches: [], last: undefined, isExact: true }
    const space = index === undefined ? 'rows' : 'meta'
    const keys = keysOf(index, bounds)
    const joined = tx === undefined && index !== undefined
      ? await storage.lookup(keys.gte as string, keys.lt as string, reverse, limit)
      : undefined
    const found = joined?.entries ?? await storage.scan(tx, space, { reverse, limit, ...keys })
    const skip = index === undefined ? 0 : entryPrefix(index.id).length
    const last = found.length < limit ? undefined : found.at(-1)?.[0].slice(skip)
    const matches: Match[] = []
    if (index === undefined) {
      for (const [key, text] of found) {
        const row = rowOfEntry(undefined, key, key, text)
        if (row !== undefined) matches.push({ position: key, key, row, text })
      }
      return { matches, last, isExact: matches.length === found.length }
    }
    const texts = joined?.values ?? await this.#readRows(tx, found.map(pair => rowAt(pair[1])))
    const matcher = new EntryMatcher(index)
    found.forEach(([entry, key], i) => {
      const text = texts[i + 1]
      const row = rowOfEntry(matcher, entry, key, text)
      if (text === undefined || row === undefined) return
      matches.push({ position: entry.slice(skip), key, row, text })
    })
    const definitions = storage.definitionsOf(texts[0])
    if (tx === undefined) this.#committedDefinitions = definitions
    const isSame = this.#ready(definitions, name).id === index.id
    return { matches, last, isExact: isSame && matches.length === found.length }
  }

  /** The texts of the definitions and of these rows, from one state. */
  #readRows (tx: Transaction | undefined, rows: Address[]): Promise<Array<string | undefined>> {
    if (tx === undefined && !this.#storage.handle.isClient) return this.#batcher.read(rows)
    return this.#storage.read(tx, [DEFINITIONS, ...rows])
  }

  /** Without a transaction, the last known definitions will do: the read of the rows confirms them. */
  async #index (tx: Transaction | undefined, name: string): Promise<Index> {
    const known = tx === undefined ? indexNamed(this.#committedDefinitions, name) : undefined
    return known?.ready === true ? known : this.#ready(await this.#storage.readDefinitions(tx), name)
  }

  #ready (definitions: Definitions | undefined, name: string): Index {
    const index = indexNamed(definitions, name)
    if (index?.ready === true) return index
    const state = index === undefined ? 'is not stored yet, or was dropped' : 'is not built yet'
    const message = `The index ${quoted(name)} of the table ${this.#storage.name} ${state}: await ready()`
    throw new TableError(codes.indexNotReady, message, { index: name })
  }
}

type Bounds = Pick<QueryRange, 'gte' | 'lt'>

function hasEntryIn (range: QueryRange, index: Index, key: string, row: Row): boolean {
  return someEntry(index, key, row, entry => range.includes(entry.slice(entryPrefix(index.id).length)))
}

/** The row that an entry leads to, if that row has this entry. The primary index has no `matcher`. */
export function rowOfEntry (
  matcher: EntryMatcher | undefined, entry: string, key: string, text: string | undefined
): Row | undefined {
  const row = isRowKey(key) ? parseRow(text) : undefined
  return row === undefined || matcher?.has(key, row, entry) === false ? undefined : row
}

function keysOf (index: Index | undefined, { gte, lt }: Bounds): KeyRange {
  if (index === undefined) return lt === undefined ? { gte } : { gte, lt }
  const prefix = entryPrefix(index.id)
  return { gte: prefix + gte, lt: lt === undefined ? rangeOf(prefix).lt : prefix + lt }
}
