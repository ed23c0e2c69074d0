import fs from 'node:fs'
import path from 'node:path'
import { codes, ReplicatorError } from '../base/errors.ts'
import { makeDirectory, removeIfEmpty, retryIfBusy, syncHandle, unless } from '../files/disk.ts'
import { SystemDiskRoom } from './disk-room.ts'
import type { Directory, Files } from './files.ts'
import { DamageDetector } from './leveldb/damage-detector.ts'
import { RestoreMarker, RESTORING_SUFFIX } from './restore-marker.ts'
import { RESTORED_SUFFIX } from './restored-file.ts'
import { RestoredSeeds } from './restored-seeds.ts'
import { nonFatalError } from './store-error.ts'
import { nodeFiles } from './system-files.ts'

const NAME = /^[0-9a-f]{16}\.run$/
/** A crash within this time of a start may be a crash loop. */
const EARLY_MS = 10 * 60_000

/** The file that a node holds open in its directory while it runs. */
interface RunFile {
  readonly name: string
  readonly handle: fs.promises.FileHandle
}

/**
 * Makes sure that one node at a time runs on a database. LevelDB keeps out other processes, but neither threads that
 * share a database, nor callers that write its path differently. See `spec/storage.md`, "One node at a time".
 */
export class NodeDirectory implements Directory {
  readonly guard: DamageDetector
  readonly room: SystemDiskRoom
  readonly restored: RestoredSeeds
  readonly restoreMarker: RestoreMarker
  readonly #directory: string
  readonly #onError: (error: Error) => void
  #held: RunFile | null = null
  #crashedEarly = false

  /** `onError` receives non-fatal errors. */
  constructor (
    directory: string, onError: (error: Error) => void, onWarning: (message: string) => void, hasForeignFiles: boolean
  ) {
    this.#directory = path.resolve(directory)
    this.#onError = onError
    this.room = new SystemDiskRoom(this.#directory)
    this.restored = new RestoredSeeds(this.#directory + RESTORED_SUFFIX, onError, onWarning)
    this.restoreMarker = new RestoreMarker(this.#directory + RESTORING_SUFFIX)
    const crashedEarly = (): boolean => this.#crashedEarly
    this.guard = new DamageDetector(this.#directory, { crashedEarly, hasForeignFiles, onError, onWarning })
  }

  async take (): Promise<void> {
    if (this.#held !== null) return
    await makeDirectory(this.#directory)
    const name = `${crypto.getRandomValues(new Uint8Array(8)).toHex()}.run`
    const handle = await retryIfBusy(() => fs.promises.open(this.#at(name), 'wx'))
    this.#held = { name, handle }
    try {
      // The file's length publishes its descriptor. Each node publishes before it looks, so one of two racing nodes
      // sees the other.
      await handle.truncate(handle.fd)
      this.#crashedEarly = false
      for (const other of await this.#others()) {
        if (await isHeld(this.#at(other))) throw takenError(path.dirname(this.#directory))
        const left = await unless(['ENOENT'], fs.promises.stat(this.#at(other)))
        this.#crashedEarly ||= left !== undefined && Date.now() - (left.birthtimeMs || left.mtimeMs) < EARLY_MS
      }
    } catch (error) {
      await this.release()
      throw error
    }
  }

  async files (): Promise<Files> {
    await this.take()
    // This process now holds LevelDB's lock, so other run files are stale.
    for (const other of await this.#others()) await this.#remove(other)
    // A process that briefly had the database may have deleted our run file as stale.
    if (this.#held !== null) await fs.promises.access(this.#at(this.#held.name))
    return await nodeFiles(this.#directory)
  }

  /**
   * On macOS, LevelDB's sync stops at the drive's cache, while Node.js's sync of any file flushes that whole cache. A
   * byte is written first, since the sync of an unchanged file might be skipped.
   */
  settle (): Promise<void> | null {
    const held = this.#held
    if (process.platform !== 'darwin' || held === null) return null
    return held.handle.write(new Uint8Array(1), 0, 1, 0).then(() => syncHandle(held.handle))
  }

  async release (): Promise<void> {
    const held = this.#held
    if (held === null) return
    this.#held = null
    try {
      await this.guard.settled()
      await this.restored.settled()
      await held.handle.close()
      await this.#remove(held.name)
      await removeIfEmpty(this.#directory)
    } catch (error) {
      this.#onError(nonFatalError('The directory of this node could not be released', error))
    }
  }

  async #others (): Promise<string[]> {
    return (await fs.promises.readdir(this.#directory)).filter(name => NAME.test(name) && name !== this.#held?.name)
  }

  async #remove (name: string): Promise<void> {
    await unless(['ENOENT'], retryIfBusy(() => fs.promises.unlink(this.#at(name))))
  }

  #at (name: string): string {
    return path.join(this.#directory, name)
  }
}

function takenError (location: string): ReplicatorError {
  const message = `Another replicator of this process has the database in ${location}: ` +
    'use that one, or close it first. If hot reloading has run your module again, ' +
    'keep the replicator on globalThis, or use quorum-level/client'
  return new ReplicatorError(codes.alreadyWrapped, message)
}

/** Whether a thread of this process has the run file open. Descriptors close when their thread or process ends. */
async function isHeld (file: string): Promise<boolean> {
  const found = await unless(['ENOENT'], fs.promises.stat(file, { bigint: true }))
  if (found === undefined) return false
  try {
    const { dev, ino } = fs.fstatSync(Number(found.size), { bigint: true })
    // On Windows, older versions of libuv give one file two different device numbers in stat() and fstat().
    return ino === found.ino && (dev === found.dev || process.platform === 'win32')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EBADF') return false
    throw error
  }
}
