/**
 * On disk, a replicated directory is a placeholder: its file CURRENT names a MANIFEST that does not exist. So the
 * program finds its directory, and a real LevelDB refuses it without touching the tables.
 */
import { constants, existsSync } from 'node:fs'
import { access, lstat, readdir, readFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { makeDirectory, removeIfEmpty, syncDirectory, unless, writeSynced } from '../store/system-files.ts'
import type { Layout } from './declarations.ts'
import { SetupError } from './setup-error.ts'

/** The copy of an adopted directory's CURRENT. Renaming it back restores the database of the day of adoption. */
export const ORIGINAL_CURRENT = 'CURRENT.before-adoption'
/** LevelDB's error quotes this text. */
const MARK = 'this-directory-is-replicated--start-the-program-with-quorum-level-run'
const PLACEHOLDER = new RegExp(`^${MARK}--([\\da-f]+)--([#-~]+)\\n$`)
const DATA_FILE = /^\d+\.(ldb|sst)$/
/** A folder may be the program's own, whose packages are large, or a volume, whose `lost+found` only root can read. */
export const NOT_SEARCHED = new Set(['node_modules', '.git', 'lost+found'])

export interface Placeholder {
  /** The id of the catalog. */
  readonly id: string
  readonly name: string
}

/** `'database'` stands for any files of a LevelDB, even a damaged one. Null if there are none. */
export type Contents = Placeholder | 'database' | null

export async function contentsOf (path: string): Promise<Contents> {
  const current = await unless(['ENOENT', 'ENOTDIR', 'EISDIR'], readFile(join(path, 'CURRENT'), 'latin1'))
  if (current === undefined) {
    const names = await unless(['ENOENT', 'ENOTDIR'], readdir(path)) ?? []
    const hasLog = names.includes('LOCK') && names.some(name => /^\d+\.log$/.test(name))
    return hasLog || names.some(name => DATA_FILE.test(name)) ? 'database' : null
  }
  const [, id, name] = PLACEHOLDER.exec(current) ?? []
  return id === undefined || name === undefined ? 'database' : { id, name }
}

export interface Found {
  readonly name: string
  readonly path: string
  readonly contents: NonNullable<Contents>
}

/** Lists the databases and placeholders at the declared paths. The links within a folder only go into `links`. */
export async function listDirectories (layout: Layout, links: string[] = []): Promise<Found[]> {
  const found: Found[] = []
  for (const declaration of layout.replicated) {
    const paths = [declaration.path]
    for (const path of paths) {
      const contents = await contentsOf(path)
      if (contents !== null) found.push({ name: layout.nameAt(path) as string, path, contents })
      if (declaration.kind !== 'folder') break
      for (const entry of await unless(['ENOENT'], readdir(path, { withFileTypes: true })) ?? []) {
        const child = join(path, entry.name)
        if (NOT_SEARCHED.has(entry.name) || layout.ownerOf(child) !== declaration) continue
        if (entry.isDirectory()) paths.push(child)
        else if (entry.isSymbolicLink()) links.push(child)
      }
    }
  }
  return found
}

/** Rejects if no placeholder could be written at the path, or below it. */
export async function assertWritable (path: string): Promise<void> {
  let existing = path
  while (await unless(['ENOENT', 'ENOTDIR'], lstat(existing)) === undefined) existing = dirname(existing)
  // With the slash, this also fails for a file, and for a link to nothing.
  await access(join(existing, '/'), constants.W_OK | constants.X_OK).catch(({ code }: NodeJS.ErrnoException) => {
    throw new SetupError(`The program could not use ${path}, because ${existing} is not a writable directory (${code})`)
  })
}

export async function writePlaceholder (path: string, { id, name }: Placeholder): Promise<void> {
  await makeDirectory(path)
  await replaceFile(path, 'CURRENT', `${MARK}--${id}--${name}\n`)
}

/** Turns a database into a placeholder. The caller holds its lock. */
export async function retireDatabase (path: string, placeholder: Placeholder): Promise<void> {
  await replaceFile(path, ORIGINAL_CURRENT, await readFile(join(path, 'CURRENT')))
  await writePlaceholder(path, placeholder)
}

/** The reverse of `retireDatabase()`. */
export async function reviveDatabase (path: string): Promise<void> {
  await syncDirectory(path, () => rename(join(path, ORIGINAL_CURRENT), join(path, 'CURRENT')))
}

/** An adopted directory keeps its placeholder, because LevelDB deletes the tables of a directory without CURRENT. */
export async function removePlaceholder (path: string, layout: Layout): Promise<void> {
  if ((await readdir(path)).some(name => name === ORIGINAL_CURRENT || DATA_FILE.test(name))) return
  await rm(join(path, 'CURRENT'))
  // LevelDB cannot remove a directory through a link either, and the link would then lead to nothing.
  if (!layout.isLinkTarget(path)) await removeIfEmpty(path)
}

export function hasOriginal (path: string): boolean { return existsSync(join(path, ORIGINAL_CURRENT)) }

/** Even after a power cut, the file has either its old or its new contents. */
async function replaceFile (directory: string, name: string, contents: string | Uint8Array): Promise<void> {
  const draft = join(directory, `${name}.draft`)
  await writeSynced(draft, [contents])
  await syncDirectory(directory, () => rename(draft, join(directory, name)))
}
