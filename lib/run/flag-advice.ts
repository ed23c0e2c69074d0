/** Which flag an undeclared path needs. Each piece of advice can be pasted, and gives up no Level directory. */
import { opendir } from 'node:fs/promises'
import { homedir } from 'node:os'
import { basename, dirname, join, relative } from 'node:path'
import { unless } from '../files/disk.ts'
import { CATALOG } from './catalog.ts'
import type { Layout } from './declarations.ts'
import { covers, isWithin, realPathSync } from './file-rules.ts'
import { NOT_SEARCHED } from './placeholder.ts'
import { childOn, UNLISTED } from './stray-files.ts'

const NAME_LENGTH_MAX = 90

/** The commands that remove a `--file` from the cluster. */
export function commandsToDrop (name: string): string {
  return ['declared', 'file']
    .map(type => `'quorum-level del NODE ${type}/${name} --sublevel ${CATALOG} --yes'`)
    .join(' and ')
}

/** Yields the databases and placeholders at or below a path. */
export async function * levelDirectoriesIn (folder: string): AsyncGenerator<string> {
  const folders: string[] = []
  let isLevel = false
  for await (const entry of await unless(UNLISTED, opendir(folder)) ?? []) {
    if (!entry.isDirectory()) isLevel ||= entry.name === 'CURRENT'
    else if (!NOT_SEARCHED.has(entry.name)) folders.push(join(folder, entry.name))
  }
  if (isLevel) yield folder
  for (const child of folders) yield * levelDirectoriesIn(child)
}

export class FlagAdvice {
  readonly #layout: Layout
  /** The path of each name that is declared, or was advised. */
  readonly #names: Map<string, string>
  /** A folder of uploads may be large, so each is searched once. */
  readonly #searches = new Map<string, Promise<boolean>>()

  constructor (layout: Layout) {
    this.#layout = layout
    this.#names = new Map(layout.all.map(({ name, path }) => [name, path]))
  }

  /** `isWhole`: it may be a small file that is only ever written as a whole. */
  async onFile (path: string, isWhole: boolean): Promise<string> {
    const local = await this.#localFor(path)
    if (local === undefined) {
      return "no one flag covers that. Stop this supervisor, run 'quorum-level program unpin NODE', and start it " +
        "with a pattern for the files that may be lost, like --local './*.log'"
    }
    const asLocal = `--local ${quote(this.#typed(local))} if it may be lost`
    if (!isWhole || path.includes('*')) return `add ${asLocal}`
    return `add --file ${this.#named(path)} if the program writes it whole, or ${asLocal}`
  }

  /** For a Level directory within a declared one. */
  onDirectory (path: string): string {
    return `it is a Level directory of its own, so add --level ${this.#named(path)}`
  }

  /** For a `--file` that cannot be replicated. */
  onDeclaredFile (path: string): string {
    const name = this.#layout.files.find(one => one.path === path)?.name ?? ''
    return `If it may be lost, run ${commandsToDrop(name)}. Then restart each supervisor, this one first, with ` +
      `--local ${quote(this.#typed(path))} in place of its --file`
  }

  /** One flag should cover all uploads or logs, so it names their outermost folder that holds no code and no data. */
  async #localFor (path: string): Promise<string | undefined> {
    const layout = this.#layout
    const own = [layout.cwd, realPathSync(homedir()), ...layout.replicated.map(({ path }) => path)]
    const [inner] = own.filter(one => isWithin(one, path)).sort((a, b) => b.length - a.length)
    for (let local = inner === undefined ? dirname(path) : childOn(inner, path); ; local = childOn(local, path)) {
      const holdsOwn = covers(local, join(layout.cwd, '\0')) || own.some(one => isWithin(local, one))
      if (!holdsOwn && !await this.#holdsLevel(local)) {
        // The program may yet create a directory there, which a pattern leaves replicated.
        return local !== path && layout.ownerOf(local)?.kind === 'folder' ? join(local, '*') : local
      }
      if (local === path) return undefined
    }
  }

  #holdsLevel (folder: string): Promise<boolean> {
    const search = async (): Promise<boolean> => (await levelDirectoriesIn(folder).next()).done !== true
    return this.#searches.getOrInsertComputed(folder, search)
  }

  /** The value of a flag that takes `[NAME=]PATH`, with a name if the default is invalid or taken. */
  #named (path: string): string {
    const stem = basename(path)
      .replace(/[^\w.@+-]+/g, '_')
      .replace(/^(?=quorum-level|locks$|-)/, '_')
      .slice(0, NAME_LENGTH_MAX)
    let name = stem
    for (let i = 2; this.#names.getOrInsert(name, path) !== path; i++) name = `${stem}-${i}`
    return quote(name === basename(path) ? this.#typed(path) : `${name}=${this.#typed(path)}`)
  }

  #typed (path: string): string {
    const { cwd } = this.#layout
    return isWithin(cwd, path) ? `./${relative(cwd, path)}` : path
  }
}

/** One word for a shell. */
export function quote (text: string): string {
  return /^[\w./@+=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
