import type { SubmittedWrite } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import type { Store } from './store.ts'
import type { StoreGuard } from './store-guard.ts'

/** The directory operations that the log needs. A failed call may have taken effect, even partly. */
export interface Files {
  /** Returns no names if the directory does not exist. */
  list (): Promise<string[]>
  size (name: string): Promise<number>
  /** Returns fewer bytes at the end of the file. */
  read (name: string, position: number, length: number): Promise<Uint8Array>
  /**
   * Creates a zero-filled file, and the directory if needed. Resolves when the file and all earlier directory changes
   * are durable.
   */
  create (name: string, bytes: number): Promise<void>
  /** Resolves when this and all earlier directory changes are durable. */
  rename (from: string, to: string): Promise<void>
  /** The removal need not be durable. A missing file is ignored. */
  remove (name: string): Promise<void>
  open (name: string): Promise<WritableFile>
  /** Removes the directory if it is empty. */
  removeDirectory (): Promise<void>
}

/** Allows one write at a time. */
export interface WritableFile {
  /** Writes the chunks consecutively, and resolves when they are durable. The rest of the file need not be. */
  write (chunks: readonly Uint8Array[], position: number): Promise<void>
  /** Makes all earlier writes to this file durable, including those of a killed process. */
  sync (): Promise<void>
  close (): Promise<void>
}

/** Checks a node's free disk space. Only `deleteSpares()` can reject. */
export interface DiskRoom {
  /** In bytes; Infinity if that is not known. */
  free (): Promise<number>
  /** Whether the disk is nearly full. Ignores quotas. */
  isFull (): Promise<boolean>
  /** Whether the disk has space, and a trial write succeeds. */
  takesWrites (): Promise<boolean>
  /** Deletes the spare files of the log. No node may be running. */
  deleteSpares (): Promise<void>
}

/** The records that a restore leaves for the first start: TTLs, idempotency keys, and exchange records. */
export interface RestoredRecords {
  /** Checks whether restored records exist. Called at each start. */
  look (): boolean
  /** Submits the records and the `mark` that ends seeding. Call it after seeding the data. */
  seed (
    store: Store, view: View, submit: (write: SubmittedWrite) => Promise<unknown>, mark: SubmittedWrite
  ): Promise<void>
  /** Discards the records once the node is ready, when seeding is over. */
  observe (core: { readonly ready: boolean, readonly knownView: View | null, readonly self: string }): void
}

/** The lock that a node in a browser page holds on its store. */
export interface WriteFence {
  /** Runs `write`, whose changes commit only while the lock is held. */
  write (write: () => Promise<void>): Promise<void>
  isHeld (): boolean
}

/** The node's own directory beside its store, which may hold the log files. */
export interface Directory {
  /** Absent where the store has no files that could be checked. Use it only while the directory is taken. */
  readonly guard?: StoreGuard
  readonly room?: DiskRoom
  readonly restored?: RestoredRecords
  /** Detects an unfinished run of the command `restore`. */
  readonly restoreMarker?: { readonly exists: boolean, review (store: Store): Promise<boolean> }
  /** Present only in browsers. */
  fence? (): WriteFence
  /** Claims the directory before the store opens. Idempotent. Rejects if another node holds it. */
  take (): Promise<void>
  /** Call once the store is open. Returns null if the directory serves only as a lock. */
  files (): Promise<Files | null>
  /** Flushes the drive's cache after the store's own sync. Returns null where that is unnecessary. */
  settle (): Promise<void> | null
  /** Releases the directory after the node has stopped. Never rejects. */
  release (): Promise<void>
}
