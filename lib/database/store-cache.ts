/** The interface of the read cache. Only servers have one: see `lib/replicator/read-cache`. */
import type { AbstractIterator } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { TextEntry } from '../base/bounded-reads.ts'

/** The first `limit` entries of a half-open range of the root database. */
export interface RangeQuery {
  readonly gte: string
  readonly lt: string
  readonly reverse: boolean
  readonly limit: number
}

/** A range of index entries. The key of an entry's row is `prefix` plus its value. `first` is one more key to read. */
export interface RowQuery extends RangeQuery {
  readonly first: string
  readonly prefix: string
}

export interface CachedRows {
  readonly entries: readonly TextEntry[]
  /** The value of `first`, and each entry's row. All show one state, which is no older than the entries. */
  readonly values: Array<string | undefined>
  /** Results share this object only if they are equal. So a caller can note there that it has checked them. */
  readonly memo: { isChecked: boolean }
}

/** Reads all entries of an iterator, and closes it. It may throw instead, if they are too large. */
export type ReadAll = (iterator: AbstractIterator<AnyLevel, string, string>) => Promise<TextEntry[]>

/** One atomic write to the store. */
export interface CacheWrite {
  /** Announces a put, or a deletion if `value` is null. Call it before the store gets the write. */
  add (key: Uint8Array, value: Uint8Array | null): void
  /** Call it once, when the store has finished or will never get the write. */
  end (isWritten: boolean): void
}

export interface StoreCache {
  /** Empties the cache, and switches it on or off. */
  reset (isOn: boolean): void
  beginWrite (): CacheWrite
  onSnapshot (snapshot: object): void
  /**
   * Reads a range as an iterator of the database would. Resolves with undefined if the caller must use an iterator
   * instead. Callers share the entries, and must not change them.
   */
  readRange (query: RangeQuery, readAll?: ReadAll): Promise<readonly TextEntry[] | undefined>
  /** Like `readRange()`, followed by a `getMany()` of the entries' rows. */
  readRows (query: RowQuery): Promise<CachedRows | undefined>
}

/** The cache of each intercepted root database that has one. */
export const storeCaches = new WeakMap<object, StoreCache>()
