// A restored database has a log of its own, so its archive is a new history. An `origin` file ties it to the old one.
import type { History } from './catalog.ts'
import type { Folder } from '../folders/folder.ts'
import type { Point } from './names.ts'

/** The source of each restored database. Kept in memory, because a key would appear among the application's data. */
const origins = new WeakMap<object, { readonly folder: string, readonly replaced: readonly Point[] }>()

/**
 * Records that `db` was restored from `folder`. If archived there, it supersedes the histories ending at `replaced`.
 */
export function noteOrigin (db: object, folder: Folder, replaced: readonly Point[]): void {
  origins.set(db, { folder: folder.toString(), replaced })
}

/**
 * Returns the ends of the replaced histories for which the next snapshot needs `origin` files. `history` is that of
 * `db`.
 */
export function originsOf (db: object, folder: Folder, history: History): readonly Point[] {
  const origin = origins.get(db)
  return origin?.folder === folder.toString() ? origin.replaced.filter(({ line }) => !history.has(line)) : []
}

/**
 * Forgets the restore. Call it once the `origin` files and their snapshot are stored, so that later snapshots write no
 * more `origin` files, which could refer to a history that has been pruned.
 */
export function forgetOrigin (db: object, folder: Folder): void {
  if (origins.get(db)?.folder === folder.toString()) origins.delete(db)
}
