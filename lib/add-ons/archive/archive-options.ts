import type { Key } from '../folders/seal.ts'

export interface ArchiveOptions {
  /**
   * Encrypts the files with AES-256-GCM. The key is 32 bytes or 64 hex digits. A newline after the digits is allowed,
   * so you can pass the content of a key file. **Store the key separately**: a restore needs it. To change the key, use
   * a new folder.
   * @defaultValue none
   */
  key?: Key | undefined
  /**
   * How long the archive buffers writes before it stores them in a file.
   * @defaultValue 10 s
   */
  delayMs?: number | undefined
  /**
   * The interval between full snapshots. A snapshot is skipped if nothing has changed.
   * @defaultValue a day
   */
  stateEveryMs?: number | undefined
  /**
   * The retention period. The archive runs `prune()` after each snapshot. A file older than this period is deleted one
   * day after a newer snapshot has made it unnecessary.
   * @defaultValue all files are kept
   */
  keepMs?: number | undefined
  /**
   * Called with each error, but only once for an error that keeps repeating. The archive retries automatically, except
   * after LEVEL_ARCHIVE_BEHIND. It continues after LEVEL_ARCHIVE_GAP (some points in time cannot be restored) and
   * LEVEL_ARCHIVE_FORKED (another cluster writes to the folder). Default: a process warning.
   */
  onError?: ((error: Error) => void) | undefined
}

export interface ArchiveStats {
  folder: string
  /** Everything up to this position of the log is in the folder. */
  position: number
  /** An upper bound on the age of the oldest write that this node has not seen in the folder. */
  behindMs: number
  behindEntries: number
  /**
   * How far back the log reaches, as far as this archive has followed it. The folder can be unavailable for about this
   * long without a gap.
   */
  coveredMs: number
  /** Whether this node is the one that writes the archive. */
  running: boolean
  /** The error that stops the archive, or else that of the last pruning; null if there is none. */
  error: string | null
  /** A message while another cluster writes to the same folder, and for a day after; otherwise null. */
  conflict: string | null
}
