import { codes, ReplicatorError } from '../base/errors.ts'
import { systemAdvice } from './system-advice.ts'

/** Wraps a failure of the store or the file system. `stops`: whether it stops the node. */
export function storeError (what: string, cause: unknown, stops = true): ReplicatorError {
  const damage = corruptionIn(cause)
  if (damage !== null) return damage instanceof ReplicatorError ? damage : corruptionError(damage)
  if (!stops) return nonFatalError(what, cause)
  const reason = reasonOf(cause)
  const advice = systemAdvice(reason)
  return new ReplicatorError(
    codes.storeFailed,
    `${what}: ${reason}. ${advice}${advice === '' ? '' : ' '}` +
      'This node has stopped, and keeps its data. When the cause is gone, ' +
      'close the database and open it again, or restart the process',
    { cause }
  )
}

export const replaceAdvice =
  "Delete the database of this node, and start it with its own name or id as the option 'replaces'"

/** The advice for a node whose log or state is damaged. */
export const damageRemedy = `${replaceAdvice}: then it gets a copy from the others`

/** The advice for a node whose store is damaged. */
export const corruptionRemedy = `${damageRemedy}. If there are none, restore a backup`

/** Takes the place of `corruptionRemedy` for data that no cluster is known to have. */
export const keepAdvice = 'Keep this directory: it may be the only copy of its data'

/** A record of the log turned out to be damaged while the node was running. */
export function damageError (cause: Error): ReplicatorError {
  return new ReplicatorError(
    codes.logCorrupt,
    `The log is damaged: ${cause.message}. This node has stopped. ${damageRemedy}`,
    { cause }
  )
}

/** The store's own files are damaged. `cause` says how. */
export function corruptionError (cause: Error, isOnlyCopy = false): ReplicatorError {
  return new ReplicatorError(
    codes.corruption,
    `The store is damaged: ${reasonOf(cause)}. This node has stopped. ${isOnlyCopy ? keepAdvice : corruptionRemedy}`,
    { cause }
  )
}

/** Finds the corruption error in a chain of causes, or returns null. */
export function corruptionIn (error: unknown): Error | null {
  if (!(error instanceof Error)) return null
  // classic-level's getSync() throws LevelDB's message without a code.
  const isCorruption = (error as { code?: unknown }).code === codes.corruption || /^Corruption: /.test(error.message)
  return isCorruption ? error : corruptionIn(error.cause)
}

/** Wraps a storage failure that loses no data. */
export function nonFatalError (what: string, cause: unknown): ReplicatorError {
  return new ReplicatorError(codes.storeFailed, `${what}: ${reasonOf(cause)}. Nothing is lost`, { cause })
}

function reasonOf (cause: unknown): string {
  // A sublevel's "not open" error hides why its parent failed to open.
  if (
    cause instanceof Error &&
    cause.cause instanceof Error &&
    (cause as { code?: string }).code === 'LEVEL_DATABASE_NOT_OPEN'
  ) { return reasonOf(cause.cause) }
  return (cause instanceof Error ? cause.message : String(cause)).replace(/\.$/, '')
}

/**
 * The advice for members restored from volume snapshots of different times. No node can detect that its own is older.
 */
export const snapshotRemedy = 'If the members were restored from snapshots, delete nothing: stop all nodes, and ' +
  'recover from the latest snapshot alone (docs/backup.md#restore-from-snapshots-of-volumes)'
