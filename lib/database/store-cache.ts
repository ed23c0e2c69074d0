/** The interface of the read cache. Only servers have one: see `lib/replicator/read-cache`. */
import type { AbstractIterator } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { BoundedEntries } from '../base/bounded-reads.ts'

/** The first `limit` entries of a half-open range of the root database. */
export interface RangeQuery {
  readonly gte: string
  readonly lt: string
  readonly reverse: boolean
  readonly limit: number
}

export interface EntryQuery extends RangeQuery {
  /** Without one, the caller accepts a result of any size. */
  readonly byteLimit?: ByteLimit | undefined
  readonly test?: EntryTest | undefined
}

/** A range whose entries point to rows: the key of a row is `prefix` plus the entry's value. */
export interface RowQuery extends EntryQuery {
  readonly prefix: string
  /** One more key to read with the rows. */
  readonly first: string
}

export interface SnapshotQuery extends EntryQuery {
  /** An open snapshot of the database, to read instead of its current state. */
  readonly snapshot?: object | undefined
}

export interface CountQuery extends Omit<RangeQuery, 'reverse'> {
  /** Keys with this prefix are not counted. */
  readonly except: string
}

export type TextIterator = AbstractIterator<AnyLevel, string, string>

export interface ByteLimit {
  /** The cache answers only with fewer characters of keys and values than this. */
  readonly bytesMax: number
  /** Reads the store's iterator instead, and closes it. At the limit, it may stop or throw. */
  read (iterator: TextIterator): Promise<BoundedEntries>
}

/** A test that is too costly to repeat at each read. The cache remembers which entries have passed it. */
export interface EntryTest {
  /** Identifies the test, and the query's `first`. The cache keeps this string, so callers reuse it. */
  readonly name: string
  /** The result may depend only on the arguments, and on the value of the query's `first`. */
  passes (key: string, value: string, row: string | undefined): boolean
}

export interface CachedEntries extends BoundedEntries {
  /** True only if every entry has passed the query's test. If false, the caller must test them. */
  readonly hasPassed: boolean
}

export interface CachedRows extends CachedEntries {
  /**
   * The value of `first`, and each entry's row. All show one state, which is no older than the entries. With a
   * `byteLimit`, this is undefined unless all are cached.
   */
  readonly values: Array<string | undefined> | undefined
}

/** One atomic write to the store. */
export interface CacheWrite {
  /** Announces a put, or a deletion if `value` is null. Call it before the store gets the write. */
  add (key: Uint8Array, value: Uint8Array | null): void
  /** Call it once, when the store has finished or will never get the write. */
  end (isWritten: boolean): void
}

/**
 * Reads ranges as an iterator of the database would: from memory, or else from the store. Each method resolves with
 * undefined if the caller must use an iterator instead. The caller owns the arrays of a result.
 */
export interface CachedRanges {
  read (query: SnapshotQuery): Promise<CachedEntries | undefined>
  /** Like `read()`, followed by a `getMany()` of the entries' rows. */
  readRows (query: RowQuery): Promise<CachedRows | undefined>
  /** Counts the keys of a range, up to its limit. A miss reads that many keys, in pieces. */
  count (query: CountQuery): Promise<number | undefined>
}

export interface StoreCache {
  readonly ranges: CachedRanges
  /** Empties the cache, and switches it on or off. */
  reset (isOn: boolean): void
  beginWrite (): CacheWrite
  onSnapshot (snapshot: object): void
}

/** The cache of each intercepted root database that has one. */
export const storeCaches = new WeakMap<object, StoreCache>()
