import type { Key } from '../folders/seal.ts'

export interface ArchiveOptions {
  /** Encrypts the files: 32 bytes, or 64 hex digits. Only with it can they be restored. */
  key?: Key | undefined
  /** How long a write may wait until it is put into the folder, together with others. Default: 10 s. */
  delayMs?: number | undefined
  /** How often the archive copies all data into the folder, if anything has changed. Default: once a day. */
  stateEveryMs?: number | undefined
  /**
   * Moments that are older are deleted, a day after a new copy of all data has made that possible. Default: none. See
   * `prune()`.
   */
  keepMs?: number | undefined
  /**
   * Called with each error, but not again while the same one repeats. The archive retries by itself, except after
   * LEVEL_ARCHIVE_BEHIND. LEVEL_ARCHIVE_FORKED means that another cluster writes to the folder; this archive goes on.
   * Default: a warning of the process.
   */
  onError?: ((error: Error) => void) | undefined
}

export interface ArchiveStats {
  folder: string
  /** Everything up to this position of the log is in the folder. */
  position: number
  /** For how long, at most, the oldest write that this node has not seen in the folder has been waiting. */
  behindMs: number
  behindEntries: number
  /**
   * How far back the log reaches, as far as this archive has followed it: for about so long the folder may be away
   * without a gap.
   */
  coveredMs: number
  /** This node writes the archive. One of several does. */
  running: boolean
  /** The error that stops the archive; null if none does. */
  error: string | null
  /** Says so while another cluster writes to the same folder, and for a day after; else null. */
  conflict: string | null
}
