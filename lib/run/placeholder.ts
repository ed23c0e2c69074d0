/**
 * On disk, a replicated directory is a placeholder: its file CURRENT names a MANIFEST that LevelDB cannot use. So the
 * program finds its directory, and a real LevelDB refuses it. See "Records" in spec/run.md.
 */
import { constants, existsSync, readdirSync, readFileSync, utimesSync } from 'node:fs'
import type { Dirent } from 'node:fs'
import { access, lstat, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { makeDirectory, removeIfEmpty, replaceFile, syncDirectory, unless } from '../files/disk.ts'
import { tags } from '../store/leveldb/manifest.ts'
import { manifestWith } from '../store/leveldb/manifest-writer.ts'
import type { Layout } from './declarations.ts'
import { BARRIER, LOSS, OLD_TABLES } from './file-rules.ts'
import { SetupError } from './setup-error.ts'

/** The copy of an adopted directory's CURRENT. */
export const ORIGINAL_CURRENT = 'CURRENT.before-adoption'
/** LevelDB's error quotes this text. */
const MARK = 'this-directory-is-replicated--start-the-program-with-quorum-level-run'
/** Advice for whoever opens a placeholder. It is stored as the comparator's name, which LevelDB prints. */
const ADVICE = `${MARK}. To run a script once, such as a migration, use 'quorum-level exec'. This placeholder`
/** Only for a directory in a folder, since a declared one cannot also be local. */
const AS_CACHE = `. If it is only a cache, declare it with --local. ${LOSS}`
const PLACEHOLDER = new RegExp(`^${MARK}--([\\da-f]+)--([#-~]+)\\n$`)
const TABLE = /^\d+\.(ldb|sst)$/
export const DATA_FILE = /^(\d+\.(ldb|sst|log)|MANIFEST-\d+)$/
const OTHER_FILE = /^(CURRENT(\.before-adoption)?(\.draft)?|LOCK|LOG(\.old)?|\d+\.dbtmp)$/
/** The errors of a path that leads to nothing. */
const ABSENT = ['ENOENT', 'ENOTDIR', 'EISDIR', 'ENAMETOOLONG', 'ELOOP']
/** A listing lets the event loop turn after this long. Its calls are synchronous, since a takeover waits for it. */
const SLICE_MS = 10
/** A folder may be the program's own, whose packages are large, or a volume, whose `lost+found` only root can read. */
export const NOT_SEARCHED = new Set(['node_modules', '.git', 'lost+found', OLD_TABLES])

export interface Placeholder {
  /** The id of the catalog. */
  readonly id: string
  readonly name: string
}

/** `'database'` stands for any files of a LevelDB, even a damaged one. Null if there are none. */
export type Contents = Placeholder | 'database' | null

/** Whether LevelDB or a placeholder may need this name in its directory. */
export function isOwnEntry (name: string): boolean {
  return DATA_FILE.test(name) || OTHER_FILE.test(name) || name === OLD_TABLES || name.startsWith(MARK)
}

export function contentsOf (path: string): Contents {
  const current = unlessAbsent(() => readFileSync(join(path, 'CURRENT'), 'latin1')) ?? ''
  const [, id, name] = PLACEHOLDER.exec(current) ?? []
  if (id !== undefined && name !== undefined) return { id, name }
  // A crash can leave a new placeholder blank.
  if (current.replaceAll('\0', '') !== '') return 'database'
  const names = filesIn(path)
  const hasLog = names.includes('LOCK') && names.some(name => /^\d+\.log$/.test(name))
  return hasLog || names.some(name => TABLE.test(name)) ? 'database' : null
}

/** Throws if the path holds data, or stands for other data than `name`. Without an `id`, any adoption will do. */
export function assertUnused (path: string, name: string, contents: Contents, id?: string): void {
  if (contents === 'database') {
    throw new SetupError(
      `${path} holds a real LevelDB, whose writes the cluster may lack. Stop the program that uses it. If no ` +
        "machine has run 'quorum-level adopt' yet, do so on the one with the right data. If the cluster already has " +
        `that data, rename this directory, and keep it${name.includes('/') ? AS_CACHE : ''}`
    )
  }
  if (contents !== null && contents.id !== (id ?? contents.id)) {
    throw new SetupError(`${path} was adopted into another cluster. Check --cluster, or move that directory away`)
  }
  if (contents !== null && contents.name !== name) {
    throw new SetupError(
      `${path} stands for '${contents.name}', but is declared as '${name}'. Correct the declaration. If the ` +
        'directory was moved or copied as files, or is left from a wrong declaration, move it out of the way'
    )
  }
}

export interface Found {
  readonly name: string
  readonly path: string
  readonly contents: NonNullable<Contents>
}

/** Lists the databases and placeholders at the declared paths. The links within a folder only go into `links`. */
export async function listDirectories (layout: Layout, links: string[] = []): Promise<Found[]> {
  const found: Found[] = []
  let sliceEnd = performance.now() + SLICE_MS
  for (const declaration of layout.replicated) {
    const paths = [declaration.path]
    for (const path of paths) {
      if (performance.now() > sliceEnd) sliceEnd = await nextTurn().then(() => performance.now() + SLICE_MS)
      const contents = contentsOf(path)
      if (contents !== null) found.push({ name: layout.nameAt(path) as string, path, contents })
      if (declaration.kind !== 'folder') break
      for (const entry of entriesOf(path)) {
        if (entry.isFile() || (contents !== null && entry.name === BARRIER)) continue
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

/** Needs no sync, because a supervisor writes the placeholders that it lacks. The path must hold no database. */
export async function writePlaceholder (path: string, placeholder: Placeholder): Promise<void> {
  await mkdir(join(path, BARRIER), { recursive: true })
  await writeFile(join(path, 'CURRENT'), textOf(placeholder))
  await writeAdvice(path, placeholder)
}

/** LevelDB renews a directory's times when it is used, and a program may delete those that have been idle for long. */
export function touchPlaceholder (path: string): void {
  const now = new Date()
  try {
    for (const one of [join(path, 'CURRENT'), path]) utimesSync(one, now, now)
  } catch (error) {
    // Only the owner may set the times.
    if (![...ABSENT, 'EPERM', 'EACCES', 'EROFS'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  }
}

/** Leaves out the directories within a folder, whose names are paths, and of which there may be thousands. */
async function writeAdvice (path: string, placeholder: Placeholder): Promise<void> {
  if (placeholder.name.includes('/')) return
  await writeFile(join(path, textOf(placeholder).trimEnd()), manifestWith([tags.comparator, Buffer.from(ADVICE)]))
}

export async function removeAdvice (path: string): Promise<void> {
  for (const name of filesIn(path)) if (name.startsWith(MARK)) await rm(join(path, name), { force: true })
}

/** Turns a database into a placeholder, which `completePlaceholders()` finishes. The caller holds its lock. */
export async function retireDatabase (path: string, placeholder: Placeholder): Promise<void> {
  await replaceFile(join(path, ORIGINAL_CURRENT), await readFile(join(path, 'CURRENT')))
  await replaceFile(join(path, 'CURRENT'), textOf(placeholder))
}

/**
 * Moves the files of adopted directories into their subfolders, and adds the barriers. Each step can be repeated after
 * a crash, and the last ones remove the reasons to repeat it.
 */
export async function completePlaceholders (found: readonly Found[]): Promise<void> {
  for (const { path, contents } of found) {
    if (contents === 'database' || (existsSync(join(path, BARRIER)) && !hasOriginal(path))) continue
    // An export may have replaced the placeholder since the listing.
    if (contentsOf(path) === 'database') continue
    const [folder, files] = [join(path, OLD_TABLES), filesIn(path).filter(name => DATA_FILE.test(name))]
    if (hasOriginal(path)) files.push(ORIGINAL_CURRENT)
    if (files.length > 0) {
      // The subfolder is a placeholder too, so that the program does not take it for a database.
      await makeDirectory(folder)
      await replaceFile(join(folder, 'CURRENT'), textOf({ id: contents.id, name: `${contents.name}/${OLD_TABLES}` }))
      await syncDirectory(folder, async () => {
        for (const name of files) await rename(join(path, name), join(folder, name))
      })
    }
    await writeAdvice(path, contents)
    await syncDirectory(path, async () => { await mkdir(join(path, BARRIER), { recursive: true }) })
  }
}

/** The reverse of `retireDatabase()`, until the placeholder is completed. */
export async function reviveDatabase (path: string): Promise<void> {
  await syncDirectory(path, () => rename(join(path, ORIGINAL_CURRENT), join(path, 'CURRENT')))
}

/** An adopted directory keeps its placeholder, as it keeps its old tables. */
export async function removePlaceholder (path: string, layout: Layout): Promise<void> {
  if (hasOldTables(path) || filesIn(path).some(name => name === ORIGINAL_CURRENT || TABLE.test(name))) return
  await removeAdvice(path)
  await rm(join(path, 'CURRENT'), { force: true })
  await removeBarrier(path)
  // LevelDB cannot remove a directory through a link either, and the link would then lead to nothing.
  if (!layout.isLinkTarget(path)) await removeIfEmpty(path)
}

/** A killed `export --in-place` may have left its draft in there. */
export function removeBarrier (path: string): Promise<void> {
  return rm(join(path, BARRIER), { recursive: true, force: true })
}

export function hasOriginal (path: string): boolean { return existsSync(join(path, ORIGINAL_CURRENT)) }

export function hasOldTables (path: string): boolean { return filesIn(join(path, OLD_TABLES)).length > 0 }

function textOf ({ id, name }: Placeholder): string { return `${MARK}--${id}--${name}\n` }

function entriesOf (path: string): Dirent[] {
  return unlessAbsent(() => readdirSync(path, { withFileTypes: true })) ?? []
}

/** Leaves out the folders, since a caller of the program can give a directory any name. */
function filesIn (path: string): string[] {
  return entriesOf(path).flatMap(entry => entry.isDirectory() ? [] : entry.name)
}

function unlessAbsent<Result> (read: () => Result): Result | undefined {
  try {
    return read()
  } catch (error) {
    if (ABSENT.includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}
