/**
 * The shortcuts of queries outside transactions: a node's read cache, and a client's `lookup` and `count`. Each method
 * gives undefined, now or later, if neither can serve the read. The caller then uses an iterator.
 */
import type { TextEntry } from '../../base/bounded-reads.ts'
import { lengthOfEntry, READ_BYTES, readEntries } from '../../base/bounded-reads.ts'
import type { ByteLimit, CachedEntries, CachedRanges, CachedRows, RangeQuery } from '../../database/store-cache.ts'
import { storeCaches } from '../../database/store-cache.ts'
import type { Index } from './keys.ts'
import { parseRow, rangeOf } from './keys.ts'
import { rowOfEntry } from './matches.ts'
import { EntryMatcher } from './row-entries.ts'
import type { Space, TableStorage } from './storage.ts'
import { DEFINITIONS, withoutPrefix } from './storage.ts'

/** A range within one of a table's sublevels. */
export interface TableQuery extends Omit<RangeQuery, 'lt'> {
  /** Undefined: to the end of the sublevel. */
  readonly lt?: string
}

interface CountedKeys {
  readonly count: number
  /** The stored text; undefined if the caller must read it. */
  readonly definitions?: string | undefined
}

/** A node refuses a lookup whose entries have twice this length. */
const LOOKUP_LENGTH = 128 * 1024
const ONE_READ: ByteLimit = { bytesMax: READ_BYTES, read: readEntries }
/** Passed by the values of the rows' sublevel that are rows. */
const IS_ROW = { name: 'row', passes: (_key: string, text: string) => parseRow(text) !== undefined }

export class Lookups {
  readonly #storage: TableStorage
  /** The prefixes in the root database. */
  readonly #prefixes: Record<Space, string>
  readonly #definitionsKey: string
  /** The mean length of the rows that an iterator has last read, with their keys. */
  #rowLength = 0

  constructor (storage: TableStorage) {
    this.#storage = storage
    this.#prefixes = { rows: storage.prefix, meta: storage.level('meta').prefix }
    this.#definitionsKey = this.#prefixes.meta + DEFINITIONS[1]
  }

  /** A range of the rows. `hasPassed` says that all values are JSON objects. `isPage` lifts the byte limit. */
  async rows (query: TableQuery, isPage: boolean): Promise<CachedEntries | undefined> {
    const storage = this.#storage
    const { gte, lt } = this.#boundsOf('rows', query)
    const { reverse, limit } = query
    if (storage.handle.isClient) {
      if (!storage.isOpen('rows') || limit * this.#rowLength > LOOKUP_LENGTH) return undefined
      const found = await storage.handle.lookup?.({ gte, lt, reverse, size: limit, first: '', prefix: '' })
      return found && this.#relative({ entries: found.entries, isCut: false, hasPassed: false })
    }
    const byteLimit = isPage ? undefined : ONE_READ
    const result = await this.#cacheOf('rows')?.read({ gte, lt, reverse, limit, byteLimit, test: IS_ROW })
    return result && this.#relative(result)
  }

  /** Notes the rows that an iterator has read, so that a client does not keep asking for more than a lookup holds. */
  onScanned (entries: readonly TextEntry[]): void {
    if (!this.#storage.handle.isClient || entries.length === 0) return
    this.#rowLength = entries.reduce((sum, entry) => sum + lengthOfEntry(entry), 0) / entries.length
  }

  /** The length of the prefix that the keys of `entries()` keep, since most are never looked at. */
  get entryOffset (): number { return this.#prefixes.meta.length }

  /** A range of an index, with the definitions and the rows. `hasPassed` says that all entries match their rows. */
  async entries (index: Index, query: TableQuery, isPage: boolean): Promise<CachedRows | undefined> {
    const storage = this.#storage
    const { gte, lt } = this.#boundsOf('meta', query)
    const { reverse, limit } = query
    const first = this.#definitionsKey
    const { rows: prefix, meta } = this.#prefixes
    if (storage.handle.isClient) {
      // A lookup's rows share one string, which any match keeps alive, so use it only if they probably fit.
      if (!storage.isOpen('meta') || (!isPage && limit > storage.fittingRows)) return undefined
      const found = await storage.handle.lookup?.({ gte, lt, reverse, size: limit, first, prefix })
      return found && { isCut: false, hasPassed: false, ...found }
    }
    const matcher = new EntryMatcher(index)
    const passes = (entry: string, key: string, text: string | undefined): boolean =>
      rowOfEntry(matcher, entry.slice(meta.length), key, text) !== undefined
    const byteLimit = isPage ? undefined : ONE_READ
    const test = { name: first, passes }
    return await this.#cacheOf('meta')?.readRows({ gte, lt, reverse, limit, first, prefix, byteLimit, test })
  }

  /**
   * The number of keys in a range, without those of nested sublevels. A client's count of index entries comes with the
   * definitions, which its node has read afterwards.
   */
  async count (space: Space, query: TableQuery): Promise<CountedKeys | undefined> {
    const storage = this.#storage
    const { gte, lt } = this.#boundsOf(space, query)
    const range = { gte, lt, limit: query.limit, except: `${this.#prefixes[space]}!` }
    if (storage.handle.isClient) {
      const key = space === 'meta' ? this.#definitionsKey : undefined
      const counted = storage.isOpen(space) ? await storage.handle.count?.({ key, ...range }) : undefined
      return counted && { count: counted.count, definitions: counted.value }
    }
    const count = await this.#cacheOf(space)?.count(range)
    return count === undefined ? undefined : { count }
  }

  #cacheOf (space: Space): CachedRanges | undefined {
    const storage = this.#storage
    return storage.isOpen(space) ? storeCaches.get(storage.handle.db)?.ranges : undefined
  }

  #boundsOf (space: Space, { gte, lt }: TableQuery): { gte: string, lt: string } {
    const prefix = this.#prefixes[space]
    return { gte: prefix + gte, lt: lt === undefined ? rangeOf(prefix).lt : prefix + lt }
  }

  #relative (result: CachedEntries): CachedEntries {
    withoutPrefix(result.entries, this.#prefixes.rows)
    return result
  }
}
