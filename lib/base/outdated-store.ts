import { codes, ReplicatorError } from './errors.ts'

/** Throws for a store that was written for abstract-level 1 or 2. Takes a database, or the prototype of its class. */
export function assertNotOutdated (db: object): void {
  const { snapshot, getProperty, _open: open } = db as { snapshot?: unknown, getProperty?: unknown, _open?: () => void }
  // classic-level 1, forced onto abstract-level 3, gets no callback here, and its native code crashes.
  const wantsCallback = getProperty !== undefined && open?.length === 2
  if (snapshot !== undefined && !wantsCallback) return
  throw new ReplicatorError(
    codes.notSupported,
    'This store is made for abstract-level 1 or 2. Upgrade it: npm install level@10, or classic-level@3. ' +
      'Its data opens as it is. Do not override its version of abstract-level'
  )
}
