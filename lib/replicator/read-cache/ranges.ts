import { countWhile } from '../../base/binary-search.ts'
import type { TextEntry } from '../../base/bounded-reads.ts'
import { toText } from '../../base/text.ts'
import type { RangeQuery } from '../../database/store-cache.ts'
import type { Changes, ItemTable } from './item.ts'
import { heapBytesOf, isLossless, Item, LOADING } from './item.ts'
import { copyId, hashOfId, idOf } from './keys.ts'
import type { CachePool } from './pool.ts'

/** Bounds the cost of an insertion into the sorted list. */
const RANGES_MAX = 2 ** 15
/** A range that takes more heap is not cached. */
const RANGE_BYTES_MAX = 128 * 1024
/** The fixed heap of a range, and of an entry. A join may keep a dropped item for each entry. */
const RANGE_OVERHEAD_BYTES = 320
const ENTRY_OVERHEAD_BYTES = 240
/** A range is dropped at this many writes in a row, since each costs time and no read gains from it. */
const UNREAD_WRITES_MAX = 64

/** The result of one query. Its bounds are ids. */
export class CachedRange extends Item {
  readonly query: RangeQuery
  /** Fewer than the query's limit only if the range has no more. A write replaces the array, which callers share. */
  entries: readonly TextEntry[] = []
  unreadWrites = 0

  constructor (table: ItemTable, since: number, { gte, lt, reverse, limit }: RangeQuery) {
    super(table, since)
    this.query = { gte: copyId(gte), lt: copyId(lt), reverse, limit }
  }
}

/** The cached ranges of one store. They never overlap, so a write changes at most one. All bounds are ids. */
export class RangeTable implements ItemTable {
  bytes = 0
  readonly #pool: CachePool
  /** In the order of their keys. */
  #sorted: CachedRange[] = []

  constructor (pool: CachePool) {
    this.#pool = pool
  }

  /** Returns the query's item, in any state. */
  find ({ gte, lt, reverse, limit }: RangeQuery): CachedRange | undefined {
    const item = this.#sorted[this.#indexOf(gte)]
    if (item === undefined) return undefined
    const { query } = item
    const isSame = query.gte === gte && query.lt === lt && query.reverse === reverse && query.limit === limit
    return isSame ? item : undefined
  }

  /** Adds an item for a read that is about to begin. Only a repeated query may displace others; else this is null. */
  reserve (query: RangeQuery, version: number): CachedRange | null {
    const start = this.#indexOf(query.gte)
    const end = countWhile(this.#sorted, other => other.query.gte < query.lt)
    const hash = hashOfId(query.gte + query.lt)
    const displaces = end > start || this.#pool.isFull || this.#sorted.length === RANGES_MAX
    if (displaces && !this.#pool.isRepeatedMiss(hash)) return null
    const item = new CachedRange(this, version, query)
    for (const other of this.#sorted.splice(start, end - start, item)) this.#pool.remove(other)
    this.#pool.add(item, sizeOf(item))
    if (this.#sorted.length > RANGES_MAX) this.drop(this.#sorted[hash % RANGES_MAX] as CachedRange)
    return item
  }

  /** Keeps the result of an item's first read, unless a write has dropped the item meanwhile. */
  fill (item: CachedRange, entries: readonly TextEntry[]): void {
    if (item.isDropped) return
    item.awaits = null
    this.#set(item, entries.every(isLosslessEntry) ? entries : null)
  }

  onWrite (changes: Changes, key: Uint8Array, value: Uint8Array | null): void {
    if (this.#sorted.length === 0) return
    const id = idOf(key)
    const item = this.#sorted[this.#indexOf(id)]
    if (item === undefined || id < item.query.gte) return
    const mayEdit = item.awaits !== LOADING && ++item.unreadWrites < UNREAD_WRITES_MAX && item.claim(changes)
    if (!mayEdit) this.drop(item)
    else this.#set(item, value === null ? withoutKey(item, id) : withEntry(item, id, key, value))
  }

  drop (item: CachedRange): void {
    if (item.isDropped) return
    this.#sorted.splice(this.#indexOf(item.query.gte), 1)
    this.#pool.remove(item)
    // A write in flight may still list the item.
    item.entries = []
  }

  clear (): void {
    for (const item of this.#sorted) this.#pool.remove(item)
    this.#sorted = []
  }

  /** The index of the first range that ends after this key. */
  #indexOf (id: string): number {
    return countWhile(this.#sorted, item => item.query.lt <= id)
  }

  /** Null means that the entries are unknown. */
  #set (item: CachedRange, entries: readonly TextEntry[] | null): void {
    if (entries === null) return this.drop(item)
    item.entries = entries
    const bytes = sizeOf(item)
    if (bytes > RANGE_BYTES_MAX) this.drop(item)
    else this.#pool.resize(item, bytes)
  }
}

/** The entries after a deletion; null if an unknown entry may move up into them. */
function withoutKey ({ entries, query }: CachedRange, id: string): readonly TextEntry[] | null {
  const at = entries.findIndex(([key]) => idOf(key) === id)
  if (at < 0) return entries
  return entries.length < query.limit ? entries.toSpliced(at, 1) : null
}

/** The entries after a put; null if they cannot be kept. */
function withEntry (
  { entries, query }: CachedRange, id: string, key: Uint8Array, value: Uint8Array
): readonly TextEntry[] | null {
  const at = countWhile(entries, ([other]) => query.reverse ? idOf(other) > id : idOf(other) < id)
  if (at === query.limit) return entries
  if (value.length > RANGE_BYTES_MAX) return null
  const entry: TextEntry = [toText(key), toText(value)]
  if (!isLosslessEntry(entry)) return null
  const replaced = entries[at]?.[0] === entry[0] ? 1 : 0
  return entries.toSpliced(at, replaced, entry).slice(0, query.limit)
}

function isLosslessEntry ([key, value]: TextEntry): boolean {
  return isLossless(key) && isLossless(value)
}

function sizeOf ({ query, entries }: CachedRange): number {
  let bytes = RANGE_OVERHEAD_BYTES + query.gte.length + query.lt.length
  for (const [key, value] of entries) bytes += ENTRY_OVERHEAD_BYTES + heapBytesOf(key) + heapBytesOf(value)
  return bytes
}
