/** An archive that runs on this node. An erasure lets it store its writes before the log is truncated. */
export interface RunningArchive {
  flush (): Promise<void>
  stats (): { readonly folder: string }
}

const byDatabase = new WeakMap<object, Set<RunningArchive>>()

/** Each archive adds itself, and deletes itself when it has ended. */
export function archivesOf (db: object): Set<RunningArchive> {
  const archives = byDatabase.get(db) ?? new Set()
  byDatabase.set(db, archives)
  return archives
}
