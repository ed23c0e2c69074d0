/**
 * Answers range reads from the spans, or else has them loaded.
 *
 * Invariant: once the gate has let a read pass, it takes its entries, and their rows if those are cached, in one
 * synchronous step. So all of them show one state.
 */
import type { AnyLevel } from '../../base/any-level.ts'
import type { TextEntry } from '../../base/bounded-reads.ts'
import type {
  CachedEntries, CachedRanges, CachedRows, CountQuery, EntryQuery, RangeQuery, RowQuery, SnapshotQuery
} from '../../database/store-cache.ts'
import type { Join } from './joins.ts'
import { allPass, Joins } from './joins.ts'
import { boundsOf, idOf, isTooLong, KEYS_MAX } from './keys.ts'
import type { Pacer } from './pacer.ts'
import type { SpanLoader } from './span-loader.ts'
import type { SpanTable } from './span-table.ts'
import type { Entry } from './span.ts'
import type { CacheState } from './state.ts'
import type { ValueTable } from './values.ts'

/** A read of more entries is bulk work. Their rows and the key `first` fit one cached `getMany()`. */
const ENTRIES_MAX = KEYS_MAX - 1
const TEXT = { keyEncoding: 'utf8', valueEncoding: 'utf8' } as const

export interface SpanParts {
  readonly state: CacheState
  readonly pacer: Pacer
  readonly values: ValueTable
  readonly spans: SpanTable
  readonly loader: SpanLoader
}

export class SpanReads implements CachedRanges {
  readonly #state: CacheState
  readonly #pacer: Pacer
  readonly #joins: Joins
  readonly #spans: SpanTable
  readonly #loader: SpanLoader

  constructor ({ state, pacer, values, spans, loader }: SpanParts) {
    this.#state = state
    this.#pacer = pacer
    this.#joins = new Joins(values)
    this.#spans = spans
    this.#loader = loader
  }

  async read (query: SnapshotQuery): Promise<CachedEntries | undefined> {
    const state = this.#state
    const { snapshot, byteLimit, test } = query
    const ids = this.#idsOf(query, query.reverse, ENTRIES_MAX)
    if (ids === undefined) return undefined
    const wait = snapshot === undefined ? this.#waitFor(ids) : null
    if (wait !== null) await wait
    const version = state.versionOf(snapshot)
    if (version === undefined || !this.#showsStore(snapshot)) return undefined

    const found = this.#find(ids, query, version)
    if (found === undefined) {
      // The result of an older snapshot could not be kept.
      if (version !== state.version) return undefined
      return { ...await this.#loader.read(ids, byteLimit, snapshot), hasPassed: false }
    }
    const hasPassed = test !== undefined && allPass(found, null, test, state.version)
    return await this.#pacer.resolve({ entries: found.map(pairOf), isCut: false, hasPassed })
  }

  async readRows (query: RowQuery): Promise<CachedRows | undefined> {
    const ids = this.#idsOf(query, query.reverse, ENTRIES_MAX)
    if (ids === undefined) return undefined
    const wait = this.#waitFor(ids)
    if (wait !== null) await wait
    if (!this.#showsStore()) return undefined

    const found = this.#find(ids, query, this.#state.version)
    const items = found === undefined ? null : this.#joins.find(found, query)
    const rowsWait = items === null ? null : this.#waitForRows(items)
    if (found !== undefined && items !== null && rowsWait === null) {
      return await this.#pacer.resolve(this.#rowsOf(found, items, query))
    }
    const { entries, isCut } = found === undefined
      ? await this.#loader.read(ids, query.byteLimit)
      : { entries: found.map(pairOf), isCut: false }
    if (rowsWait !== null) await rowsWait
    // The size of a row is unknown until it is read, so a caller with a byte limit reads the rows in its own steps.
    const values = query.byteLimit === undefined ? await this.#getRows(entries, query) : undefined
    return { entries, isCut, values, hasPassed: false }
  }

  async count (query: CountQuery): Promise<number | undefined> {
    const ids = this.#idsOf(query, false, Infinity)
    if (ids === undefined) return undefined
    const wait = this.#waitFor(ids)
    if (wait !== null) await wait
    if (!this.#showsStore()) return undefined

    const state = this.#state
    const count = this.#spans.count(ids, idOf(query.except), state.version)
    if (count !== undefined) {
      state.hits++
      return await this.#pacer.resolve(count)
    }
    state.misses++
    const { all, excepted } = await this.#loader.count(ids, query.except)
    // Excepted keys have used up a part of the limit, so more keys may follow.
    return excepted > 0 && all === query.limit ? undefined : all - excepted
  }

  /** The query with ids as its bounds; undefined if the cache does not serve it. */
  #idsOf ({ gte, lt, limit }: Omit<RangeQuery, 'reverse'>, reverse: boolean, limitMax: number): RangeQuery | undefined {
    if (limit < 1 || limit > limitMax || isTooLong(gte) || isTooLong(lt) || !this.#state.servesRanges) return undefined
    const ids = { gte: idOf(gte), lt: idOf(lt), reverse, limit }
    return ids.gte < ids.lt ? ids : undefined
  }

  #waitFor (ids: RangeQuery): Promise<void> | null {
    const { gate } = this.#state.host
    return gate.passes ? null : gate.waitForRange(boundsOf(ids))
  }

  #waitForRows (items: Join): Promise<void> | null {
    const { gate } = this.#state.host
    return gate.passes ? null : gate.waitForHashes(items.map(({ logHash }) => logHash))
  }

  /** Whether a read shows just what the store holds. The database hides overdue keys, and adds unapplied writes. */
  #showsStore (snapshot?: object): boolean {
    const { expired, unapplied } = this.#state.host
    if (!this.#state.servesRanges || expired?.cutoffOf(snapshot) != null) return false
    // Without a snapshot, the gate has waited for the unapplied writes.
    return snapshot === undefined || unapplied.overlayOf({ snapshot }) === null
  }

  /** The entries of a query, if all are known with their values, and fit its byte limit. It counts the read. */
  #find (ids: RangeQuery, { byteLimit }: EntryQuery, version: number): Entry[] | undefined {
    const state = this.#state
    const found = this.#spans.find(ids, version)
    if (found !== undefined && lengthOf(found) < (byteLimit?.bytesMax ?? Infinity)) {
      state.hits++
      return found
    }
    state.misses++
    return undefined
  }

  #rowsOf (found: readonly Entry[], items: Join, { test }: RowQuery): CachedRows {
    const state = this.#state
    state.hits += items.length
    const values = items.map(item => {
      item.isUsed = true
      return item.read('utf8') as string | undefined
    })
    const hasPassed = test !== undefined && allPass(found, items, test, state.version)
    return { entries: found.map(pairOf), isCut: false, values, hasPassed }
  }

  #getRows (entries: readonly TextEntry[], { first, prefix }: RowQuery): Promise<Array<string | undefined>> {
    const keys = [first, ...entries.map(([, value]) => prefix + value)]
    return (this.#state.db as unknown as AnyLevel).getMany<string, string>(keys, TEXT)
  }
}

/** The characters of all keys and values; infinite if a value is unknown. */
function lengthOf (entries: readonly Entry[]): number {
  let length = 0
  for (const { textLength } of entries) {
    if (textLength < 0) return Infinity
    length += textLength
  }
  return length
}

function pairOf ({ key, value }: Entry): TextEntry {
  return [key, value as string]
}
