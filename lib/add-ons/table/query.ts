/** Turns the options of a query into a range of keys, and positions in that range into cursors. */
import { codes } from '../../base/errors.ts'
import { hintFor } from '../../base/options.ts'
import { quoted } from '../../base/quoted.ts'
import { toBytes } from '../../database/formats.ts'
import { compareBytes } from '../../wire/bytes.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { Declaration } from './definitions.ts'
import { PRIMARY } from './definitions.ts'
import { invalidKey, TableError } from './errors.ts'
import { encodeKey, encodeTerm, isKeyValue, isTerm, KEY_VALUE, rangeOf, rangeOfType } from './keys.ts'
import type { Term } from './types.ts'

const BOUNDS = ['gt', 'gte', 'lt', 'lte'] as const

type Conditions = { eq?: unknown, after?: unknown, reverse?: boolean } & { [Bound in typeof BOUNDS[number]]?: unknown }

/** A value of a query or a key, as it would be stored. */
function asJson (value: unknown): unknown {
  return value instanceof Date ? value.toJSON() ?? undefined : value
}

/** The key of a row, or with fewer values a prefix. A table without `key` has the strings of its caller. */
export function encodeGivenKey (fields: readonly string[] | null, given: readonly unknown[]): string {
  const values = Array.from(given, asJson)
  if (!values.every(isKeyValue)) throw invalidKey(`Each value of a key must be ${KEY_VALUE}`)
  if (fields !== null) return encodeKey(values, fields.length)
  if (values.some(value => typeof value !== 'string')) throw invalidKey("A table without 'key' has strings as keys")
  return values.join('')
}

function encodeGivenTerms (given: readonly unknown[]): string {
  const terms = Array.from(given, asJson)
  if (!terms.every(isTerm)) throw invalidKey('Each value in a query must be a string, number, boolean, Date or null')
  return (terms as Term[]).map(encodeTerm).join('')
}

/** A half-open range of an index, without the index's prefix. It only ever shrinks. */
export class QueryRange {
  readonly name: string
  readonly reverse: boolean
  gte = ''
  /** Undefined: to the end of the index. */
  lt: string | undefined
  /** What all keys in the range begin with, and cursors leave out. */
  readonly #prefix: string

  constructor ({ key, indexes }: Declaration, name: string, query: Conditions) {
    const isPrimary = name === PRIMARY
    const count = isPrimary ? key?.length ?? 1 : indexes.find(index => index.name === name)?.fields.length
    if (count === undefined) {
      const hint = hintFor(String(name), indexes.map(index => index.name))
      throw new TypeError(`The table declares no index ${quoted(String(name))}${hint}`)
    }
    const { eq = [], after, reverse = false } = query
    const bounds = BOUNDS.filter(bound => query[bound] !== undefined)
    if (!Array.isArray(eq) || eq.length > count) throw invalidKey(`'eq' must be an array of at most ${count} values`)
    if (bounds.length > 0 && eq.length === count) throw invalidKey("'eq' leaves no field for the bounds")
    if (bounds.length > 0 && isPrimary && eq.length < count - 1) {
      throw invalidKey("Only the last field of a key takes bounds: put the others into 'eq', or use an index")
    }
    const encode = (values: unknown[]): string => isPrimary ? encodeGivenKey(key, values) : encodeGivenTerms(values)
    // The first key after all that begin with these values. A whole row key has no terminator.
    const endOf = (values: unknown[]): string =>
      isPrimary && values.length === count ? `${encode(values)}\0` : rangeOf(encode(values)).lt

    this.name = name
    this.reverse = reverse
    this.gte = this.#prefix = encode(eq)
    if (eq.length > 0) this.lt = endOf(eq)
    for (const bound of bounds) {
      const values = [...eq, query[bound]]
      const limit = bound === 'gt' || bound === 'lte' ? endOf(values) : encode(values)
      if (bound.startsWith('g')) this.#raise(limit)
      else this.#lower(limit)
      const term = asJson(query[bound]) as Term
      if (isPrimary || term === null) continue
      // As in SQL, `lt: 5` does not match null.
      const { gte, lt } = rangeOfType(term)
      this.#raise(this.#prefix + gte)
      this.#lower(this.#prefix + lt)
    }
    if (after != null) this.continueAfter(this.#positionOf(after))
  }

  get isEmpty (): boolean {
    return this.lt !== undefined && !isBefore(this.gte, this.lt)
  }

  continueAfter (position: string): void {
    if (this.reverse) this.#lower(position)
    else this.#raise(`${position}\0`)
  }

  /** The checksum catches a damaged cursor, or one of another query. A forged one can only shrink the range. */
  cursorAt (position: string): string {
    const checksum = crc32c(toBytes(JSON.stringify([this.name, this.reverse, position])))
    const bytes = toBytes(checksum.toString(16).padStart(8, '0') + position.slice(this.#prefix.length))
    let binary = ''
    for (const byte of bytes) binary += String.fromCharCode(byte)
    return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
  }

  #positionOf (cursor: unknown): string {
    if (typeof cursor === 'string' && /^[\w-]{11,100000}$/.test(cursor) && cursor.length % 4 !== 1) {
      const bytes = Uint8Array.from(atob(cursor.replaceAll('-', '+').replaceAll('_', '/')), char => char.charCodeAt(0))
      const position = this.#prefix + new TextDecoder().decode(bytes).slice(8)
      if (this.cursorAt(position) === cursor) return position
    }
    const message = "The option 'after' must be the cursor of a page with the same index, 'eq' and direction"
    throw new TableError(codes.invalidCursor, message, { index: this.name })
  }

  #raise (gte: string): void {
    if (isBefore(this.gte, gte)) this.gte = gte
  }

  #lower (lt: string): void {
    if (this.lt === undefined || isBefore(lt, this.lt)) this.lt = lt
  }
}

/** In the order of the store, which is not that of JavaScript's strings. */
function isBefore (a: string, b: string): boolean {
  return compareBytes(toBytes(a), toBytes(b)) < 0
}
