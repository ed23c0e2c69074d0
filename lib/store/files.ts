import type { SubmittedWrite } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import type { Store } from './store.ts'
import type { StoreGuard } from './store-guard.ts'

/** A directory, as far as a log needs one. What does not resolve may have happened, or in part. */
export interface Files {
  /** The names of what is in it; none if the directory does not exist. */
  list (): Promise<string[]>
  size (name: string): Promise<number>
  /** Fewer bytes at the end of the file. */
  read (name: string, position: number, length: number): Promise<Uint8Array>
  /**
   * A file of so many zero bytes. It is on stable storage when this resolves, and so is every change of names before
   * it. Makes the directory if needed.
   */
  create (name: string, bytes: number): Promise<void>
  /** On stable storage when it resolves, and so is every change of names before it. */
  rename (from: string, to: string): Promise<void>
  /** Need not be on stable storage. No error if there is no such file. */
  remove (name: string): Promise<void>
  /** For writing. */
  open (name: string): Promise<WritableFile>
  /** If it is empty. */
  removeDirectory (): Promise<void>
}

/** One write is under way at a time. */
export interface WritableFile {
  /**
   * One chunk behind the other. On stable storage when it resolves; the bytes of other places of the file need not be.
   */
  write (chunks: readonly Uint8Array[], position: number): Promise<void>
  /** Takes all that was ever written to this file to stable storage, also by a process that was killed meanwhile. */
  sync (): Promise<void>
  close (): Promise<void>
}

/** The room on the disk of a node. Only `deleteSpares()` rejects. */
export interface DiskRoom {
  /** In bytes; Infinity if that is not known. */
  free (): Promise<number>
  /** Whether next to nothing is free. This does not see a quota. */
  isFull (): Promise<boolean>
  /** Whether it is not full, and a trial write succeeds. */
  takesWrites (): Promise<boolean>
  /** Deletes the spare files of the log. No node may be running. */
  deleteSpares (): Promise<void>
}

/** What a restore has left beside the data for the first start: TTLs, idempotency keys, and records of exchanges. */
export interface RestoredRecords {
  /** At each start of a node. Returns whether there are any. */
  look (): boolean
  /** Submits them after the data, and the `mark` that ends the seeding. */
  seed (
    store: Store, view: View, submit: (write: SubmittedWrite) => Promise<unknown>, mark: SubmittedWrite
  ): Promise<void>
  /** Discards them once the node is ready: nothing is seeded after that. */
  observe (core: { readonly ready: boolean, readonly knownView: View | null, readonly self: string }): void
}

/** The lock that a page's node has on its store at one moment. */
export interface WriteFence {
  /** What `write()` writes commits only while that lock is held. */
  write (write: () => Promise<void>): Promise<void>
  isHeld (): boolean
}

/** The directory of a node beside its store, where its log can be. */
export interface Directory {
  /** Absent where the store has no files that could be checked. Use it only while the directory is taken. */
  readonly guard?: StoreGuard
  readonly room?: DiskRoom
  readonly restored?: RestoredRecords
  /** Tells whether the command `restore` has begun here, and nobody has finished it. */
  readonly restoreMarker?: { review (store: Store): Promise<boolean> }
  /** Only in a page. */
  fence? (): WriteFence
  /** Before the store opens. Rejects if another node has it. Does nothing if this one has it already. */
  take (): Promise<void>
  /** Once the store is open. Null: it only keeps other nodes out. */
  files (): Promise<Files | null>
  /** What the store has synced is on stable storage when this resolves; null: it was before. */
  settle (): Promise<void> | null
  /** The node has ended. Never rejects. */
  release (): Promise<void>
}
