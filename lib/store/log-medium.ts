import type { Group, EntryId } from '../core/model/entry.ts'
import type { Operation } from '../wire/operations.ts'

/** One write to the log. Its fields take effect in order, or atomically. */
export interface LogWrite {
  /** Replaces the log by an empty one after this entry, for a snapshot transfer. */
  readonly begin: EntryId | null
  /** Removes all entries after this one. */
  readonly cut: EntryId | null
  readonly groups: readonly Group[]
  /** Changes to the store's metadata records. */
  readonly operations: readonly Operation[]
  /** Entries up to this one may be deleted. */
  readonly truncate: EntryId | null
  /** Whether the write must be durable. */
  readonly sync: boolean
}

/** The log's storage: files, or records in the store. Allows one write at a time, and concurrent reads. */
export interface LogMedium {
  /** Whether a write is done as a whole or not at all. */
  readonly atomic: boolean
  write (write: LogWrite): Promise<void>
  /** Whether truncated records remain to be deleted. */
  readonly needsCleanup: boolean
  /** Deletes some truncated records. Called between writes. */
  cleanUp (): Promise<void>
  /**
   * Reads groups from `from` on, until they reach `bytesMax` or `DECODED_ENTRIES_MAX` (at least one). They are
   * consecutive, even during a truncation. Throws a WireError on damage.
   */
  read (from: number, bytesMax: number): Promise<Group[]>
}
