/** The meanings of a text that a person has typed. Which of them applies depends on the field. */
import { quoted } from '../../base/quoted.ts'
import { PRIMARY } from '../table/definitions.ts'
import { invalidKey } from '../table/errors.ts'
import { isKeyValue, isObject } from '../table/keys.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { withDetails } from './job.ts'
import type { DescribedField } from './protocol.ts'

const LITERAL = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/
const NUMBER = /^(?:\+|(-|\u2212))?(\d+(?:\.\d*)?|\.\d+)([eE][+-]?\d+)?$/
const TYPE_SUFFIX = /^(.*)::(string|number|boolean|null)$/s
/** Bounds the reads when many index fields hold both strings and numbers. */
const TUPLES_MAX = 16

const typeNames: Readonly<Record<string, string>> = {
  string: 'text',
  number: 'a number',
  integer: 'a whole number',
  boolean: 'true or false',
  array: 'an array',
  object: 'an object'
}

export interface Interpretations {
  readonly meanings: readonly unknown[]
  /** The fallback if `meanings` is empty, or only a string that the index lacks. */
  readonly otherwise?: () => Promise<unknown>
  /** Whether the fallback also replaces a value of another type that the index lacks. */
  readonly isForced?: boolean
}

/**
 * Resolves each hand-typed value of `eq`, such as `7` for a number or a string, to the type that the index contains,
 * and rejects if it contains both. `exists` tells whether a query matches an entry. `read` lists the meanings of a
 * value, given the values resolved before it.
 */
export async function resolveTyped (
  table: StoredTable,
  index: string,
  query: { eq: readonly unknown[] },
  exists: (query: { eq: unknown[] }) => Promise<boolean>,
  read = (given: unknown, _before: unknown[]): Interpretations => ({ meanings: meaningsOf(given) })
): Promise<{ eq: unknown[] }> {
  const canBeStored = (value: unknown): boolean =>
    index !== PRIMARY || typeof value === 'string' || (table.key !== null && isKeyValue(value))
  let tuples: unknown[][] = [[]]
  for (const given of query.eq) {
    const [before = []] = tuples
    const { meanings, otherwise, isForced = false } = read(given, before)
    const values = meanings.length > 1 ? meanings.filter(canBeStored) : meanings
    const all = tuples.flatMap(tuple => values.map(value => [...tuple, value]))
    tuples = all.length === 1 && otherwise === undefined ? all : await existing(all, eq => exists({ eq }))
    const isOpen = otherwise !== undefined && (isForced || values.every(value => typeof value === 'string'))
    if (tuples.length === 0) tuples = [[...before, isOpen ? await otherwise() : values[0]]]
    if (tuples.length > TUPLES_MAX) break
  }
  const [eq = [], other] = tuples
  if (other !== undefined) throw ambiguous(query.eq[eq.findIndex((value, i) => value !== other[i])])
  return { eq }
}

export async function existing<Value> (all: Value[], exists: (value: Value) => Promise<boolean>): Promise<Value[]> {
  const found: Value[] = []
  for (const value of all) if (await exists(value)) found.push(value)
  return found
}

export function ambiguous (given: unknown): Error {
  const { typed } = given as { typed: string }
  const choices = meaningsOf(given).map(value => `${typed}::${typeOf(value)}`)
  return withDetails(invalidKey(`The table has both types here: write ${choices.join(' or ')}`), { typed, choices })
}

/** The error for a value of a key or a query whose type the field's description excludes; else undefined. */
export function excludedTypeError (
  { name, described: { types } }: { name: string, described: Pick<DescribedField, 'types'> }, value: unknown
): Error | undefined {
  const type = typeOf(value)
  if (types === undefined || !['string', 'number', 'boolean'].includes(type)) return undefined
  if (types.includes(type) || (type === 'number' && types.includes('integer'))) return undefined
  return invalidKey(`${name} is ${types.map(nameOfType).join(' or ')}, not ${nameOfType(type)}: convert the value`)
}

export function typeOf (value: unknown): string {
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value
}

export function nameOfType (type: string): string {
  return typeNames[type] ?? type
}

export function excerptOf (text: string): string {
  return quoted(text.length > 64 ? `${text.slice(0, 64)}…` : text)
}

/** The text of `{ typed }`; undefined for a plain value, and for a text that names its type, as `17::number` does. */
export function untaggedTextOf (given: unknown): string | undefined {
  return isObject(given) && typeof given.typed === 'string' && !TYPE_SUFFIX.test(given.typed) ? given.typed : undefined
}

/** Lists a query value's interpretations: its JSON literal, if any, and then the string. */
export function meaningsOf (given: unknown): unknown[] {
  if (!isObject(given) || typeof given.typed !== 'string') return [given]
  const [, text = given.typed, type] = TYPE_SUFFIX.exec(given.typed) ?? []
  const all = LITERAL.test(text) ? [JSON.parse(text), text] : [text]
  const meanings = all.filter(value => type === undefined || typeOf(value) === type)
  if (meanings.length === 0) throw invalidKey(`${excerptOf(text)} is no ${type}`)
  return meanings
}

/** The JSON of a number that can mean only one thing, such as `+5`, `.5` or `007`; else undefined. */
export function numberJsonOf (text: string): string | undefined {
  const [, minus, digits, exponent = ''] = NUMBER.exec(text.trim()) ?? []
  if (digits === undefined) return undefined
  return (minus === undefined ? '' : '-') + `0${digits}`.replace(/^0+(?=\d)|\.$/g, '') + exponent
}

/** Whether a text that is not a number was probably meant as one, or as a date: `1,000`, `$5` or `31/01/2026`. */
export function resemblesNumber (text: string): boolean {
  return /\d/.test(text) && !/\p{L}/u.test(text)
}

export function whyNoNumber (text: string): string {
  // In one country 1,000 is a thousand, and in the next it is one.
  const remedy = /^[-+]?\d[\d.,'’_\s]*$/.test(text)
    ? 'write it without separators between the thousands, and with a point before the decimals'
    : 'write one like -1234.5'
  return `${excerptOf(text)} is not a number: ${remedy}`
}
