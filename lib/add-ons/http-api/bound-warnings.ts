/**
 * Warns of rows that a query bound wrongly includes or excludes: indexes compare only within one type, and compare
 * times as text.
 */
import type { RangeOptions } from '../table/query.ts'
import { decimal } from '../monitor/format.ts'
import type { IndexedValue, IndexField } from './index-field.ts'
import { ORDERED_TYPES } from './index-field.ts'
import type { Warning } from './protocol.ts'
import { adminLimits } from './protocol.ts'
import type { Period } from '../table/times.ts'
import { instantOf, MILLISECONDS, periodOf, storedFormOf, TIME_EXAMPLE } from '../table/times.ts'
import { excerptOf, nameOfType, typeOf } from './typed-values.ts'

/** No time zone is further from UTC. */
const OFFSET_MAX_MS = 14 * 3_600_000
const DIGITS = /^-?\d+(?:\.\d+)?$/
const LEADING_DATE = /^\d{4}-\d\d/

export interface Bound {
  readonly name: 'gt' | 'gte' | 'lt' | 'lte'
  readonly value: unknown
  /** The text from which `value` was made, if it may stand for a time or a number. */
  readonly text: string | undefined
  /** Whether a person typed the bound, which justifies slower checks. */
  readonly isTyped: boolean
}

export async function boundWarnings (field: IndexField, bound: Bound): Promise<Warning[]> {
  const { value, text, isTyped } = bound
  if (value === null) return []
  const warnings = await typeWarnings(field, typeOf(value))
  const period = periodOf(text)
  if (typeof value === 'number') {
    const isTime = period !== undefined && period.unit !== 'year'
    return [...warnings, ...isTime ? await secondsWarnings(field) : await roundingWarnings(field, value)]
  }
  if (typeof value !== 'string' || text === undefined) return warnings
  if (period !== undefined) warnings.push(...await timeWarnings(field, bound, period))
  if (isTyped) warnings.push(...await textWarnings(field, text), ...await noDateWarnings(field, text))
  return warnings
}

/** Warns if converting a date bound changes the result, since `find()` and SQL compare bounds literally. */
export async function conversionWarnings (field: IndexField, { name, value, text }: Bound): Promise<Warning[]> {
  const period = periodOf(text)
  if (typeof value !== 'string' || text === undefined || period === undefined || value === text) return []
  const isAfter = name === 'gt' || name === 'lte'
  const between = (low: string, high: string): Promise<IndexedValue | undefined> =>
    field.first(isAfter ? { gt: low, lte: high } : { gte: low, lt: high })
  const passed = await between(text, value)
  const found = passed ?? await between(value, text)
  if (found === undefined) return []
  const isIncluded = (passed !== undefined) === (name === 'lt' || name === 'lte')
  const [now, asText] = isIncluded ? ['includes', 'leave it out'] : ['leaves out', 'include it']
  const meaning = period.unit === 'time' ? excerptOf(value) : `the end of that ${period.unit}`
  const remedy = period.unit === 'time'
    ? 'Write the time in that form.'
    : `Write ${storedFormOf(period.last)} for the end, or ${storedFormOf(period.first)} for the start.`
  return [await field.warning(found, row => `The bound ${excerptOf(text)} on ${field.name} means ${meaning}, and so ` +
    `${now} ${row}. A comparison as text would ${asText}. ${remedy}`)]
}

/** Warns if a date is compared with a field without dates, as when a query on `[tenant, date]` omits the tenant. */
export async function noDateWarnings (field: IndexField, text: string): Promise<Warning[]> {
  if ((periodOf(text)?.unit ?? 'year') === 'year') return []
  const found = await field.anyOfType('string')
  if (found === undefined) return []
  const isDate = (other: IndexedValue | undefined): boolean => LEADING_DATE.test(String(other?.value))
  if (isDate(found)) return []
  // Only the last field of a primary key supports bounds.
  for (const range of field.takesBounds ? probesOf(text) : [{}]) if (isDate(await field.first(range))) return []
  const remedy = field.hasNextField
    ? `If the date is for a later field, give a value for ${field.name} first.`
    : 'Choose an index on the field that has the dates.'
  return [await field.warning(found, row => `A date was compared with ${field.name}, which seems to have no dates: ` +
    `it is ${excerptOf(found.value as string)} in ${row}. ${remedy}`)]
}

/**
 * Warns if a large integer matches a row. An index stores doubles, so it cannot distinguish integers that round to the
 * same one.
 */
export async function roundingWarnings (field: IndexField, value: number): Promise<Warning[]> {
  const found = Math.abs(value) > Number.MAX_SAFE_INTEGER ? await field.firstEqual(value) : undefined
  if (found === undefined) return []
  return [await field.warning(found, row =>
    `Numbers beyond 2^53 are compared without their last digits, so ${row} may be misjudged by ${field.name}.`)]
}

async function typeWarnings (field: IndexField, type: string): Promise<Warning[]> {
  for (const other of ORDERED_TYPES) {
    const found = other === type ? undefined : await field.anyOfType(other)
    if (found === undefined) continue
    return [await field.warning(found, row => `The bound is ${nameOfType(type)}, but ${field.name} is ` +
      `${nameOfType(other)} in ${row}. Values of another type are not compared with it.`)]
  }
  return []
}

async function secondsWarnings (field: IndexField): Promise<Warning[]> {
  const found = await field.first({ gte: MILLISECONDS.gte / 1000, lt: MILLISECONDS.gte })
  if (found === undefined) return []
  return [await field.warning(found, row =>
    `The date was taken as milliseconds, but ${field.name} may have seconds in ${row}.`)]
}

/**
 * Warns of a time whose text sorts on the wrong side of the bound. Only times within a day of it can, so this scans
 * outwards from the bound.
 */
async function timeWarnings (field: IndexField, { name, value, isTyped }: Bound, period: Period): Promise<Warning[]> {
  const isAfter = name === 'gt' || name === 'lte'
  // The bound divides the times into those before `edge`, and the others.
  const edge = isAfter ? period.last + 1 : period.first
  const dayOf = (milliseconds: number): string => storedFormOf(milliseconds).slice(0, 10)
  const below = { gte: dayOf(edge - OFFSET_MAX_MS), [isAfter ? 'lte' : 'lt']: value, reverse: true }
  const above = { [isAfter ? 'gt' : 'gte']: value, lt: `${dayOf(edge + OFFSET_MAX_MS)}~` }
  const limit = isTyped ? adminLimits.typedTimeEntries : adminLimits.plainTimeEntries
  let unchecked: IndexedValue | undefined
  for (const side of [below, above]) {
    let count = 0
    for await (const found of field.values(side, limit + 1)) {
      const instant = instantOf(found.value)
      if (instant === undefined) continue
      if (++count > limit) unchecked = found
      if ((instant < edge) === (side === below)) continue
      return [await field.warning(found, row => `Times are compared as text, so ${row} is on the wrong side of a ` +
        `bound: ${field.name} is ${excerptOf(found.value as string)} there. Other rows may be, too.`)]
    }
  }
  if (unchecked === undefined || !isTyped || field.described.format === 'date-time') return []
  return [await field.warning(unchecked, row => `Only the ${decimal(limit)} times on each side of a bound were ` +
    `checked, as far as ${row}. A time in another form beyond them may be misjudged. Let the schema allow one form.`)]
}

/** The ranges that start at the values next to `text`, and at the first and the last one that begin with a digit. */
function probesOf (text: string): RangeOptions[] {
  const digits = { gte: '0', lt: ':' }
  return [{ gte: text }, { lt: text, reverse: true }, digits, { ...digits, reverse: true }]
}

async function textWarnings (field: IndexField, text: string): Promise<Warning[]> {
  const lengthOf = (number: string): number => number.split('.', 1).join('').length
  for (const range of probesOf(text)) {
    const found = await field.first(range)
    if (typeof found?.value !== 'string') continue
    const { value } = found
    if (instantOf(value) !== undefined && periodOf(text) === undefined) {
      return [await field.warning(found, row => `${field.name} has dates, as in ${row}, but ${excerptOf(text)} was ` +
        `compared as text. Write it like 2026-01-31 or ${TIME_EXAMPLE}.`)]
    }
    if (DIGITS.test(text) && DIGITS.test(value) && lengthOf(text) !== lengthOf(value)) {
      return [await field.warning(found, row =>
        `${field.name} has digits as text, as in ${row}. In text, 10 comes before 9.`)]
    }
  }
  return []
}
