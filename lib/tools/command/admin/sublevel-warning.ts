import { definitionsKeyOf, prefixOfKey, rowsPrefixOf } from '../../../add-ons/table/table-prefixes.ts'
import { quoted } from '../../../base/quoted.ts'
import { sublevelNames } from '../../../base/sublevel-prefix.ts'
import type { AdminClient } from './client.ts'

/** Limits on the collected prefixes, which must fit into one request. */
const PREFIXES_MAX = 10_000
const PREFIX_CHARS_MAX = 2 ** 20
const NAMED_MAX = 20

/** Finds the tables and other sublevels that a range touches. */
export class AffectedSublevels {
  /** The prefix of the sublevel that the command was given. */
  readonly #own: string
  /** Each key's innermost sublevel, since a table may be at any depth. */
  readonly #prefixes = new Set<string>()
  /** The direct child sublevels, tracked separately so that nested ones cannot crowd them out. */
  readonly #children = new Set<string>()
  #chars = 0
  #isPartial = false

  constructor (own: string) {
    this.#own = own
  }

  add (key: Uint8Array): void {
    const prefix = prefixOfKey(key)
    if (prefix === '' || this.#prefixes.has(prefix)) return
    if (prefix.length > this.#own.length && this.#children.size < PREFIXES_MAX) {
      this.#children.add(prefix.slice(0, prefix.indexOf('!', this.#own.length + 1) + 1))
    }
    this.#isPartial ||= this.#prefixes.size >= PREFIXES_MAX || (this.#chars += prefix.length) > PREFIX_CHARS_MAX
    if (!this.#isPartial) this.#prefixes.add(prefix)
  }

  /** Returns any warnings for a deletion's confirmation prompt. */
  async deletionWarning (client: AdminClient): Promise<string> {
    const [prefixes, found]: [string[], boolean[]] = [[...this.#prefixes].map(rowsPrefixOf), []]
    if (prefixes.length === 0) return ''
    await client.call('get', { keys: prefixes.map(definitionsKeyOf) }, ({ value }) => { found.push(value !== null) })
    const tables = new Set(prefixes.filter((_, i) => found[i]))
    const others = [...this.#children].filter(prefix => !tables.has(rowsPrefixOf(prefix)))
    const rest = this.#isPartial ? '\nThe range has too many sublevels to check them all, so it may have more' : ''
    return lineOf('table', [...tables]) + lineOf('sublevel', others) + rest
  }
}

function lineOf (kind: string, prefixes: readonly string[]): string {
  if (prefixes.length === 0) return ''
  const names = prefixes.slice(0, NAMED_MAX).map(prefix => quoted(sublevelNames(prefix).join(' > '))).join(', ')
  const more = prefixes.length > NAMED_MAX ? `, and ${prefixes.length - NAMED_MAX} more` : ''
  return `\nThis deletes keys of the ${kind}${prefixes.length > 1 ? 's' : ''} ${names}${more}`
}
