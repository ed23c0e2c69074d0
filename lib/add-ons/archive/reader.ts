import { codes, ReplicatorError } from '../../base/errors.ts'
import { Catalog } from './catalog.ts'
import type { Content } from './content.ts'
import { readContent } from './content.ts'
import type { Folder } from '../folders/folder.ts'
import { withImpliedLinks } from './implied-links.ts'
import type { ArchiveFile } from './names.ts'
import { damagedError, formatOf, isEncrypted, KeyError, unseal } from '../folders/seal.ts'

const READ_CONCURRENCY = 4
/** After this many unreadable files, assume that the whole folder is unavailable, even if listing it works. */
export const READ_FAILURES_MAX = 3

export interface Opened extends Content {
  /** Whether the file is unencrypted although a key was given. Anyone with write access could have forged it. */
  readonly isUnencrypted: boolean
  readonly format: number
}

/** Why a file cannot be used. */
export class Fault {
  /**
   * `damaged`: the file is corrupt. Otherwise it may be intact, but the folder fails or the encryption key is wrong.
   */
  readonly kind: 'damaged' | 'unavailable' | 'key'
  readonly error: Error

  constructor (kind: Fault['kind'], error: Error) {
    this.kind = kind
    this.error = error
  }

  /** Whether the cause may affect all files. */
  get mayBeGeneral (): boolean { return this.kind !== 'damaged' || isReadFailure(this.error) }
}

type Read = readonly [ArchiveFile, Opened | Fault]

export interface Listing {
  /** Every file. `catalog` omits those that `prune()` has marked for deletion. */
  readonly all: Catalog
  readonly catalog: Catalog
  readonly gone: ReadonlyArray<{ readonly file: ArchiveFile, readonly names: readonly string[] }>
}

export class Reader {
  readonly #folder: Folder
  readonly #key: Uint8Array | null

  constructor (folder: Folder, key: Uint8Array | null) {
    this.#folder = folder
    this.#key = key
  }

  /** The files that restores use, with the links that their content implies. */
  async catalog (): Promise<Catalog> {
    return await withImpliedLinks((await this.listing()).catalog, async log => {
      const content = await this.tryRead(log)
      return content instanceof Fault ? null : content.writes.map(({ number }) => number)
    })
  }

  async listing (): Promise<Listing> {
    const all = await Catalog.of(await this.#folder.list())
    if (all.files.length === 0) {
      throw new ReplicatorError(codes.archiveGap, `There is no archive in ${this.#folder.toString()}`)
    }
    const gone: Array<Listing['gone'][number]> = []
    for await (const [file, content] of this.readEach(all.files.filter(({ kind }) => kind === 'gone'), 1)) {
      // Skip an unreadable deletion list: that only leaves unneeded files in the catalog.
      if (!(content instanceof Fault)) gone.push({ file, names: content.head.files ?? [] })
    }
    return { all, catalog: gone.length === 0 ? all : all.without(new Set(gone.flatMap(({ names }) => names))), gone }
  }

  /** Rejects with LEVEL_ARCHIVE_DAMAGED if the file was changed, and with the error of a folder that fails. */
  async read (file: ArchiveFile): Promise<Opened> {
    const content = await this.tryRead(file)
    if (content instanceof Fault) throw content.error
    return content
  }

  async tryRead ({ name, kind, after, end }: ArchiveFile): Promise<Opened | Fault> {
    let bytes: Uint8Array
    try {
      bytes = await this.#folder.read(name)
    } catch (error) {
      // EIO means a bad sector or a file system checksum error, so other files may still be readable.
      return isUnreadable(error)
        ? new Fault('damaged', damagedError(name, 'the disk cannot read it', error))
        : new Fault('unavailable', error as Error)
    }
    try {
      const content = readContent(name, await unseal(name, bytes, this.#key))
      const [first, last] = [content.writes[0], content.writes[content.writes.length - 1]]
      const isInside = first === undefined || last === undefined ||
        (last.number <= end.number && (kind !== 'log' || first.number > after.number))
      if (!isInside) throw damagedError(name, 'its content is that of another file')
      return { ...content, isUnencrypted: this.#key !== null && !isEncrypted(bytes), format: formatOf(bytes) }
    } catch (error) {
      if ((error as { code?: unknown }).code !== codes.archiveDamaged) throw error
      return new Fault(error instanceof KeyError ? 'key' : 'damaged', error as Error)
    }
  }

  /** Yields the files in order, with at most `atOnce` being read or buffered. */
  async * readEach (files: Iterable<ArchiveFile>, atOnce = READ_CONCURRENCY): AsyncGenerator<Read> {
    const ahead: Array<Promise<Read>> = []
    for (const file of files) {
      const read = this.tryRead(file).then((content): Read => [file, content])
      // An `await` below gets the error.
      read.catch(() => {})
      if (ahead.push(read) >= atOnce) yield await (ahead.shift() as Promise<Read>)
    }
    for (const read of ahead) yield await read
  }
}

/** Whether `read()` has rejected because of an I/O error. */
export function isReadFailure ({ cause }: Error): boolean {
  return isUnreadable(cause)
}

function isUnreadable (error: unknown): boolean {
  return (error as { code?: unknown } | undefined)?.code === 'EIO'
}
