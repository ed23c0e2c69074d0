/** Relates keys of the database to the tables that they may belong to. A table's prefix is that of its rows. */
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { parseRow } from './keys.ts'

const META_SUFFIX = '.table!'
/** The longest prefix of a table or queue that the tools support. */
export const PREFIX_LENGTH_MAX = 4096
const SUBLEVELS_MAX = 10_000
const NAMED_MAX = 20

/** This warning names no table, because a token must not learn its sublevel's location. */
export const OWN_TABLE_WARNING =
  `This token's sublevel is a table, and its indexes were not updated. ${repairHint(['TABLE'])}`
export const UNKNOWN_TABLE_WARNING =
  `If these keys are rows of a table, its indexes were not updated. ${repairHint(['TABLE'])}`

export const metaPrefixOf = (prefix: string): string => prefix.slice(0, -1) + META_SUFFIX
export const definitionsKeyOf = (prefix: string): string => `${metaPrefixOf(prefix)}definitions`
export const descriptionKeyOf = (prefix: string): string => `${metaPrefixOf(prefix)}description`
export const rowsPrefixOf = (prefix: string): string => prefix.replace(/(?<!!)\.table!$/, '!')

/** The prefix of the innermost sublevel that a key is in; empty if it is in none. */
export function prefixOfKey (key: Uint8Array): string {
  if (key[0] !== 0x21) return ''
  const start = Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1', 0, PREFIX_LENGTH_MAX)
  return /^(?:![#-~]+!)+/.exec(start)?.[0] ?? ''
}

/** Whether the text at `definitionsKeyOf()` belongs to a table with indexes. Unparsable definitions may have some. */
export function hasIndexes (definitions: string | undefined): boolean {
  const indexes = parseRow(definitions)?.indexes
  return Array.isArray(indexes) ? indexes.length > 0 : definitions !== undefined
}

/** Finds the tables affected by raw writes, which bypass indexes. */
export class WrittenTables {
  readonly #prefixes = new Set<string>()

  add (key: Uint8Array): this {
    const prefix = prefixOfKey(key)
    if (prefix !== '' && this.#prefixes.size < SUBLEVELS_MAX) this.#prefixes.add(rowsPrefixOf(prefix))
    return this
  }

  /** Returns a repair hint for each table. It never rejects, because the writes have succeeded. */
  async warning (exist: (keys: string[]) => Promise<boolean[]>): Promise<string | undefined> {
    if (this.#prefixes.size === 0) return undefined
    const prefixes = [...this.#prefixes]
    const found = await exist(prefixes.map(definitionsKeyOf)).catch(() => null)
    if (found === null) return UNKNOWN_TABLE_WARNING
    const tables = prefixes.filter((_, i) => found[i])
    const lines = tables.slice(0, NAMED_MAX).map(sublevelNames)
      .map(names => `The indexes of the table ${quoted(names.join(' > '))} were not updated. ${repairHint(names)}`)
    if (tables.length > NAMED_MAX) lines.push(`Further tables that need this repair: ${tables.length - NAMED_MAX}`)
    return lines.join('\n') || undefined
  }
}

function repairHint (names: readonly string[]): string {
  const words = names.map(name => /^[\w./-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`)
  const sublevels = words.slice(0, -1).map(word => ` --sublevel ${word}`).join('')
  return `Call its check(), or run: quorum-level tables NODE ${words.at(-1)}${sublevels} --repair`
}
