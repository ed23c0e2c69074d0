import fs from 'node:fs'
import path from 'node:path'
import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { EXPULSIONS_MAX } from '../../core/model/autopilot.ts'
import { makeDirectory, syncDirectory, unless, untilFree } from '../../store/system-files.ts'
import type { AsideKind, AutopilotState, Volume } from './volume.ts'

/** The files of LevelDB, but for its lock. Whatever else is in the directory belongs to the user. */
const STORE_FILE = /^(CURRENT|IDENTITY|LOG(\.old)?|(MANIFEST|OPTIONS)-\d+|\d+\.(log|ldb|sst|dbtmp))$/
/** The directory of the replicator's log. It may be a link or a mount point, so only its files move. */
const LOG_DIRECTORY = 'quorum-level'
const ID = /^[0-9a-f]{32}$/

type StoreClass = new (location: string) => AnyLevel

/** The directory of a LevelDB. Autopilot's files are in a subdirectory, since it may be a mount point. */
export class DirectoryVolume implements Volume {
  readonly #location: string
  readonly #own: string
  readonly #Store: StoreClass
  /** An empty database. LevelDB's is the only lock that Node.js can have the system release when a process dies. */
  #lock: AnyLevel | null = null

  constructor (db: AnyLevel, location: string) {
    this.#location = path.resolve(location)
    this.#own = path.join(this.#location, 'autopilot')
    this.#Store = storeClassOf(db)
  }

  async lock (): Promise<void> {
    if (this.#lock !== null) return
    await makeDirectory(this.#own)
    const location = path.join(this.#own, 'lock')
    this.#lock = await this.#open(location).catch(async (error: { code?: unknown }) => {
      if (error.code === 'LEVEL_LOCKED') throw error
      // It holds no data, so damage to it is no reason to stop.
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
      await fs.promises.writeFile(temporary, `${JSON.stringify(state)}\n`, { flush: true })
      await untilFree(() => fs.promises.rename(temporary, this.#stateFile))
    }
    await syncDirectory(this.#own)
  }

  async interrupted (): Promise<AsideKind | null> {
    const names = await fs.promises.readdir(this.#own)
    return (['damaged', 'removed'] as const).find(kind => names.includes(`${kind}.partial`)) ?? null
  }

  /** Can be repeated after a crash at any point: the partial directory is there until all files are in it. */
  async setAside (kind: AsideKind): Promise<string> {
    const [partial, whole] = [path.join(this.#own, `${kind}.partial`), path.join(this.#own, kind)]
    await makeDirectory(path.join(partial, LOG_DIRECTORY))
    // CURRENT goes last: LevelDB deletes the tables of a directory without it.
    await moveFiles(this.#location, partial, name => STORE_FILE.test(name) && name !== 'CURRENT')
    await moveFiles(
      path.join(this.#location, LOG_DIRECTORY), path.join(partial, LOG_DIRECTORY), name => !name.endsWith('.run')
    )
    await moveFiles(this.#location, partial, name => name === 'CURRENT')
    await fs.promises.rm(whole, { recursive: true, force: true })
    await untilFree(() => fs.promises.rename(partial, whole))
    await syncDirectory(this.#own)
    return whole
  }

  get #stateFile (): string { return path.join(this.#own, 'state.json') }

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

async function moveFiles (from: string, to: string, isWanted: (name: string) => boolean): Promise<void> {
  const entries = await unless(['ENOENT'], fs.promises.readdir(from, { withFileTypes: true }))
  if (entries === undefined) return
  for (const { name } of entries.filter(entry => !entry.isDirectory() && isWanted(entry.name))) {
    const [source, target] = [path.join(from, name), path.join(to, name)]
    await untilFree(() => fs.promises.rename(source, target)).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EXDEV') throw error
      await fs.promises.writeFile(target, fs.createReadStream(source), { flush: true })
      await syncDirectory(to)
      await fs.promises.unlink(source)
    })
  }
  await syncDirectory(to)
  await syncDirectory(from)
}

/** A damaged file still shows that this node has known a cluster. The database tells the rest again. */
function parseState (text: string): AutopilotState {
  const unknown: AutopilotState = { cluster: '', id: '', repairedAt: null, expulsions: [] }
  try {
    const { cluster, id, repairedAt, expulsions } = JSON.parse(text) as AutopilotState
    const isValid = ID.test(cluster) && ID.test(id) && (repairedAt === null || Number.isFinite(repairedAt)) &&
      expulsions.length <= EXPULSIONS_MAX &&
      expulsions.every(({ id, epoch }) => ID.test(id) && Number.isSafeInteger(epoch) && epoch >= 0)
    return isValid ? { cluster, id, repairedAt, expulsions } : unknown
  } catch {
    return unknown
  }
}
