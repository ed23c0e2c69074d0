/**
 * Finds a real LevelDB that the program writes to without the supervisor. At a replicated path, any counts, whoever
 * made it. Elsewhere, one counts only while a process of the program with one of Level's addons has it open.
 */
import { readdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { unless } from '../files/disk.ts'
import type { Layout } from './declarations.ts'
import { openFilesOf, readProc } from './open-files.ts'
import { contentsOf, listDirectories, NOT_SEARCHED } from './placeholder.ts'
import type { Processes } from './processes/processes.ts'

/** The folders that one check lists. */
const FOLDERS_PER_CHECK = 20
/** A search of the declared folders begins at most at every third check. */
const CHECKS_PER_SEARCH = 3

export class Bypasses {
  readonly #layout: Layout
  readonly #isKnown: (name: string) => boolean
  /** The folders that the current search has yet to list. */
  readonly #unlisted: string[] = []
  #checks = 0

  /** `isKnown()` says whether the cluster has a directory. `Directories` checks the placeholders of those. */
  constructor (layout: Layout, isKnown: (name: string) => boolean) {
    this.#layout = layout
    this.#isKnown = isKnown
  }

  /** Call it once a second. Rejects at a bypass. */
  async check (processes: Processes): Promise<void> {
    await this.#checkLocks(processes)
    await this.#searchFolders()
  }

  /** Searches all replicated paths, since a short job may have run just before the term's end. */
  async checkAll (): Promise<void> {
    for (const { path, contents } of await listDirectories(this.#layout)) if (contents === 'database') throw made(path)
  }

  /** Only Linux lists the locks. */
  async #checkLocks (processes: Processes): Promise<void> {
    const holders = (await readProc('locks')).matchAll(/POSIX +ADVISORY +WRITE +(\d+)/g)
    for (const pid of new Set(Array.from(holders, ([, pid = '']) => pid))) {
      if (Number(pid) === process.pid || !processes.has(Number(pid))) continue
      const files = new Set((await openFilesOf(pid)).values())
      for (const file of files) {
        const path = dirname(file)
        if (!file.endsWith('/LOCK') || !files.has(`${path}/LOG`)) continue
        const owner = this.#layout.ownerOf(path)
        if (owner === undefined ? await hasLevelAddon(pid) : owner.kind !== 'local') throw opened(path)
      }
    }
  }

  /** No placeholder keeps a real LevelDB from a new path in a folder, and a short job is gone before the next check. */
  async #searchFolders (): Promise<void> {
    const [layout, unlisted] = [this.#layout, this.#unlisted]
    if (++this.#checks % CHECKS_PER_SEARCH === 0 && unlisted.length === 0) {
      for (const { kind, path } of layout.replicated) if (kind === 'folder') unlisted.push(path)
    }
    for (let count = 0, path; count < FOLDERS_PER_CHECK && (path = unlisted.pop()) !== undefined; count++) {
      const entries = await unless(['ENOENT', 'ENOTDIR', 'ENAMETOOLONG'], readdir(path, { withFileTypes: true })) ?? []
      if (entries.some(({ name }) => name === 'CURRENT') && contentsOf(path) === 'database') throw made(path)
      const owner = layout.ownerOf(path)
      for (const entry of entries) {
        const child = join(path, entry.name)
        if (!entry.isDirectory() || NOT_SEARCHED.has(entry.name) || layout.ownerOf(child) !== owner) continue
        if (!this.#isKnown(layout.nameAt(child) as string)) unlisted.push(child)
      }
    }
  }
}

/** A browser keeps its profile in LevelDBs of its own. Goes by a function's name, since a bundler renames files. */
async function hasLevelAddon (pid: string): Promise<boolean> {
  const mapped = Buffer.from(await readProc(`${pid}/maps`), 'latin1').toString()
  for (const file of new Set(mapped.match(/\/.*\.node(?=( \(deleted\))?$)/gm))) {
    // An addon that a deployment has deleted cannot be ruled out.
    if ((await unless(['ENOENT', 'EACCES'], readFile(file)))?.includes('db_open') ?? true) return true
  }
  return false
}

const ADVICE =
  "The program must run on Node.js, and a script that replaces NODE_OPTIONS must call 'node' without a path"

function opened (path: string): Error {
  return new Error(
    `It has opened ${path} with a LevelDB that was not intercepted, so those writes are not replicated. ${ADVICE}`
  )
}

function made (path: string): Error {
  return new Error(`${path} holds a real LevelDB, whose writes are not replicated. Move it away. ${ADVICE}`)
}
