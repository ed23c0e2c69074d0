import fs from 'node:fs'
import path from 'node:path'
import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { isShortage } from '../../base/shortage.ts'
import { EXPULSIONS_MAX } from '../../core/model/autopilot.ts'
import { makeDirectory, retryIfBusy, syncDirectory, unless, writeSynced } from '../../files/disk.ts'
import { readCause, readRecords } from '../../store/damage.ts'
import { diskSpaceOf } from '../../store/disk-space.ts'
import { GUARD_FILES } from '../../store/leveldb/damage-detector.ts'
import { restoreInfoLog } from '../../store/leveldb/lock.ts'
import { parseName } from '../../store/segment.ts'
import { CacheOwner } from './cache-owner.ts'
import type { AsideKind, AutopilotState, Volume } from './volume.ts'

/** Matches LevelDB's files, except LOCK. Other files belong to the user. */
const STORE_FILE = /^(CURRENT|IDENTITY|LOG(\.old)?|(MANIFEST|OPTIONS)-\d+|\d+\.(log|ldb|sst|dbtmp))$/
/**
 * The directory of the replicator's log. It may be a link or a mount point, so a set-aside moves its files one by one.
 */
const LOG_DIRECTORY = 'quorum-level'
/** Matches a stored cluster or node id. It may be empty, if a damaged store could not supply it. */
const ID = /^([0-9a-f]{32})?$/

type StoreClass = new (location: string, options?: object) => AnyLevel

const isStoreFile = (name: string): boolean => STORE_FILE.test(name) || name === 'LOCK'
const isNodeFile = (name: string): boolean => parseName(name) !== null || GUARD_FILES.includes(name)

/**
 * The `Volume` of a LevelDB directory. Autopilot's files go into a subdirectory, since the directory may be a mount
 * point.
 */
export class DirectoryVolume implements Volume {
  readonly #location: string
  /** The unresolved location, by which classic-level identifies a shared database. */
  readonly #given: string
  readonly #own: string
  readonly #Store: StoreClass
  readonly #cacheOwner: CacheOwner | null
  /** An empty database used as a lock, since Node.js has no other lock that is released when the process dies. */
  #lock: AnyLevel | null = null

  /** `closesShared`: whether a set-aside may close a database with `multithreading`. */
  constructor (db: AnyLevel, location: string, closesShared = false) {
    this.#location = path.resolve(location)
    this.#given = location
    this.#own = path.join(this.#location, 'autopilot')
    this.#Store = storeClassOf(db)
    this.#cacheOwner = closesShared ? new CacheOwner(db, this.#Store, location) : null
  }

  uninstall (): void { this.#cacheOwner?.uninstall() }

  async isInUse (): Promise<boolean> {
    return await unless(['ENOENT', 'ENOTDIR'], fs.promises.stat(path.join(this.#own, 'lock'))) !== undefined
  }

  async lock (): Promise<void> {
    if (this.#lock !== null) return
    await makeDirectory(this.#own)
    const location = path.join(this.#own, 'lock')
    this.#lock = await this.#open(location).catch(async (error: { code?: unknown }) => {
      if (error.code === 'LEVEL_LOCKED' || isShortage(error)) throw error
      // The lock database holds no data, so recreate it if it is damaged.
      for (const name of await fs.promises.readdir(location)) {
        if (STORE_FILE.test(name)) await fs.promises.rm(path.join(location, name), { force: true })
      }
      return await this.#open(location)
    })
  }

  async unlock (): Promise<void> {
    const lock = this.#lock
    this.#lock = null
    await lock?.close()
  }

  async readState (): Promise<AutopilotState | null> {
    const text = await unless(['ENOENT'], fs.promises.readFile(this.#stateFile, 'utf8'))
    return text === undefined ? null : parseState(text)
  }

  async writeState (state: AutopilotState | null): Promise<void> {
    await makeDirectory(this.#own)
    if (state === null) await fs.promises.rm(this.#stateFile, { force: true })
    else {
      const temporary = `${this.#stateFile}.new`
      await writeSynced(temporary, [`${JSON.stringify(state)}\n`])
      await retryIfBusy(() => fs.promises.rename(temporary, this.#stateFile))
    }
    await syncDirectory(this.#own)
  }

  async interrupted (): Promise<AsideKind | null> {
    const names = await fs.promises.readdir(this.#own)
    return (['damaged', 'removed'] as const).find(kind => names.includes(`${kind}.partial`)) ?? null
  }

  /**
   * Calls `close`, and throws if other threads may share the database. Closing a shared classic-level frees a cache
   * that they may use, so one is closed only if a `CacheOwner` holds that cache.
   */
  async closeStore (close: () => Promise<void>): Promise<void> {
    const owner = this.#cacheOwner?.isOpen === true ? this.#cacheOwner : null
    if (owner === null && await this.#probe() === 'shared') throw sharedError()
    await owner?.abandon()
    await close()
    if (owner !== null && await this.#probe() === 'shared') throw sharedError()
  }

  /**
   * Moves the data and the log to `autopilot/<kind>`. Safe to repeat after a crash: that directory is named
   * `<kind>.partial` until all files are moved.
   */
  async setAside (kind: AsideKind, onBegun: () => Promise<void>): Promise<string> {
    const user = await this.#probe()
    if (user !== null) throw user === 'shared' ? sharedError() : user
    const [partial, whole] = [path.join(this.#own, `${kind}.partial`), path.join(this.#own, kind)]
    await makeDirectory(path.join(partial, LOG_DIRECTORY))
    await onBegun()
    // CURRENT goes last: LevelDB deletes the tables of a directory without it.
    await moveFiles(this.#location, partial, name => STORE_FILE.test(name) && name !== 'CURRENT')
    await moveFiles(path.join(this.#location, LOG_DIRECTORY), path.join(partial, LOG_DIRECTORY), isNodeFile)
    await moveFiles(this.#location, partial, name => name === 'CURRENT')
    await dropOlder(whole, partial, isStoreFile)
    // No retryable error may follow the rename: a retry would replace these data by an empty set-aside.
    await syncDirectory(this.#own, () => retryIfBusy(() => fs.promises.rename(partial, whole)))
    return whole
  }

  kept (kind: AsideKind): string | null {
    const directory = path.join(this.#own, kind)
    try {
      return fs.lstatSync(directory).isDirectory() && fs.readdirSync(directory).some(isStoreFile) ? directory : null
    } catch {
      // An unreadable directory can be neither reported reliably nor deleted.
      return null
    }
  }

  async hasRoomForCopy (): Promise<boolean> {
    const files = await this.#removedFiles()
    const sizes = await Promise.all(files.map(async file => (await fs.promises.lstat(file)).size))
    const disk = await diskSpaceOf(this.#location)
    return disk === null || disk.free >= sizes.reduce((sum, size) => sum + size, 0)
  }

  async deleteRemoved (): Promise<void> {
    for (const file of await this.#removedFiles()) await retryIfBusy(() => fs.promises.unlink(file))
    const removed = path.join(this.#own, 'removed')
    for (const directory of [path.join(removed, LOG_DIRECTORY), removed]) {
      await unless(['ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EEXIST'], fs.promises.rmdir(directory))
    }
  }

  /**
   * Lists the files of `autopilot/removed` to delete. LevelDB's come last, so that `kept()` still finds the data after
   * an interrupted deletion.
   */
  async #removedFiles (): Promise<string[]> {
    const removed = path.join(this.#own, 'removed')
    const files = await filesIn(removed, isStoreFile)
    return files.length === 0 ? [] : [...await filesIn(path.join(removed, LOG_DIRECTORY), isNodeFile), ...files]
  }

  get #stateFile (): string { return path.join(this.#own, 'state.json') }

  /**
   * Finds out who has the database open. Returns `'shared'` for threads of this process, the lock error for a holder of
   * its lock, and null for nobody. The probe touches no data: its options make LevelDB take the lock and then refuse to
   * open, and a shared database ignores them. A refusal drops this process's own POSIX lock, so call this only when the
   * store is closed or about to be.
   */
  async #probe (): Promise<'shared' | Error | null> {
    const probe = new this.#Store(this.#given, { multithreading: true, createIfMissing: false, errorIfExists: true })
    try {
      await probe.open()
    } catch (error) {
      const cause = ((error as Error).cause ?? error) as Error & { code?: unknown }
      await restoreInfoLog(path.join(this.#location, 'LOCK'))
      if (cause.code === 'LEVEL_LOCKED') return cause
      if (/\((error_if_exists is true|create_if_missing is false)\)/.test(cause.message)) return null
      throw cause
    }
    await probe.close()
    return 'shared'
  }

  async #open (location: string): Promise<AnyLevel> {
    const lock = new this.#Store(location)
    await lock.open().catch((error: Error) => { throw error.cause ?? error })
    return lock
  }
}

/** The class that implements the store, without the subclasses of the program. */
function storeClassOf (db: AnyLevel): StoreClass {
  let prototype = Object.getPrototypeOf(db) as object
  while (Object.getPrototypeOf(prototype) !== AbstractLevel.prototype) prototype = Object.getPrototypeOf(prototype)
  return prototype.constructor as StoreClass
}

/** Lists the paths of a directory's matching files; none if it is missing or a symbolic link. */
async function filesIn (directory: string, isWanted: (name: string) => boolean): Promise<string[]> {
  if ((await unless(['ENOENT'], fs.promises.lstat(directory)))?.isDirectory() !== true) return []
  const entries = await fs.promises.readdir(directory, { withFileTypes: true })
  return entries
    .filter(entry => !entry.isDirectory() && isWanted(entry.name))
    .map(({ name }) => path.join(directory, name))
}

async function moveFiles (from: string, to: string, isWanted: (name: string) => boolean): Promise<void> {
  const entries = await unless(['ENOENT'], fs.promises.readdir(from, { withFileTypes: true }))
  if (entries === undefined) return
  for (const { name } of entries.filter(entry => !entry.isDirectory() && isWanted(entry.name))) {
    const [source, target] = [path.join(from, name), path.join(to, name)]
    await retryIfBusy(() => fs.promises.rename(source, target)).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EXDEV') throw error
      await writeSynced(target, fs.createReadStream(source))
      await syncDirectory(to)
      await fs.promises.unlink(source)
    })
  }
  await syncDirectory(to)
  await syncDirectory(from)
}

/** Deletes an older set-aside, moving the user's files in it to the newer one. Never follows links. */
async function dropOlder (older: string, newer: string, isOurs: (name: string) => boolean): Promise<void> {
  const found = await unless(['ENOENT'], fs.promises.lstat(older))
  if (found === undefined) return
  if (!found.isDirectory()) return await fs.promises.unlink(older)
  for (const entry of await fs.promises.readdir(older, { withFileTypes: true })) {
    const [source, target] = [path.join(older, entry.name), path.join(newer, entry.name)]
    if (entry.name === LOG_DIRECTORY && isOurs !== isNodeFile) await dropOlder(source, target, isNodeFile)
    else if (!entry.isDirectory() && isOurs(entry.name)) await retryIfBusy(() => fs.promises.unlink(source))
    else await retryIfBusy(() => fs.promises.rename(source, target))
  }
  await syncDirectory(newer)
  await retryIfBusy(() => fs.promises.rmdir(older))
}

function sharedError (): ReplicatorError {
  return new ReplicatorError(
    codes.notSupported,
    'The database is open with the option multithreading, so its files cannot be moved: ' +
      'start again while no other thread has it open, or once without that option'
  )
}

/**
 * Parses `state.json`. A damaged file gives an empty state, not null, since it still proves that this node had a
 * cluster. The details are relearned from the database.
 */
function parseState (text: string): AutopilotState {
  const unknown: AutopilotState = { cluster: '', id: '', repairedAt: null, expulsions: [] }
  try {
    const { cluster, id, repairedAt, expulsions, setAsides, pending, isUnreported } = JSON.parse(text) as AutopilotState
    const isValid = ID.test(cluster) && ID.test(id) && (repairedAt === null || Number.isFinite(repairedAt)) &&
      expulsions.length <= EXPULSIONS_MAX &&
      expulsions.every(({ id, epoch }) => ID.test(id) && Number.isSafeInteger(epoch) && epoch >= 0)
    const damage = {
      setAsides: setAsides && readRecords(setAsides),
      pending: readCause(pending) ?? undefined,
      isUnreported: isUnreported === true || undefined
    }
    return isValid ? { cluster, id, repairedAt, expulsions, ...damage } : unknown
  } catch {
    return unknown
  }
}
