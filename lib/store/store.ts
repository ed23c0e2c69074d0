import type { KeyRange } from '../core/model/read-set.ts'
import type { Operation } from '../wire/operations.ts'
import type { ByteRange } from './keys.ts'

/**
 * The raw storage below a wrapped database, in bytes: the only way in which the replicator itself reads and
 * writes. Keys are as the user's database sees them (relative to it, if it is a sublevel); they may lie in the
 * reserved space.
 */
export interface Store {
  /**
   * Writes atomically. With `sync`, resolves once durable, as far as the store supports that. Passes large batches to
   * the storage in pieces, if possible.
   */
  batch (operations: Iterable<Operation>, options: { sync: boolean }): Promise<void>
  /** Whether `flush()` is supported. If not, each batch that must be durable needs `sync`. */
  readonly flushes: boolean
  /** The bytes to apply between two flushes, known once the store is open. Default: the limit `unsyncedBytes`. */
  readonly flushBytes?: (() => number) | undefined
  /** Whether the store keeps files other than LevelDB's, which no scrub can check. */
  readonly hasForeignFiles?: boolean
  /** Makes earlier writes durable, without blocking new ones. Returns false instead if the store is closing. */
  flush (): Promise<boolean>
  get (key: Uint8Array): Promise<Uint8Array | undefined>
  getMany (keys: readonly Uint8Array[]): Promise<Array<Uint8Array | undefined>>
  /** Whether each `entries()` and `keys()` reads from one snapshot, taken in the turn in which iterating begins. */
  readonly snapshots: boolean
  /** Whether reads can bypass the replicator, through a parent database or another thread. */
  readonly isShared?: boolean
  /** What precedes each key in the storage, if this is a sublevel. */
  readonly prefix?: Uint8Array
  /** Repairs keys for which `get()` and iterators disagree, throttled by `pace`. */
  checkReads? (pace: (bytes: number) => Promise<void> | void): Promise<void>
  /** About how many bytes the user's entries after a key take; 0 if the store cannot tell. */
  sizeAfter (key: Uint8Array): Promise<number>
  /** In key order, in chunks of at most `size` entries, from one snapshot where the store has them. */
  entries (range: ByteRange, size?: number): AsyncIterable<Array<[key: Uint8Array, value: Uint8Array]>>
  /**
   * Yields at most `limit` keys. `within` is an enclosing range that is read like a queue, and whose keys may be
   * cached; concurrent changes then may or may not be seen.
   */
  keys (range: ByteRange, options?: { limit?: number, within?: KeyRange }): AsyncIterable<Uint8Array[]>
}
