import { codes, ReplicatorError } from '../base/errors.ts'
import { Catalog } from './catalog.ts'
import type { Content } from './content.ts'
import { readContent } from './content.ts'
import type { Folder } from './folder.ts'
import type { ArchiveFile } from './names.ts'
import { damagedError, unseal } from './seal.ts'

/** So many files are read at once. */
const AHEAD = 4
/** That the disk cannot read so many is less likely than that the folder is away, and only its list is still known. */
export const UNREAD_MAX = 3

/** Reads the files of an archive. */
export class Reader {
  readonly #folder: Folder
  readonly #key: Uint8Array | null

  constructor (folder: Folder, key: Uint8Array | null) {
    this.#folder = folder
    this.#key = key
  }

  async catalog (): Promise<Catalog> {
    return (await this.catalogs()).catalog
  }

  /** The files for restores, and the pruned ones, with the marks that name them. */
  async catalogs (): Promise<{ catalog: Catalog, gone: Array<{ file: ArchiveFile, names: readonly string[] }> }> {
    const whole = await Catalog.of(await this.#folder.list())
    if (whole.files.length === 0) {
      throw new ReplicatorError(codes.archiveGap, `There is no archive in ${this.#folder.toString()}`)
    }
    const gone: Array<{ file: ArchiveFile, names: readonly string[] }> = []
    const marks = whole.files.filter(({ kind }) => kind === 'gone')
    for await (const [file, content] of this.readEach(marks)) {
      // Without it, files are looked at that nobody needs: that is no reason to do without the others.
      if (!(content instanceof Error)) gone.push({ file, names: content.head.files ?? [] })
    }
    return { catalog: gone.length === 0 ? whole : whole.without(new Set(gone.flatMap(({ names }) => names))), gone }
  }

  /** Rejects with LEVEL_ARCHIVE_DAMAGED if the file was changed, or its content does not fit its name. */
  async read ({ name, kind, after, end }: ArchiveFile): Promise<Content> {
    const bytes = await this.#folder.read(name).catch((error: Error) => {
      // A bad sector, or a file system with checksums: the other files may do.
      throw isUnreadable(error) ? damagedError(name, 'the disk cannot read it', error) : error
    })
    const content = readContent(name, await unseal(name, bytes, this.#key))
    const [first, last] = [content.writes[0], content.writes[content.writes.length - 1]]
    const isInside = first === undefined || last === undefined ||
      (last.number <= end.number && (kind !== 'log' || first.number > after.number))
    if (!isInside) throw damagedError(name, 'its content is that of another file')
    return content
  }

  /** In this order. Rejects like `read()`. */
  async * readAll (files: readonly ArchiveFile[]): AsyncGenerator<readonly [ArchiveFile, Content]> {
    for await (const [file, content] of this.readEach(files)) {
      if (content instanceof Error) throw content
      yield [file, content]
    }
  }

  /** The same, with the error in place of what is damaged. Some are read ahead. */
  async * readEach (files: readonly ArchiveFile[]): AsyncGenerator<readonly [ArchiveFile, Content | Error]> {
    const ahead: Array<Promise<Content | Error>> = []
    for (const [i, file] of files.entries()) {
      while (ahead.length < AHEAD && i + ahead.length < files.length) {
        const content = this.read(files[i + ahead.length] as ArchiveFile).catch((error: Error & { code?: unknown }) => {
          if (error.code !== codes.archiveDamaged) throw error
          return error
        })
        // The `await` below gets the error.
        content.catch(() => {})
        ahead.push(content)
      }
      yield [file, await (ahead.shift() as Promise<Content | Error>)]
    }
  }

  /** Where the newest checkpoint of this name is. */
  async checkpoint (catalog: Catalog, name: string): Promise<ArchiveFile['end']> {
    const marks = catalog.files.filter(({ kind }) => kind === 'mark').sort((a, b) => b.time - a.time)
    let damage: Error | null = null
    for await (const [{ end }, content] of this.readEach(marks)) {
      if (content instanceof Error) damage ??= content
      else if (content.head.checkpoint === name) return end
    }
    // It may be the one.
    if (damage !== null) throw damage
    throw new ReplicatorError(codes.archiveGap, `The archive has no checkpoint ${JSON.stringify(name)}`)
  }
}

/** Whether that is why `read()` has rejected. */
export function isUnread ({ cause }: Error): boolean {
  return isUnreadable(cause)
}

function isUnreadable (error: unknown): boolean {
  return (error as { code?: unknown } | undefined)?.code === 'EIO'
}
