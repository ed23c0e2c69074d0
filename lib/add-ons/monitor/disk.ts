/** How full the file system of a database is. */
import { diskSpaceOf } from '../../store/disk-space.ts'

/** How long a disk may take to tell its size: less than other monitors wait for an answer. */
const DISK_MS = 500

/** Bytes; 0 if that is not known. */
export interface Disk {
  diskFree: number
  diskSize: number
}

const unknownDisk: Disk = { diskFree: 0, diskSize: 0 }
/** Of each database whose disk is being asked. */
const pendingQueries = new WeakMap<object, Promise<Disk>>()

/** The directory of a database, or of the root of a sublevel. Null if the store has none. */
export function locationOf (db: { location?: unknown, db?: { location?: unknown } }): string | null {
  const path = db.location ?? db.db?.location
  return typeof path === 'string' ? path : null
}

/** A disk that stalls does not tell its size, and just then people want to see the rest. */
export async function diskOf (db: object): Promise<Disk> {
  const path = locationOf(db)
  if (path === null) return unknownDisk
  // Each question may keep a thread that the database needs: one at a time is enough.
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
