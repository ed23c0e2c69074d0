import { randomBytes } from 'node:crypto'
import fs from 'node:fs/promises'
import path from 'node:path'
import { isFullDisk } from '../base/shortage.ts'
import { diskSpaceOf } from './disk-space.ts'
import type { DiskRoom } from './files.ts'
import { parseName } from './segment.ts'
import { nodeFiles } from './system-files.ts'

/** A disk with less free space counts as full. */
const ROOM_BYTES = 1024 * 1024
const PROBE_NAME = 'quorum-level.probe'

/** The space of a node's directory and of LevelDB's, which contains it. They may be on different file systems. */
export class SystemDiskRoom implements DiskRoom {
  readonly #directory: string
  readonly #directories: readonly string[]

  constructor (directory: string) {
    this.#directory = directory
    this.#directories = [directory, path.dirname(directory)]
  }

  async free (): Promise<number> {
    return Math.min(...await Promise.all(this.#directories.map(freeBytesIn)))
  }

  async isFull (): Promise<boolean> { return await this.free() < ROOM_BYTES }

  async takesWrites (): Promise<boolean> {
    if (await this.isFull()) return false
    try {
      for (const directory of this.#directories) await probe(directory)
      return true
    } catch (error) {
      // Other errors do not mean a full disk. The next start reports them if they matter.
      return !isFullDisk(error)
    }
  }

  async deleteSpares (): Promise<void> {
    const files = await nodeFiles(this.#directory)
    for (const name of await files.list()) if (parseName(name)?.kind === 'spare') await files.remove(name)
  }
}

/** Returns Infinity if the free space is unknown, or the directory does not exist yet. */
async function freeBytesIn (directory: string): Promise<number> {
  return (await diskSpaceOf(directory).catch(() => null))?.free ?? Infinity
}

/**
 * Makes a trial write of random bytes, since zeros might be compressed. Unlinks the file first, so a crash leaves
 * nothing.
 */
async function probe (directory: string): Promise<void> {
  const file = path.join(directory, PROBE_NAME)
  await fs.mkdir(directory, { recursive: true })
  const handle = await fs.open(file, 'w')
  try {
    await fs.unlink(file)
    await handle.writeFile(randomBytes(ROOM_BYTES))
  } finally {
    await handle.close()
  }
}
