/** An archive that runs on this node. An erasure lets it store its writes before the log is truncated. */
export interface RunningArchive {
  flush (): Promise<void>
  stats (): { readonly folder: string }
}

const byDatabase = new WeakMap<object, Set<RunningArchive>>()

/** Returns the database's running archives, which add and remove themselves. */
export function archivesOf (db: object): Set<RunningArchive> {
  const archives = byDatabase.get(db) ?? new Set()
  byDatabase.set(db, archives)
  return archives
}
