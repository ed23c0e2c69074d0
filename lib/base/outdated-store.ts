import { codes, ReplicatorError } from './errors.ts'

/** Whether a store was written for abstract-level 1 or 2. Takes a database, or the prototype of its class. */
export function isOutdated (db: object): boolean {
  const { snapshot, getProperty, _open: open } = db as { snapshot?: unknown, getProperty?: unknown, _open?: () => void }
  // classic-level 1, forced onto abstract-level 3, gets no callback here, and its native code crashes.
  return snapshot === undefined || (getProperty !== undefined && open?.length === 2)
}

/**
 * Whether `db` is classic-level, browser-level, or a sublevel of one. This package's guards against LevelDB's split
 * keys and other tabs' writes work only with the current versions of these stores.
 */
export function isLevelStore (db: object): boolean {
  const { prefix, db: parent } = db as { prefix?: unknown, db?: object }
  const { type, compactRange, approximateSize } = (typeof prefix === 'string' ? parent : db) as Record<string, unknown>
  return type === 'browser-level' || (compactRange !== undefined && approximateSize !== undefined)
}

export function levelUpgradeError (): ReplicatorError {
  return outdatedError('Upgrade it: npm install level@10, or classic-level@3. Its data opens as it is')
}

export function assertNotOutdated (db: object): void {
  if (!isOutdated(db)) return
  throw isLevelStore(db) ? levelUpgradeError() : outdatedError("Pass it through compatLevel() of 'quorum-level/compat'")
}

function outdatedError (remedy: string): ReplicatorError {
  return new ReplicatorError(
    codes.notSupported,
    `This store is made for abstract-level 1 or 2. ${remedy}. Do not override its version of abstract-level`
  )
}
