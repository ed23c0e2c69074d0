import { access, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

/** Has the newest names, one per line. It is only a hint, and may be lost, torn or out of date. */
const HINT_FILE = '.recent'
const HINT_NAMES = 100
/** A smaller directory is just listed, and has no hint. */
export const LARGE = 10_000
/** Looking for one file takes as long as listing so many. */
const LOOKUP_COST = 30
const KNOWN_MAX = 100_000

/**
 * A directory can only be listed whole, which takes longer each day. So whoever adds a file to a large one notes its
 * name, and others list it again only if it has changed in a way that the note does not explain.
 */
export class RecentNames {
  readonly #path: string
  /** How many files the directory has, about. */
  #count = 0
  /** The names from `first` on, in order, and what the directory and its hint were like then. */
  #known: { first: string, names: string[], changed: number, newest: string } | null = null

  constructor (path: string) {
    this.#path = path
  }

  onListed (names: readonly string[]): void { this.#count = names.length }

  async onCreated (name: string): Promise<void> {
    if (++this.#count < LARGE) return
    const names = [...await this.#readHint(), name].slice(-HINT_NAMES)
    // Without it, the others only list more often.
    await Promise.allSettled([writeFile(join(this.#path, HINT_FILE), names.map(name => `${name}\n`).join(''))])
  }

  /** The names from `first` on. Each was seen to exist in this call. `list` lists all. */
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

  /** One at a time: this may use only one thread of the pool. */
  async #exist (names: readonly string[]): Promise<boolean> {
    for (const name of names) {
      const [found] = await Promise.allSettled([access(join(this.#path, name))])
      if (found.status === 'rejected') return false
    }
    return true
  }

  /** Whole lines only. */
  async #readHint (): Promise<string[]> {
    const [text] = await Promise.allSettled([readFile(join(this.#path, HINT_FILE), 'utf8')])
    const lines = text.status === 'fulfilled' ? text.value.split('\n').slice(0, -1) : []
    return lines.filter(name => /^\w[\w.-]*$/.test(name))
  }
}
