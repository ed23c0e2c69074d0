import type { ReplicatorError } from '../base/errors.ts'
import type { Persist } from '../core/model/effects.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { DataChunk } from './copy.ts'
import type { Store } from './store.ts'

/** What a table check has read. */
export interface TableCheck {
  readonly tables: number
  readonly bytes: number
}

/** Awaited after each read of a check, with its length. The check ends if it throws. */
export type Throttle = (bytes: number) => Promise<void> | void

/** The state records that a node must never lose. */
export type KeptRecords = Pick<Persist, 'vow' | 'view' | 'accepted'>

/**
 * Finds damage in a store's own files, which the store would serve or make worse. Methods reject with LEVEL_CORRUPTION
 * if they find some, and do nothing for a store whose files are unknown. See `spec/leveldb.md`.
 */
export interface StoreGuard {
  /**
   * Rejects if a store other than LevelDB does not know the node that owns the directory. That log must not be deleted
   * as a leftover: the path may be wrong, or the store may have lost everything.
   */
  assertOwn (store: Store): Promise<void>
  /** Checks the files at a start. Call it before the store opens, if possible, and again afterwards. */
  inspect (isOpen: boolean): Promise<void>
  /** Throws LEVEL_LOG_CORRUPT if the store has lost a record that this node had made durable. */
  assertKept (identity: { id: string, start: number } | null, records: KeptRecords): void
  /**
   * Whether the directory has data that no cluster is known to have, as before a first start. Nothing may set them
   * aside, or advise to delete them.
   */
  readonly isOnlyCopy: boolean
  /** Whether the last node in this directory may have had other members. Works while another process has the store. */
  mayHavePeers (): Promise<boolean>
  /** Called once this incarnation's identity is durable. `data` is empty unless the node has data and no view. */
  onStarted (identity: { id: string, start: number }, records: KeptRecords & { readonly data: string }): void
  /** Called once the non-null `records` are durable. */
  onDurable (records: KeptRecords): void
  /**
   * Checks the tables that overlap `ranges`, or with null all tables and the MANIFEST. Returns null for an unknown
   * store.
   */
  checkTables (store: Store, ranges: readonly KeyRange[] | null, pace: Throttle): Promise<TableCheck | null>
  /** Reads a chunk of a snapshot transfer to `peer`, from tables that were checked during this transfer. */
  readChunk (store: Store, peer: string, after: Uint8Array, bytesMax: number): Promise<DataChunk>
  /** The damage that an earlier run has marked, read synchronously. For reads that cannot wait for `inspect()`. */
  readonly markedError: ReplicatorError | null
  /** Makes every later start fail too, even if a compaction hides the damage. */
  markDamaged (error: Error): void
  /** Resolves when the files of the guard are written. */
  settled (): Promise<void>
  /** Deletes the watermark, before the node's records are purged. */
  forget (): Promise<void>
}
