import { randomBytes } from 'node:crypto'
import fs from 'node:fs/promises'
import path from 'node:path'
import { isFullDisk } from '../base/shortage.ts'
import { diskSpaceOf } from './disk-space.ts'
import type { DiskRoom } from './files.ts'
import { parseName } from './segment.ts'
import { nodeFiles } from './system-files.ts'

/** A disk counts as full while it has no room for this much. */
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
      // Any other error says nothing about room. If it matters, the next start reports it.
      return !isFullDisk(error)
    }
  }

  async deleteSpares (): Promise<void> {
    const files = await nodeFiles(this.#directory)
    for (const name of await files.list()) if (parseName(name)?.kind === 'spare') await files.remove(name)
  }
}

/** Infinity if the file system does not tell, or the directory could not be made yet. */
async function freeBytesIn (directory: string): Promise<number> {
  return (await diskSpaceOf(directory).catch(() => null))?.free ?? Infinity
}

/** The file loses its name before it grows, so that a crash leaves nothing. Zeros might be compressed. */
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
