import fs from 'node:fs/promises'
import { unless } from '../files/disk.ts'

/** In bytes. `free` is what a process without privileges can use. */
export interface DiskSpace {
  readonly free: number
  readonly size: number
}

/** Returns null if the file system reports no size, like some network file systems. */
export async function diskSpaceOf (path: string): Promise<DiskSpace | null> {
  const disk = await unless(['ENOSYS', 'ENOTSUP'], fs.statfs(path))
  if (disk === undefined || disk.blocks === 0) return null
  // Blocks are counted in `frsize`, which only newer versions of Node.js report. On most file systems it is `bsize`.
  const unit = (disk as { frsize?: number }).frsize || disk.bsize
  return { free: disk.bavail * unit, size: disk.blocks * unit }
}
