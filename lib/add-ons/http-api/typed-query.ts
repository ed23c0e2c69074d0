/**
 * Gives each value of a query the type of its field, so that `17` finds the number or the string, and a date covers its
 * day. The table's description decides the type, or else the values in the index.
 */
import { invalidKey } from '../table/errors.ts'
import { isTerm } from '../table/keys.ts'
import type { RangeOptions } from '../table/query.ts'
import { QueryRange } from '../table/query.ts'
import type { Bound } from './bound-warnings.ts'
import { boundWarnings, conversionWarnings, noDateWarnings, roundingWarnings } from './bound-warnings.ts'
import { allows } from './described-fields.ts'
import type { OrderedType, QueryTarget } from './index-field.ts'
import { IndexField } from './index-field.ts'
import type { Warning } from './protocol.ts'
import { readAsOf } from './read-as.ts'
import type { Period } from '../table/times.ts'
import {
  hasStoredForm, instantOf, MILLISECONDS, normalTimeOf, periodOf, storedFormOf, TIME_EXAMPLE
} from '../table/times.ts'
import {
  ambiguous, excerptOf, excludedTypeError, existing, meaningsOf, nameOfType, numberJsonOf, untaggedTextOf,
  resemblesNumber, resolveTyped, typeOf, whyNoNumber
} from './typed-values.ts'

const BOUND_NAMES = ['gt', 'gte', 'lt', 'lte'] as const

type Query = RangeOptions & { eq: unknown[] }

interface ResolvedQuery {
  /** The query with every `{ typed }` value resolved. */
  readonly query: Query
  readonly readAs: string | undefined
  readonly warnings: Warning[]
}

/**
 * Resolves the hand-typed values of a key. Text other than a JSON number becomes numeric only if the description
 * requires that.
 */
export async function resolveKey (target: QueryTarget, key: readonly unknown[]): Promise<unknown[]> {
  return await resolveEqual(target, key, async (field, text) =>
    allows(field.described, 'string') ? text : await toNumber(field, text, 'first'))
}

export async function resolveQuery (target: QueryTarget, given: Query): Promise<ResolvedQuery> {
  const asked = withLastTimeAsRange(target, given)
  const warnings: Warning[] = []
  const eq = await resolveEqual(target, asked.eq, async (field, text) => {
    const period = periodOf(text)
    if (period?.unit === 'day') warnings.push(...await dayWarnings(field, text, period))
    warnings.push(...await noDateWarnings(field, text))
    // Numeric text gets here only if the number is invalid in a key.
    if (meaningsOf({ typed: text }).length > 1) return text
    if (await hasOnlyNumbers(field)) return await toNumber(field, text, 'first')
    return period?.unit === 'time' ? await toTimeText(field, text, period, 'first') : text
  })
  const field = new IndexField(target, eq)
  const bounds: Bound[] = []
  const isEquality = asked !== given
  for (const name of BOUND_NAMES) {
    if (asked[name] !== undefined) bounds.push(await resolveBound(field, name, asked[name], isEquality))
  }
  const values = Object.fromEntries(bounds.map(({ name, value }) => [name, value]))
  const query = { ...asked, ...values, eq, prefix: meaningsOf(asked.prefix).at(-1) }
  const prefix = typeof query.prefix === 'string' ? query.prefix : undefined
  const readAs = readAsOf(target, asked.eq, eq,
    prefix === undefined ? bounds : [...bounds, { name: 'prefix', value: prefix, text: undefined }])
  if (asked.after !== undefined) return { query, readAs, warnings: [] }
  for (const [i, value] of eq.entries()) {
    if (typeof value !== 'number' || Math.abs(value) <= Number.MAX_SAFE_INTEGER) continue
    warnings.push(...await roundingWarnings(new IndexField(target, eq.slice(0, i)), value))
  }
  for (const bound of bounds) {
    if (isTerm(bound.value)) warnings.push(...await boundWarnings(field, bound))
    if (!isEquality) warnings.push(...await conversionWarnings(field, bound))
  }
  if (prefix !== undefined) warnings.push(...await noDateWarnings(field, prefix))
  // Deduplicate, since both bounds can cause the same warning.
  return { query, readAs, warnings: [...new Map(warnings.map(warning => [warning.message, warning])).values()] }
}

/** Turns a final date in `eq` into bounds, since a day spans many times, and a time has several formats. */
function withLastTimeAsRange (target: QueryTarget, query: Query): Query {
  const last = query.eq.at(-1)
  const eq = query.eq.slice(0, -1)
  const hasBound = [...BOUND_NAMES, 'prefix' as const].some(name => query[name] !== undefined)
  if (hasBound || instantOf(untaggedTextOf(last)) === undefined || !new IndexField(target, eq).takesBounds) return query
  return { ...query, eq, gte: last, lte: last }
}

/** Resolves the values of `eq`. `convert` is the fallback for a hand-typed string that the index lacks. */
async function resolveEqual (
  target: QueryTarget, all: readonly unknown[], convert: (field: IndexField, text: string) => Promise<unknown>
): Promise<unknown[]> {
  const { snapshot, table, index } = target
  const exists = async (query: RangeOptions): Promise<boolean> =>
    (await snapshot.positions(table, new QueryRange(table, index, query), 1)).length > 0
  const { eq } = await resolveTyped(table, index, { eq: all }, exists, (given, before) => {
    const field = new IndexField(target, before)
    const text = untaggedTextOf(given)
    const time = field.isTime ? normalTimeOf(text ?? given) : undefined
    const meanings = text === undefined ? meaningsOf(given) : declaredMeaningsOf(field, given)
    if (time !== undefined) return { meanings, otherwise: () => Promise.resolve(time) }
    if (text !== undefined) return { meanings, otherwise: () => convert(field, text) }
    // Rows may have a type that the description excludes, so such a value is refused only if it finds nothing.
    const refusal = excludedTypeError(field, meanings[0])
    return refusal === undefined ? { meanings } : { meanings, otherwise: () => Promise.reject(refusal), isForced: true }
  })
  return eq
}

/** `isEquality`: the bound stands for the last value of `eq`. */
async function resolveBound (
  field: IndexField, name: Bound['name'], given: unknown, isEquality: boolean
): Promise<Bound> {
  const isDeclaredTime = field.described.format === 'date-time'
    ? periodOf(given) !== undefined
    : field.isTime && normalTimeOf(given) !== undefined
  const text = isDeclaredTime ? given as string : untaggedTextOf(given)
  if (text === undefined) {
    const [value] = meaningsOf(given)
    const refusal = excludedTypeError(field, value)
    if (refusal !== undefined && await field.anyOfType(typeOf(value) as OrderedType) === undefined) throw refusal
    // Plain values and explicit types, as in `17::number`, are not converted.
    return { name, value, text: typeof given === 'string' ? given : undefined, isTyped: false }
  }
  const meanings = declaredMeaningsOf(field, { typed: text }).filter(value => field.canHave(typeOf(value)))
  const found = meanings.length === 1
    ? meanings
    : await existing(meanings, async value =>
      await (value === null ? field.first({}) : field.anyOfType(typeOf(value) as OrderedType)) !== undefined)
  if (found.length > 1) throw ambiguous(given)
  const bound = { name, text, isTyped: !isDeclaredTime }
  const [spelt = meanings.length > 0 ? meanings[0] : text] = found
  if (typeof spelt !== 'string') return { ...bound, value: spelt }
  const end = name === 'gt' || name === 'lte' ? 'last' : 'first'
  if (await hasOnlyNumbers(field)) return { ...bound, value: await toNumber(field, text, end) }
  const period = periodOf(text)
  if (period !== undefined) {
    const value = await toTimeText(field, text, period, end)
    const keepsText = period.unit === 'time' && await isStoredAsWritten(field, text, value, isEquality)
    return { ...bound, value: keepsText ? text : value }
  }
  if (field.described.format === 'date-time' || field.described.format === 'date') {
    throw invalidKey(`${excerptOf(text)} is no date or time: write it like 2026-01-31 or ${TIME_EXAMPLE}`)
  }
  return { ...bound, value: text }
}

/** Returns the interpretations that the description allows. Empty if the text still needs converting to a number. */
function declaredMeaningsOf ({ described, name }: IndexField, given: unknown): unknown[] {
  const all = meaningsOf(given)
  // Null is accepted whatever the description says.
  const allowed = all.filter(value => value === null || allows(described, typeOf(value)))
  if (allowed.length > 0 || allows(described, 'number')) return allowed
  const types = described.types?.map(nameOfType).join(' or ')
  throw invalidKey(`${name} is ${types}, not ${excerptOf(all.at(-1) as string)}`)
}

async function hasOnlyNumbers (field: IndexField): Promise<boolean> {
  if (field.described.types !== undefined) return !allows(field.described, 'string')
  return await field.anyOfType('string') === undefined && await field.anyOfType('number') !== undefined
}

/** Converts text for a numeric field. A word stays text, unless the description forbids that. */
async function toNumber (field: IndexField, text: string, end: 'first' | 'last'): Promise<number | string> {
  const json = numberJsonOf(text)
  if (json !== undefined) return Number(json)
  const period = periodOf(text)
  if (period === undefined) {
    if (field.described.types === undefined && !resemblesNumber(text)) return text
    throw invalidKey(`${field.name} has numbers, and ${whyNoNumber(text)}`)
  }
  const hasTimes = field.takesBounds && await field.first(MILLISECONDS) !== undefined
  if (hasTimes || await field.anyOfType('number') === undefined) return period[end]
  throw invalidKey(`${field.name} has numbers that are no times in milliseconds: give a number, not ${excerptOf(text)}`)
}

/** Converts a date for a string field, if the field is declared as a time or nearby values are times. */
async function toTimeText (field: IndexField, text: string, period: Period, end: 'first' | 'last'): Promise<string> {
  const isDeclared = field.described.format === 'date-time'
  if (period.unit === 'time') {
    const stored = storedFormOf(period.first)
    if (isDeclared || (field.isTime && period.hasZone)) return stored
    if (!field.takesBounds) return text
    const isNextStored = hasStoredForm((await field.first({ gte: stored }))?.value)
    return isNextStored || hasStoredForm((await field.first({ lt: stored, reverse: true }))?.value) ? stored : text
  }
  if (end === 'first') return text
  // All times within the period begin with its text, and each of their characters sorts before the tilde.
  const after = `${text}~`
  return isDeclared || instantOf((await field.first({ gt: text, lt: after }))?.value) !== undefined ? after : text
}

/**
 * Whether the index contains the time as `text` but not as `converted`: an application may store another format, even
 * in a described table. False for a bound in another time zone, because comparing its text would be off by hours.
 */
async function isStoredAsWritten (
  field: IndexField, text: string, converted: string, isEquality: boolean
): Promise<boolean> {
  const upToSeconds = converted.slice(0, -'.000Z'.length)
  if (text === converted || !(isEquality || text.startsWith(upToSeconds))) return false
  return await field.firstEqual(text) !== undefined && await field.firstEqual(converted) === undefined
}

/**
 * Warns if a day in `eq` is compared with a field of timestamps. A day is expanded into a range only as the query's
 * last condition; elsewhere it is compared as a single value, and so misses that day's timestamps.
 */
async function dayWarnings (field: IndexField, text: string, { first, last }: Period): Promise<Warning[]> {
  const isNumber = await hasOnlyNumbers(field)
  const found = field.takesBounds
    ? await field.first(isNumber ? { gt: first, lte: last } : { gt: text, lt: `${text}~` })
    : await field.anyOfType('string')
  if (found === undefined || (!isNumber && periodOf(found.value)?.unit !== 'time')) return []
  return [await field.warning(found, row => `${field.name} has times, as in ${row}, and the day ${text} equals ` +
    'none of them. Give the whole time, or make the day the last condition of an index.')]
}
