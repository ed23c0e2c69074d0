import { diskSpaceOf } from '../../store/disk-space.ts'

/** The timeout for reading disk usage. Shorter than other monitors' request timeout. */
const DISK_MS = 500

/** Disk usage in bytes; 0 if unknown. */
export interface Disk {
  diskFree: number
  diskSize: number
}

const unknownDisk: Disk = { diskFree: 0, diskSize: 0 }
const pendingQueries = new WeakMap<object, Promise<Disk>>()

/** The database's directory; for a sublevel, that of its root database. Null if the store has none. */
export function locationOf (db: { location?: unknown, db?: { location?: unknown } }): string | null {
  const path = db.location ?? db.db?.location
  return typeof path === 'string' ? path : null
}

/** Times out on a stalled disk, because operators then most need the rest of the report. */
export async function diskOf (db: object): Promise<Disk> {
  const path = locationOf(db)
  if (path === null) return unknownDisk
  // Run one query at a time, because each may block a thread that the database needs.
  const answer = pendingQueries.get(db) ?? queryDisk(path).finally(() => { pendingQueries.delete(db) })
  pendingQueries.set(db, answer)
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<Disk>(resolve => { timer = setTimeout(resolve, DISK_MS, unknownDisk) })
  return await Promise.race([answer, late]).finally(() => { clearTimeout(timer) })
}

async function queryDisk (path: string): Promise<Disk> {
  const disk = await diskSpaceOf(path).catch(() => null)
  return disk === null ? unknownDisk : { diskFree: disk.free, diskSize: disk.size }
}
