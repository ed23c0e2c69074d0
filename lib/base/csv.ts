/** CSV for the commands and the data page: RFC 4180, in UTF-8. */
import { stringifyExact } from './exact-number.ts'

export interface CsvOptions {
  /** @defaultValue `','` */
  readonly separator?: ',' | ';' | '\t' | undefined
  /** Applies to numbers, but not to those within JSON or text. @defaultValue `'.'` */
  readonly decimalMark?: '.' | ',' | undefined
  /** Leaves text as it is, for an import. A spreadsheet would run the formulas of such a file. @defaultValue `false` */
  readonly verbatim?: boolean | undefined
}

const NUMBER = /^-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?$/
const NEEDS_QUOTES = /^$|^\s|\s$|[",;\t\r\n]/
const LONE_SURROGATE = /\p{Surrogate}/u
const SIGN = '[=+\\-@\uff1d\uff0b\uff0d\uff20]'
const LEADING_FORMULA = new RegExp(`^(?:[\\t\\r]|\\s*${SIGN})`)
/**
 * A sign after any usual separator or a line break. A spreadsheet that expects another separator does not see the
 * quotes of the field, and begins a cell there. A negative number that would fill that cell is no formula.
 */
const INNER_FORMULA = new RegExp(
  `${SIGN}(?<=([,;\\t\\r\\n])[\\s"]*?.)(?!(?<=-)\\d+(?:[.,]\\d+)?(?:[eE][+-]?\\d+)?(?:$|[\\]}\\r\\n]|\\1))`, 'g'
)

export class CsvWriter {
  readonly separator: string
  readonly #decimalMark: string
  readonly #isVerbatim: boolean
  #guarded = 0
  #malformed = 0

  constructor ({ separator = ',', decimalMark = '.', verbatim = false }: CsvOptions = {}) {
    this.separator = separator
    this.#decimalMark = decimalMark
    this.#isVerbatim = verbatim
  }

  /** A sentence for each way in which values were changed so far. `remedies` say how the caller avoids each. */
  warnings (remedies: { readonly formulas: string, readonly surrogates: string }): string[] {
    const values = (count: number): string => count === 1 ? '1 value was' : `${count.toLocaleString('en')} values were`
    const changes = [
      [this.#guarded, "a ' was put before =, +, - or @, so that a spreadsheet runs no formula", remedies.formulas],
      [this.#malformed, 'half of a surrogate pair, which UTF-8 cannot hold, became U+FFFD', remedies.surrogates]
    ] as const
    return changes.flatMap(([count, how, remedy]) => count === 0 ? [] : `${values(count)} changed: ${how}. ${remedy}`)
  }

  /** The first line of a file. It begins with a byte order mark, without which Excel does not read UTF-8. */
  header (columns: readonly string[]): string {
    return `\ufeff${this.line(columns)}`
  }

  /** One record, with its line break. `isNumeric` marks the columns whose strings are numbers. */
  line (values: readonly unknown[], isNumeric?: readonly boolean[]): string {
    return this.join(values.map((value, at) => this.field(value, isNumeric?.[at])))
  }

  /** Joins results of `field()` into one record. */
  join (fields: readonly string[]): string {
    // Many readers skip an empty line.
    return `${fields.join(this.separator) || '""'}\r\n`
  }

  /** Null and undefined are empty; objects and arrays are JSON. */
  field (value: unknown, isNumeric = false): string {
    if (value === null || value === undefined) return ''
    const isJson = typeof value === 'object'
    const text = isJson ? stringifyExact(value) as string : String(value)
    if (NUMBER.test(text)) {
      const number = isNumeric || typeof value !== 'string' ? text.replace('.', this.#decimalMark) : text
      return number.includes(this.separator) ? `"${number}"` : number
    }
    const field = this.#isVerbatim ? text : isJson ? jsonWithoutFormulas(text) : textWithoutFormulas(text)
    if (!isJson && field !== text) this.#guarded++
    if (LONE_SURROGATE.test(field)) this.#malformed++
    return NEEDS_QUOTES.test(field) ? `"${field.replaceAll('"', '""')}"` : field
  }
}

function textWithoutFormulas (text: string): string {
  return (LEADING_FORMULA.test(text) ? "'" : '') + text.replace(INNER_FORMULA, "'$&")
}

/** In JSON, formula signs occur only inside strings, so escaping them preserves the value. */
function jsonWithoutFormulas (json: string): string {
  return json.replace(INNER_FORMULA, sign => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
