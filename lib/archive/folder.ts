import { constants } from 'node:fs'
import { mkdir, open, readdir, readFile, rename, stat, unlink } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'

/** Where the files of an archive are. Names have letters, digits, dots and dashes. No file is ever replaced. */
export interface Folder {
  /** For people. Two folders of one archive have two texts. */
  toString (): string
  /** The names of its files, in any order; new ones may be missing for a while. */
  list (): Promise<string[]>
  /**
   * Like `list()`, but may leave out the names that sort before `first` (S3's `start-after`). With it, checking a
   * running archive costs the same however old that is.
   */
  listFrom? (first: string): Promise<string[]>
  read (name: string): Promise<Uint8Array>
  /** Resolves when the file is stored. If that is not certain, it is called again with the same name and bytes. */
  create (name: string, bytes: Uint8Array): Promise<void>
  /** A missing file is no error. */
  delete (name: string): Promise<void>
}

const UNFINISHED = /^\.(.+\.qla)\.part$/
const DAY_MS = 86_400_000

/**
 * A directory, which may be on another machine. It is created, but its parents are not: they may be on a disk that is
 * not mounted.
 */
export class DirectoryFolder implements Folder {
  readonly #path: string
  #isReady = false

  constructor (path: string) {
    if (typeof path !== 'string' || path === '') {
      throw new TypeError("The first argument 'path' must be that of a directory")
    }
    this.#path = resolve(path)
  }

  toString (): string {
    return this.#path
  }

  async list (): Promise<string[]> {
    try {
      return await readdir(this.#path)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      // Without its parent, the disk may be away, and the archive with it.
      await stat(dirname(this.#path))
      return []
    }
  }

  async read (name: string): Promise<Uint8Array> {
    return await readFile(join(this.#path, name))
  }

  /** Writes under another name first: a partial file must not become a file of the archive. */
  async create (name: string, bytes: Uint8Array): Promise<void> {
    await this.#prepare()
    const unfinished = join(this.#path, `.${name}.part`)
    try {
      const file = await open(unfinished, 'w')
      try {
        await file.writeFile(bytes)
        await file.sync()
      } finally {
        await file.close()
      }
      await rename(unfinished, join(this.#path, name))
    } catch (error) {
      // The disk may be full: free the space.
      await unlink(unfinished).catch(() => {})
      throw error
    }
    await this.#syncNames()
  }

  async delete (name: string): Promise<void> {
    await unlink(join(this.#path, name)).catch(unlessMissing)
  }

  /** Removes unfinished files of processes that died. */
  async #prepare (): Promise<void> {
    if (this.#isReady) return
    await mkdir(this.#path).catch((error: NodeJS.ErrnoException) => { if (error.code !== 'EEXIST') throw error })
    for (const name of await readdir(this.#path)) {
      if (!UNFINISHED.test(name)) continue
      const file = await stat(join(this.#path, name)).catch(unlessMissing)
      if (file !== undefined && Date.now() - file.mtimeMs > DAY_MS) await this.delete(name)
    }
    this.#isReady = true
  }

  async #syncNames (): Promise<void> {
    // Windows cannot, and does not need it.
    if (process.platform === 'win32') return
    const directory = await open(this.#path, constants.O_RDONLY)
    try {
      await directory.sync().catch((error: NodeJS.ErrnoException) => {
        if (!['EINVAL', 'ENOTSUP', 'EPERM'].includes(error.code ?? '')) throw error
      })
    } finally {
      await directory.close()
    }
  }
}

function unlessMissing (error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error
}

/** A folder for `archive()` and the others: a path stands for a directory. */
export function folderOf (folder: Folder | string): Folder {
  if (typeof folder === 'string') return new DirectoryFolder(folder)
  const methods = ['list', 'read', 'create', 'delete'] as const
  if (typeof folder === 'object' && folder !== null && methods.every(name => typeof folder[name] === 'function')) {
    return folder
  }
  throw new TypeError(
    "The argument 'folder' must be the path of a directory, or an object with list(), read(), " +
      'create() and delete()'
  )
}
