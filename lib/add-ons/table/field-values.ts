/**
 * Gives a value one meaning in a write, a key and a query: each of them stores or seeks the result of
 * `storedValueOf()`. A value that would be missed, or would sort wrongly, is refused.
 */
import { quoted } from '../../base/quoted.ts'
import type { Declaration } from './definitions.ts'
import { invalidField, invalidKey } from './errors.ts'
import {
  fixedTimeLength, hasOnlyDaysOrTimes, hasOnlyFormat, indexedFields, OTHER_FORM, timeFields
} from './indexed-times.ts'
import { mapValuesAt } from './json.ts'
import type { IndexShape, Row } from './keys.ts'
import { encodeGivenKey } from './given-key.ts'
import { cached } from './schema/cached.ts'
import { describeRows } from './schema/describe.ts'
import type { Description } from './schema/description.ts'
import { readDescription } from './schema/description.ts'
import { typesOfField } from './schema/field-types.ts'
import { takesOnlyTimes } from './schema/input-times.ts'
import { fixedTimeKeywords, fixedTimesSchemaOf } from './schema/libraries.ts'
import { outlineOf } from './schema/outline.ts'
import {
  FINER_DIGITS_REFUSAL, hasFinerDigits, normalTimeOf, periodOf, sortsAmongTimes, TIME_EXAMPLE, withLength
} from './times.ts'

const ZONED = /[T ]\d\d[\d:.,]* ?(?:Z|UTC|[+-]\d\d)/i
/** From the year 10000 on, an ISO string begins with `+`, and sorts before all others. */
const AFTER_9999 = /^\+\d{6}-/
const END_OF_9999 = '9999-12-31T24'
const DAY_EXAMPLE = '2026-01-31'
/** A `Date` as `toString()` or `toUTCString()` writes it, which sorts by the name of its weekday. */
const DATE_AS_TEXT = /^[A-Z][a-z]{2},? \w{2,3} \w{2,3} \d{4} [\d:]{8} GMT/

/** A key field or an indexed field. */
interface Field {
  readonly name: string
  readonly path: readonly string[]
  /** Whether the description declares it as a time. */
  readonly isTime: boolean
  /** The length of its times, if the schema allows only one other form than that of `toISOString()`. */
  readonly timeLength: number | undefined
  /** Whether the description declares it as a day, such as `2026-01-31`. */
  readonly isDay: boolean
  /** Whether all its text is declared as days, or as times. */
  readonly isCalendar: boolean
  /** Whether it is in the key or in a unique index. */
  readonly isUnique: boolean
  /** The types that the schema allows; undefined if no schema says. */
  readonly types: readonly string[] | undefined
}

/** The JSON value that stands for `value` in a key or an index. A time with a zone gets the form of `toISOString()`. */
function storedValueOf (value: unknown, isTime: boolean): unknown {
  const json = jsonOf(value)
  return isTime && isOtherForm(json) ? normalTimeOf(json) ?? json : json
}

function jsonOf (value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  const { toJSON } = value as { toJSON?: unknown }
  // An invalid Date gives null, which must not find the rows that have null.
  return typeof toJSON === 'function' ? toJSON.call(value) ?? undefined : value
}

function isOtherForm (json: unknown): json is string {
  return typeof json === 'string' && OTHER_FORM.test(json)
}

/** Tags identify the classes of Temporal, which a browser may lack. */
function tagOf (value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return undefined
  return (value as { [Symbol.toStringTag]?: unknown })[Symbol.toStringTag]
}

/** Why the JSON of a Temporal object would sort wrongly. */
function temporalFault (value: unknown, isTime: boolean): string | undefined {
  const tag = tagOf(value)
  if (tag === 'Temporal.Duration') return `A ${tag} would sort wrongly: pass a number, such as its total('seconds')`
  if (tag !== 'Temporal.ZonedDateTime' && (tag !== 'Temporal.Instant' || isTime)) return undefined
  return `A ${tag} would sort wrongly here: pass new Date(value.epochMilliseconds). See docs/tables.md#times`
}

/** Converts and checks the values of one table object's key fields and indexed fields. */
export class FieldValues {
  readonly #declared: Declaration
  readonly #fieldsByIndexes = new WeakMap<readonly IndexShape[], Field[]>()

  constructor (declared: Declaration) {
    this.#declared = declared
  }

  /** The names of the time fields in the key and the declared indexes. */
  get times (): string[] {
    return this.#fieldsOf().filter(({ isTime }) => isTime).map(({ name }) => name)
  }

  /** Throws if the values of a key field or an indexed field would sort wrongly, as each write and query then does. */
  assertSortable (): void {
    this.#fieldsOf()
  }

  /** The stored form of a value in a key or a query. `name` is undefined for the key of a table without key fields. */
  inQuery (name: string | undefined, given: unknown): unknown {
    const { isTime = false, isDay, timeLength, types } = this.#fieldsOf().find(field => field.name === name) ?? {}
    const holdsTimes = isTime || timeLength !== undefined
    const isZoned = holdsTimes && tagOf(given) === 'Temporal.ZonedDateTime'
    const value = isZoned ? (given as Temporal.ZonedDateTime).toInstant() : given
    const fault = temporalFault(value, holdsTimes)
    if (fault !== undefined) throw invalidKey(fault)
    const sought = timeLength === undefined ? storedValueOf(value, isTime) : withLength(jsonOf(value), timeLength)
    if (isTime && sought === value && isOtherForm(sought) && ZONED.test(sought)) {
      throw invalidKey(`${quoted(sought)} is not a valid time for ${quoted(`${name}`)}: write it like ${TIME_EXAMPLE}`)
    }
    if (isDay === true && sought !== value && periodOf(sought)?.unit === 'time') {
      throw invalidKey(`The field ${quoted(`${name}`)} holds days, and the day of a time depends on the zone: pass ` +
        `text such as '${DAY_EXAMPLE}'`)
    }
    const type = typeof sought
    if (types === undefined || types.includes(type) || type === 'object' || type === 'undefined') return sought
    const kind = value instanceof Date ? 'Date' : type
    throw invalidKey(`The field ${quoted(`${name}`)} holds a ${types.join(' or a ')}, not a ${kind}: convert the ` +
      'value. To reach old rows of another type, use a table object without a schema')
  }

  /** The encoded key for these values of the key's fields, or its prefix if some are missing. */
  encodeKey (values: readonly unknown[]): string {
    const fields = this.#declared.key
    return encodeGivenKey(fields, values.map((value, i) => this.inQuery(fields?.[i], value)))
  }

  /**
   * Like `inQuery()`, but a time after the year 9999 becomes a bound above all earlier times, and text that would sort
   * wrongly among times or days is refused.
   */
  inBound (name: string | undefined, value: unknown): unknown {
    const bound = this.inQuery(name, value)
    if (typeof bound !== 'string') return bound
    if (bound !== value && AFTER_9999.test(bound)) return END_OF_9999
    const { isCalendar = false, isDay = false } = this.#fieldsOf().find(field => field.name === name) ?? {}
    if (!isCalendar && !this.#takesOnlyTimes(name) && !DATE_AS_TEXT.test(bound)) return bound
    const text = isDay ? bound.slice(0, DAY_EXAMPLE.length) : bound
    if (sortsAmongTimes(text) || normalTimeOf(text) !== undefined) return bound
    const examples = isDay ? DAY_EXAMPLE : `${DAY_EXAMPLE} or ${TIME_EXAMPLE}, or pass a Date`
    throw invalidKey(`The bound ${quoted(bound)} would sort wrongly in ${quoted(`${name}`)}: write it like ${examples}`)
  }

  /** A schema's output with its times in their stored form, as far as `inRow()` would accept them. It never throws. */
  inOutput (output: unknown): unknown {
    let converted = output
    for (const { path, isTime, isUnique } of this.#fieldsOf()) {
      if (!isTime) continue
      converted = mapValuesAt(converted, path, value => {
        if (value instanceof Date || temporalFault(value, true) !== undefined) return value
        const json = jsonOf(value)
        return !isOtherForm(json) || (isUnique && hasFinerDigits(json)) ? value : storedValueOf(json, true)
      })
    }
    return converted
  }

  /** The row with its times in their stored form; `row` itself if they have it. Throws if a time has none. */
  inRow (row: Row, indexes?: readonly IndexShape[]): Row {
    let converted: unknown = row
    for (const field of this.#fieldsOf(indexes)) {
      if (!field.isTime) continue
      converted = mapValuesAt(converted, field.path, value => {
        assertExact(field, value)
        const stored = storedValueOf(value, true)
        if (!isOtherForm(stored)) return stored
        throw invalidField(field.name, `An indexed time must be valid, and have a zone, like ${TIME_EXAMPLE}. ` +
          'See docs/tables.md#times')
      })
    }
    return converted as Row
  }

  /** Checks a row before the schema runs, which may cut the digits of its times. */
  assertInput (input: unknown): void {
    for (const field of this.#fieldsOf()) {
      if (!field.isTime || !field.isUnique) continue
      mapValuesAt(input, field.path, value => {
        assertExact(field, value)
        return value
      })
    }
  }

  /** Checks the schema's output before it becomes JSON, which hides the classes of its values. */
  assertOutput (output: unknown): void {
    for (const { name, path, isTime } of this.#fieldsOf()) {
      mapValuesAt(output, path, value => {
        const fault = temporalFault(value, isTime)
        if (fault !== undefined) throw invalidField(name, fault)
        return value
      })
    }
  }

  #takesOnlyTimes (name: string | undefined): boolean {
    const { schema, jsonSchema } = this.#declared
    return name !== undefined && schema !== undefined && jsonSchema === undefined && takesOnlyTimes(schema, name)
  }

  #fieldsOf (indexes: readonly IndexShape[] = this.#declared.indexes): Field[] {
    const known = this.#fieldsByIndexes.get(indexes)
    if (known !== undefined) return known
    const { key, jsonSchema } = this.#declared
    const names = indexedFields(key, indexes)
    const { description, fixedTimes } = descriptionsOf(this.#declared, names)
    const times = timeFields(description, names)
    const unique = indexedFields(key, indexes.filter(index => index.unique))
    // A stored index that the program does not declare must not fail its writes.
    const isQueried = indexes === this.#declared.indexes
    const fields = names.map((name): Field => {
      const isTime = times.includes(name)
      const timeLength = isQueried && !isTime ? fixedTimes && fixedTimeLength(fixedTimes, name) : undefined
      return {
        name,
        path: name.split('.'),
        isTime,
        timeLength,
        isDay: description !== undefined && hasOnlyFormat(description, name, 'date'),
        isCalendar: timeLength !== undefined || (description !== undefined && hasOnlyDaysOrTimes(description, name)),
        isUnique: unique.includes(name),
        // The option `jsonSchema` does not bind a program's writes.
        types: description === undefined || jsonSchema !== undefined ? undefined : typesOfField(description, name)
      }
    })
    this.#fieldsByIndexes.set(indexes, fields)
    return fields
  }
}

function assertExact ({ name, isUnique }: Field, value: unknown): void {
  if (!isUnique || value instanceof Date) return
  if (hasFinerDigits(jsonOf(value))) throw invalidField(name, FINER_DIGITS_REFUSAL)
}

interface Descriptions {
  readonly description?: Description | undefined
  readonly fixedTimes?: Description | undefined
}

/** The descriptions by their schema, because a program may declare a table for each request. */
const descriptions = new WeakMap<object, Descriptions>()
/** The outlines by their schema and fields, for the same reason. */
const outlines = new WeakMap<object, Map<string, Descriptions>>()

/** The descriptions of the rows, or else the outlines of these fields. */
export function descriptionsOf (declared: Declaration, fields: readonly string[]): Descriptions {
  const { schema, jsonSchema } = declared
  const source = jsonSchema ?? schema
  if (source === undefined || fields.length === 0) return {}
  const described = cached(descriptions, source, () => {
    const fixed = jsonSchema === undefined && schema !== undefined ? fixedTimesSchemaOf(schema) : undefined
    return {
      description: readDescription(textOrNone(declared)),
      fixedTimes: fixed && readDescription(textOrNone({ ...declared, jsonSchema: fixed }))
    }
  })
  if (described.description !== undefined || jsonSchema !== undefined || schema === undefined) return described
  return cached(cached(outlines, schema, () => new Map()), JSON.stringify(fields), () => ({
    description: readDescription(outlineOf(schema, fields)),
    fixedTimes: readDescription(outlineOf(schema, fields, fixedTimeKeywords))
  }))
}

/** A schema that cannot be described makes `ready()` reject, and must not fail other calls. */
function textOrNone (declared: Declaration): string | undefined {
  try {
    return describeRows(declared, '')
  } catch {
    return undefined
  }
}
