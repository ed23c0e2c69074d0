/** Refuses RocksDB's option `column`. If it were dropped, the call would act on the default column family. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { OldStore } from './old-store.ts'

type Method = (...args: unknown[]) => unknown

/** The index of each method's options among its arguments. */
const ASYNC_METHODS = { get: 1, getMany: 1, has: 1, hasMany: 1, clear: 0 }
const ITERATOR_METHODS = ['iterator', 'keys', 'values']

export function assertNoColumn (store: OldStore, options: unknown): void {
  const column = (options as { column?: unknown } | null | undefined)?.column
  if (column == null || !('columns' in store)) return
  if (column === (store.columns as { default?: unknown } | undefined)?.default) return
  throw new ReplicatorError(
    codes.notSupported,
    "The option 'column' is not supported, because compatLevel() reaches only the default column: use a sublevel",
    { outcome: 'aborted' }
  )
}

/**
 * Checks the options of the reads and of `clear()`, on `db` and all its sublevels. It wraps the public methods, because
 * a replicator replaces the private ones, and a deferred iterator has no caller to throw to. Other writes are checked
 * where their operations arrive, so that those of hooks are included.
 */
export function checkCalls (db: object, check: (options: unknown) => void): object {
  const inherited = Object.getPrototypeOf(db) as Record<string, Method>
  const call = (name: string, args: unknown[]): unknown => (inherited[name] as Method).apply(db, args)
  const define = (name: string, value: Method): void => {
    Object.defineProperty(db, name, { value, writable: true, configurable: true })
  }
  for (const [name, index] of Object.entries(ASYNC_METHODS)) {
    define(name, (...args) => {
      try {
        check(args[index])
      } catch (error) {
        return Promise.reject(error)
      }
      return call(name, args)
    })
  }
  for (const name of ITERATOR_METHODS) {
    define(name, (...args) => {
      check(args[0])
      return call(name, args)
    })
  }
  define('_sublevel', (...args) => checkCalls(call('_sublevel', args) as object, check))
  return db
}
