// A restored database has a log of its own, so its archive is a new history. An `origin` file ties it to the old one.
import type { History } from './catalog.ts'
import type { Folder } from '../folders/folder.ts'
import type { Point } from './names.ts'

/** Only in memory: a key in the database would show among the data of the application. */
const origins = new WeakMap<object, { readonly folder: string, readonly replaced: readonly Point[] }>()

/** `db` was restored from `folder`. If it is archived there, it takes the place of the histories with these ends. */
export function noteOrigin (db: object, folder: Folder, replaced: readonly Point[]): void {
  origins.set(db, { folder: folder.toString(), replaced })
}

/** The ends of the histories for which the next state of `db` needs an `origin` file. `history`: that of its log. */
export function originsOf (db: object, folder: Folder, history: History): readonly Point[] {
  const origin = origins.get(db)
  return origin?.folder === folder.toString() ? origin.replaced.filter(({ line }) => !history.has(line)) : []
}

/** The folder has these files and that state. Written again later, they would refer to what was pruned. */
export function forgetOrigin (db: object, folder: Folder): void {
  if (origins.get(db)?.folder === folder.toString()) origins.delete(db)
}
