/** Searches rows for a substring. No index helps, so each request examines a limited number of rows. */
import { isObject } from '../table/keys.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { counted } from '../monitor/format.ts'
import { text, fieldError } from './fields.ts'
import { assertRowParsable } from './guarded-snapshot.ts'
import { quoteNumbers } from './json-numbers.ts'
import type { Warning } from './protocol.ts'
import { adminLimits } from './protocol.ts'
import { childOf } from './row-paths.ts'
import type { ScannedEntry } from './table-snapshot.ts'
import { excerptOf } from './typed-values.ts'

const TEXT_LENGTH_MAX = 256
/** The name under which the tools show the key of a table without key fields. */
const KEY_FIELD = '(key)'
/** The memory factor for a parsed row and the lists of its values. */
const ROW_COPIES = 1.5
const NON_ASCII = /[\u0080-\uffff]/
/** Latin, Greek and Cyrillic accents. In other scripts, marks are vowels or change the letter. */
const ACCENTS = /(?<=\p{L})[\u0300-\u036f]+/gu
/** Normalization sorts each run of marks in quadratic time, so a joiner ends a run after 30 marks, as in UAX #15. */
const MANY_MARKS = /\p{M}{30}(?=\p{M})/gu
/** A long text is folded in pieces of about this length, since folding takes many times its memory. */
const PIECE_LENGTH = 2 ** 16
/** Any character but those that combine with the one before: marks, and the vowels and final consonants of Hangul. */
const PIECE_START = /[^\p{M}\u1160-\u11ff]/gu
/** Unicode does not decompose these capitals. */
const plainLetters: Readonly<Record<string, string>> = { Ø: 'O', Ł: 'L', Đ: 'D', Ħ: 'H', ẞ: 'SS' }
const UNDECOMPOSED = new RegExp(`[${Object.keys(plainLetters).join('')}]`, 'g')

/** Reads the field `contains` or `field` of a request. */
export function searchText (json: unknown, name: string): string {
  if (text(json, name).length <= TEXT_LENGTH_MAX) return json as string
  throw fieldError(name, `at most ${TEXT_LENGTH_MAX} characters long`)
}

export class SearchStep {
  examined = 0
  readonly #table: StoredTable
  readonly #wanted: string
  readonly #wantedLetters: string
  readonly #field: string | undefined
  readonly #searchesKey: boolean
  #length = 0
  #hasSeenField = false

  constructor (table: StoredTable, contains: string, field: string | undefined) {
    this.#table = table
    this.#wanted = fold(contains)
    this.#wantedLetters = withoutAccents(this.#wanted)
    this.#field = field
    this.#searchesKey = table.key === null && (field === undefined || field === KEY_FIELD)
  }

  get isOver (): boolean {
    return this.examined >= adminLimits.searchRows || this.#length >= adminLimits.searchLength
  }

  /** Warns if no row had the field, since a typo would look like no match. */
  get warnings (): Warning[] {
    if (this.#field === undefined || this.#hasSeenField || this.#searchesKey || this.examined === 0) return []
    return [{ message: `The field ${excerptOf(this.#field)} is not in the first ${counted(this.examined, 'row')}.` }]
  }

  /** Whether the entry's row matches. An entry without a row counts as examined, too. */
  examine ({ position, key, text }: ScannedEntry): boolean {
    this.examined++
    this.#length += position.length + (text?.length ?? 0)
    if (text === undefined) return false
    if (this.#searchesKey && this.#matches(key)) return true
    // Quote numbers, so that their exact digits are searched.
    const quoted = quoteNumbers(text, () => true)
    assertRowParsable(this.#table, key, quoted, ROW_COPIES)
    const row: unknown = JSON.parse(quoted)
    const pending = this.#field === undefined ? [row] : valuesAt(row, this.#field)
    this.#hasSeenField ||= pending.length > 0
    // A recursion could exhaust the stack.
    while (pending.length > 0) {
      const value = pending.pop()
      if (typeof value === 'string' && this.#matches(value)) return true
      if (typeof value === 'object') for (const inner of Object.values(value ?? {})) pending.push(inner)
    }
    return false
  }

  #matches (text: string): boolean {
    let [folded, letters] = ['', '']
    for (let start = 0, end; start < text.length; start = end) {
      end = pieceEnd(text, start)
      const piece = fold(text.slice(start, end))
      // Also match with accents: the search text may begin with one, which `withoutAccents()` would not strip.
      folded = folded.slice(-this.#wanted.length) + piece
      if (folded.includes(this.#wanted)) return true
      letters = letters.slice(-this.#wantedLetters.length) + withoutAccents(piece)
      if (letters.includes(this.#wantedLetters)) return true
    }
    return false
  }
}

function pieceEnd (text: string, start: number): number {
  const end = start + PIECE_LENGTH
  if (end >= text.length) return text.length
  PIECE_START.lastIndex = (text.codePointAt(end - 1) as number) > 0xffff ? end + 1 : end
  return PIECE_START.exec(text)?.index ?? text.length
}

/** Folds to upper case, because in lower case a sigma depends on its position in the word, and ß differs from ss. */
function fold (text: string): string {
  return (NON_ASCII.test(text) ? text.replace(MANY_MARKS, '$&\u034f').normalize() : text).toUpperCase()
}

function withoutAccents (folded: string): string {
  if (!NON_ASCII.test(folded)) return folded
  return folded.normalize('NFD').replace(ACCENTS, '').normalize()
    .replace(UNDECOMPOSED, letter => plainLetters[letter] as string)
}

/** A name that follows an array is a position in it, or a field of each of its elements. */
function valuesAt (row: unknown, path: string): unknown[] {
  const names = isObject(row) && Object.hasOwn(row, path) ? [path] : path.split('.')
  return names.reduce((parents: unknown[], name) => parents
    .flatMap(parent => Array.isArray(parent) && !/^\d+$/.test(name) ? parent : [parent])
    .map(parent => childOf(parent, name))
    .filter(value => value !== undefined), [row])
}
