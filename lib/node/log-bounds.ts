/** Limits on the log that a node retains during an image transfer or an archive's snapshot. */
import type { Settings } from '../config/options.ts'
import type { Core } from '../core/core.ts'

/** While the log is kept, the free space of the disk is checked this often. */
export const ROOM_CHECK_MS = 100

/** Whether retaining the log costs more than a new snapshot of `copyBytes`. */
export function isLogTooLong ({ logBytes }: Core, { logBytesMax }: Settings, copyBytes: number): boolean {
  return logBytes > logBytesMax + Math.max(logBytesMax, copyBytes)
}
