// The temporary directory for images during their transfer. See `spec/images.md`, "Files".
import fs from 'node:fs/promises'
import { join } from 'node:path'
import { removeIfEmpty, unless } from '../../files/disk.ts'
import { diskSpaceOf } from '../disk-space.ts'
import type { Destroyer } from './lock.ts'
import { isLocked } from './lock.ts'

/** Lies beside LevelDB's files, because the node's directory may be on another file system. */
const DIRECTORY = 'quorum-level-images'
const NUMBERED = /^(?:MANIFEST-(\d+)|(\d+)\.(?:log|ldb|sst|dbtmp))$/
/** An image's sender and receiver each keep this much disk space free, for writes and LevelDB's compactions. */
export const SPARE_BYTES = 128 * 1024 * 1024

/** Whether the database's disk can spare `bytes` for an image. True if unknown. */
export async function hasRoom (location: string, bytes: number): Promise<boolean> {
  return ((await diskSpaceOf(location))?.free ?? Infinity) >= bytes + SPARE_BYTES
}

/** Makes an empty directory for one image of the database in `location`. */
export async function makeImageDirectory (location: string): Promise<string> {
  const directory = join(location, DIRECTORY, crypto.randomUUID())
  await fs.mkdir(directory, { recursive: true })
  return directory
}

export async function removeImageDirectory (directory: string): Promise<void> {
  await fs.rm(directory, { recursive: true, force: true, maxRetries: 3 })
  await removeIfEmpty(join(directory, '..'))
}

/**
 * Deletes image tables left by a crash, to make room for opening, unless another process has the database open. This
 * process must not have it open: the probe would drop its lock.
 */
export async function removeLeftoverTables (location: string, Store: Destroyer): Promise<void> {
  const images = await unless(['ENOENT', 'ENOTDIR'], fs.readdir(join(location, DIRECTORY))) ?? []
  if (images.length === 0 || await isLocked(join(location, 'LOCK'), Store)) return
  // The directory itself stays, as the sign that `removeLeftoverImages()` has work.
  for (const name of images) await fs.rm(join(location, DIRECTORY, name), { recursive: true, force: true })
}

/** Deletes what a crash has left of images. The database must be open, and no transfer under way. */
export async function removeLeftoverImages (location: string): Promise<void> {
  if (await unless(['ENOENT'], fs.readdir(join(location, DIRECTORY))) === undefined) return
  await removeUnusedManifests(location)
  await fs.rm(join(location, DIRECTORY), { recursive: true, force: true })
}

/** After an unfinished installation, LevelDB deletes the image's tables when it opens, but not its MANIFEST. */
export async function removeUnusedManifests (location: string): Promise<void> {
  const current = (await fs.readFile(join(location, 'CURRENT'), 'latin1')).trimEnd()
  const manifests = (await fs.readdir(location)).filter(name => /^MANIFEST-\d+$/.test(name))
  if (!manifests.includes(current)) return
  for (const name of manifests) if (name !== current) await fs.rm(join(location, name), { force: true })
}

/** The highest number among LevelDB's files whose names end with `suffix`; 0 if there is none. */
export async function highestNumber (location: string, suffix = ''): Promise<number> {
  const matches = (await fs.readdir(location)).map(name => name.endsWith(suffix) ? NUMBERED.exec(name) : null)
  return matches.reduce((highest, match) => Math.max(highest, Number(match?.[1] ?? match?.[2] ?? 0)), 0)
}
