import { access, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

/** Lists the newest file names, one per line. May be missing, torn or stale. */
const HINT_FILE = '.recent'
const HINT_NAMES = 100
/** Directories with fewer files are simply listed, and have no hint file. */
export const LARGE = 10_000
/** Checking one file's existence costs as much as listing this many. */
const LOOKUP_COST = 30
const KNOWN_MAX = 100_000

/**
 * Avoids full listings of a large directory. Writers add each new name to a hint file, and readers list again only
 * after a change that the hint does not explain.
 */
export class RecentNames {
  readonly #path: string
  /** The directory's approximate file count. */
  #count = 0
  /** The cached sorted names from `first` on, with the directory's mtime and the newest hint at that time. */
  #known: { first: string, names: string[], changed: number, newest: string } | null = null

  constructor (path: string) {
    this.#path = path
  }

  onListed (names: readonly string[]): void { this.#count = names.length }

  async onCreated (name: string): Promise<void> {
    if (++this.#count < LARGE) return
    const names = [...await this.#readHint(), name].slice(-HINT_NAMES)
    // Ignore failures: without the hint, readers only list more often.
    await Promise.allSettled([writeFile(join(this.#path, HINT_FILE), names.map(name => `${name}\n`).join(''))])
  }

  /** Returns the names from `first` on, each confirmed to exist. `list` does a full listing. */
  async from (first: string, list: () => Promise<string[]>): Promise<string[]> {
    const isWanted = (name: string): boolean => name >= first
    if (this.#count < LARGE) return (await list()).filter(isWanted)
    const [directory] = await Promise.allSettled([stat(this.#path)])
    const changed = directory.status === 'fulfilled' ? directory.value.mtimeMs : NaN
    const hint = await this.#readHint()
    const newest = hint.at(-1) ?? ''
    const known = this.#known
    const added = known === null || !hint.includes(known.newest) ? [] : hint.slice(hint.lastIndexOf(known.newest) + 1)
    if (known !== null && known.first <= first && (added.length > 0 || changed === known.changed)) {
      const names = [...new Set([...known.names, ...added])].sort().slice(-KNOWN_MAX)
      this.#count += added.length
      this.#known = { first: names.length < KNOWN_MAX ? known.first : names[0] as string, names, changed, newest }
      const wanted = names.filter(isWanted)
      if (LOOKUP_COST * wanted.length < this.#count && await this.#exist(wanted)) return wanted
    }
    const all = await list()
    const lowest = known !== null && known.first < first ? known.first : first
    this.#known = { first: lowest, names: all.filter(name => name >= lowest).sort(), changed, newest }
    return all.filter(isWanted)
  }

  /** Checks the files sequentially, to occupy only one libuv thread. */
  async #exist (names: readonly string[]): Promise<boolean> {
    for (const name of names) {
      const [found] = await Promise.allSettled([access(join(this.#path, name))])
      if (found.status === 'rejected') return false
    }
    return true
  }

  /** Ignores an incomplete last line. */
  async #readHint (): Promise<string[]> {
    const [text] = await Promise.allSettled([readFile(join(this.#path, HINT_FILE), 'utf8')])
    const lines = text.status === 'fulfilled' ? text.value.split('\n').slice(0, -1) : []
    return lines.filter(name => /^\w[\w.-]*$/.test(name))
  }
}
