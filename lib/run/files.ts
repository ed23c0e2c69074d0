/**
 * The program's files outside Level, during one term. The cluster owns each `--file`: the term lays it down, and
 * commits the program's changes. Before any other file changes, the term pins the program to this machine. See
 * `spec/run.md`.
 */
import { createHash } from 'node:crypto'
import { constants, createReadStream } from 'node:fs'
import { access, mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Pin, ProgramRecords } from '../add-ons/monitor/program-records.ts'
import { programKeys, UTF8 } from '../add-ons/monitor/program-records.ts'
import type { AnyLevel } from '../base/any-level.ts'
import { syncDirectory, unless, writeSynced } from '../files/disk.ts'
import type { Catalog } from './catalog.ts'
import { catalogKeys } from './catalog.ts'
import type { Declaration, Layout } from './declarations.ts'
import type { Log } from './log.ts'
import { withPath } from './pinned-paths.ts'
import type { FileRules } from './file-rules.ts'
import { entryFor, kindOf, LOSS } from './file-rules.ts'
import { FlagAdvice } from './flag-advice.ts'
import { assertWritable } from './placeholder.ts'
import { rulesOf, straysAt, writtenFilesOf } from './stray-files.ts'

export const FILE_BYTES_MAX = 2 ** 20
/** In the node's directory. It has the hash of each file as this machine last saw it, and the replaced copies. */
const FILES_FOLDER = 'quorum-level-files'
const MISSING = ['ENOENT', 'ENOTDIR']

/** Null if the file is missing, and undefined if it is too large, or no regular file. */
export async function readSmall (path: string): Promise<Buffer | null | undefined> {
  const found = await unless(MISSING, stat(path))
  if (found !== undefined && (!found.isFile() || found.size > FILE_BYTES_MAX)) return undefined
  const contents = await unless(MISSING, readFile(path)) ?? null
  return contents !== null && contents.length > FILE_BYTES_MAX ? undefined : contents
}

/** Resolves with the reason why a term could not lay the cluster's files down, or with null. Changes nothing. */
export async function obstacleToFiles (files: Catalog['files'], layout: Layout): Promise<string | null> {
  for (const { name, path } of layout.files) {
    const wanted = files.get(name)
    const why = wanted === undefined ? null : await tryLayingDown(path, wanted).catch(({ message }: Error) => message)
    if (why !== null) return `It cannot write the cluster's file to ${path}. ${why}`
  }
  return null
}

/** Follows the cases of `ProgramFiles.#layDown()`. */
async function tryLayingDown (path: string, wanted: Buffer | null): Promise<string | null> {
  const [found, present] = [await unless(MISSING, stat(path)), await readSmall(path)]
  if (found?.isFile() === false) return wanted === null ? null : 'That is no regular file'
  if (present !== undefined && hashOf(present) === hashOf(wanted)) return null
  if (found !== undefined && wanted !== null && (found.mode & 0o200) !== 0) await access(path, constants.W_OK)
  else await assertWritable(dirname(path))
  return null
}

export class ProgramFiles {
  readonly rules: FileRules
  readonly #db: AnyLevel
  readonly #layout: Layout
  readonly #machine: Pick<Pin, 'id' | 'name'>
  readonly #log: Log
  readonly #advice: FlagAdvice
  /** The pin's entries for undeclared files. */
  #strays: readonly string[] = []
  /** The pin's entries for replicated files whose changes cannot be committed. */
  readonly #uncommitted = new Set<string>()
  /** The writes take turns, so the last commit of a file has its last contents. After a failure, all fail. */
  #lastWrite: Promise<unknown> = Promise.resolve()

  /** `db` is fenced. */
  constructor (db: AnyLevel, layout: Layout, machine: Pick<Pin, 'id' | 'name'>, log: Log) {
    this.rules = rulesOf(layout)
    this.#db = db
    this.#layout = layout
    this.#machine = machine
    this.#log = log
    this.#advice = new FlagAdvice(layout)
  }

  /** Lifts this machine's pin as far as the flags cover it, and lays the cluster's files down. */
  async prepare ({ pin, files }: ProgramRecords): Promise<void> {
    const pinned = pin?.paths ?? []
    this.#strays = pinned.filter(path => kindOf(this.rules, path) === 'undeclared')
    for (const path of this.#strays) {
      const isSmall = await readSmall(path).catch(() => undefined) !== undefined
      this.#report(path, await this.#advice.onFile(path, isSmall))
    }
    for (const { path } of this.#layout.files) if (pinned.includes(path)) this.#uncommitted.add(path)
    for (const file of this.#layout.files) {
      if (files.includes(file.name) && !pinned.includes(file.path)) await this.#layDown(file)
      else if (await this.commit(file.path, true)) this.#uncommitted.delete(file.path)
    }
    if (pin === null) return
    await this.#save()
    if (this.#entries.length === 0) this.#log.write('info', 'The program can fail over again', { event: 'unpinned' })
  }

  /** Resolves with the pin's entry for the path, once no other machine would start the program. */
  async pin (path: string, isWhole: boolean): Promise<string> {
    if (kindOf(this.rules, path) === 'file') {
      await this.#pinFile(path, 'it is opened for writing, and --file only replicates a file that is written whole')
      return path
    }
    const before = this.#strays
    this.#strays = withPath(before, path)
    const entry = entryFor(this.#strays, path) as string
    if (this.#strays === before) return await this.#lastWrite.then(() => entry)
    const reported = this.#advice.onFile(entry, isWhole && entry === path).then(text => { this.#report(entry, text) })
    await Promise.all([reported, this.#save()])
    return entry
  }

  /** Another machine would still have a deleted file. */
  async beforeRemoval (path: string): Promise<void> {
    for await (const stray of straysAt(path, this.#layout, this.rules)) {
      if (entryFor([await this.pin(stray, false)], path) !== undefined) return
    }
  }

  /** Pins for the undeclared files that these processes have open. Also restores a pin that was deleted meanwhile. */
  async checkOpenFiles (pids: Iterable<number | string>): Promise<void> {
    for (const path of await writtenFilesOf(pids)) {
      if (kindOf(this.rules, path) === 'undeclared') await this.pin(path, false)
    }
    if (this.#entries.length > 0 && await this.#db.get(programKeys.pin, UTF8) === undefined) await this.#save()
  }

  /** Stores the present contents of a `--file`. If it cannot, it pins the program, and resolves with false. */
  async commit (path: string, mayBeMissing: boolean): Promise<boolean> {
    const { name } = this.#layout.files.find(one => one.path === path) as Declaration
    const isCommitted = await this.#inTurn(async () => {
      const contents = await unless(['EACCES'], readSmall(path))
      if (contents === undefined) return false
      // A later call has moved the file aside.
      if (contents === null && !mayBeMissing) return true
      const key = Buffer.from(catalogKeys.file(name))
      await this.#db.batch([
        { type: 'put', key: Buffer.from(catalogKeys.declared(name)), value: Buffer.from('file') },
        contents === null ? { type: 'del', key } : { type: 'put', key, value: contents }
      ])
      await this.#remember(name, contents)
      return true
    })
    if (!isCommitted) await this.#pinFile(path, '--file only replicates a readable file of at most 1 MiB')
    return isCommitted
  }

  get #entries (): string[] { return [...this.#strays, ...this.#uncommitted] }

  async #pinFile (path: string, why: string): Promise<void> {
    this.#report(path, `${why}. ${this.#advice.onDeclaredFile(path)}`)
    const isNew = !this.#uncommitted.has(path)
    this.#uncommitted.add(path)
    await (isNew ? this.#save() : this.#lastWrite)
  }

  #report (path: string, advice: string): void {
    const message = `The program is pinned to this machine, and cannot fail over, because it changes ${path}: ${advice}`
    this.#log.write('error', `${message}. ${LOSS}`, { event: 'pinned', path })
  }

  #save (): Promise<void> {
    return this.#inTurn(() => this.#entries.length === 0
      ? this.#db.del(programKeys.pin, UTF8)
      : this.#db.put(programKeys.pin, JSON.stringify({ ...this.#machine, paths: this.#entries } satisfies Pin), UTF8))
  }

  #inTurn<Result> (write: () => Promise<Result>): Promise<Result> {
    const next = this.#lastWrite.then(write)
    this.#lastWrite = next
    return next
  }

  /** This need not be atomic or synced, because the next term repeats it. So it also works on a mounted file. */
  async #layDown ({ name, path }: Declaration): Promise<void> {
    const wanted: Buffer | null = await this.#db.get(Buffer.from(catalogKeys.file(name))) ?? null
    const [found, present] = [await unless(MISSING, stat(path)), await readSmall(path)]
    if (found?.isFile() === false && wanted === null) return
    if (present === undefined || hashOf(present) !== hashOf(wanted)) {
      const seen = await unless(MISSING, readFile(this.#hashPath(name), 'latin1'))
      if (present === undefined || (present !== null && hashOf(present) !== seen)) await this.#keep(name, path)
      const mode = found?.mode ?? 0o600
      if (wanted === null || (mode & 0o200) === 0) await rm(path, { force: true })
      await mkdir(dirname(path), { recursive: true })
      if (wanted !== null) await writeFile(path, wanted, { mode })
    }
    await this.#remember(name, wanted)
  }

  async #keep (name: string, path: string): Promise<void> {
    const folder = join(this.#layout.node, FILES_FOLDER)
    const kept = join(folder, `${name}.${new Date().toISOString().replaceAll(':', '-')}`)
    await syncDirectory(this.#layout.node, async () => { await mkdir(folder, { recursive: true, mode: 0o700 }) })
    await syncDirectory(folder, () => writeSynced(kept, createReadStream(path)))
    const message = `${path} differs from the cluster's file, which replaces it. This machine's copy is kept as ${kept}`
    this.#log.write('warn', message, { event: 'file-replaced', path })
  }

  /** A copy with this hash is only an earlier version of the cluster's, so it is replaced without a warning. */
  async #remember (name: string, contents: Buffer | null): Promise<void> {
    await mkdir(dirname(this.#hashPath(name)), { recursive: true, mode: 0o700 })
    await writeFile(this.#hashPath(name), hashOf(contents))
  }

  #hashPath (name: string): string { return join(this.#layout.node, FILES_FOLDER, `${name}.sha256`) }
}

function hashOf (contents: Buffer | null): string {
  return contents === null ? '' : createHash('sha256').update(contents).digest('hex')
}
