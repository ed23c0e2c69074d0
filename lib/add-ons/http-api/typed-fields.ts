/**
 * Converts hand-typed text to its field's type. That comes from the table's description, or else the old value, or else
 * other rows.
 */
import { invalidRow } from '../table/errors.ts'
import type { Row } from '../table/keys.ts'
import type { StoredTable } from '../table/stored-table.ts'
import type { FieldType } from './described-fields.ts'
import { allows, fieldTypeAt } from './described-fields.ts'
import type { Kind } from './field-samples.ts'
import { kindsOf, SAMPLE_ROWS, warningAbout } from './field-samples.ts'
import type { Field } from './fields.ts'
import { list, object, fieldError } from './fields.ts'
import { inexactNumberOf, whyInexact } from './json-numbers.ts'
import type { TypedField, Warning } from './protocol.ts'
import { setAt, valueAt } from './row-paths.ts'
import { periodOf, TIME_EXAMPLE } from '../table/times.ts'
import { excerptOf, nameOfType, numberJsonOf, resemblesNumber, typeOf, whyNoNumber } from './typed-values.ts'
import type { WriteContext } from './write-context.ts'

const PATH_NAMES_MAX = 64
/** The budget cost of sampling other rows. */
const SAMPLE_STEPS = 10_000
const JSON_TYPES = ['string', 'number', 'boolean', 'array', 'object']

const anyText: Field<string> = (json, name) => {
  if (typeof json !== 'string') throw fieldError(name, 'text')
  return json
}

export const typedField: Field<TypedField> = object({ path: list(anyText, PATH_NAMES_MAX), text: anyText })

/** Changes `row`, and throws if a text does not fit its field. */
export async function setTypedFields (
  { budget, samples }: WriteContext, table: StoredTable, row: Row, typed: readonly TypedField[]
): Promise<Warning[]> {
  const warnings: Warning[] = []
  for (const field of typed) {
    const { path, text } = field
    const name = excerptOf(path.join('.'))
    const described = fieldTypeAt(table, path, budget)
    const old = kindsOf(valueAt(row, path))
    const isKnown = old.length > 0 || (described.types !== undefined && periodOf(text) === undefined)
    if (!isKnown) budget.spend(SAMPLE_STEPS)
    const sample = isKnown ? undefined : await samples.of(table, path, SAMPLE_ROWS.typed)
    const kinds = new Set(sample?.keys() ?? old)
    const json = described.types === undefined ? inferredJson(field, kinds, old) : declaredJson(field, described, kinds)
    const why = whyInexact(json)
    if (why !== undefined) throw refusal(field, why)
    const value: unknown = JSON.parse(json)
    if (!setAt(row, path, value)) throw refusal(field, 'The row cannot have such a field')

    const rounded = inexactNumberOf(json)
    if (rounded !== undefined) {
      warnings.push({ message: `In ${name}, ${excerptOf(rounded)} is rounded to ${Number(rounded)}.` })
    }
    if (sample === undefined || described.types !== undefined || value === null) continue
    const stored = `${name} is stored as ${nameOfType(typeOf(value))}`
    const other = JSON_TYPES.find(type => type !== typeOf(value) && sample.has(type))
    if (other !== undefined) {
      const key = sample.get(other) as string
      warnings.push(warningAbout(table, key, row => `${stored}, but it is ${nameOfType(other)} in ${row}.`))
    } else if (sample.size === 0 && typeof value === 'number') {
      warnings.push({ message: `${stored}. None of the first and last ${SAMPLE_ROWS.typed} rows shows its type.` })
    }
  }
  return warnings
}

/** Converts text to a declared type. If none fits, the row's validation reports the expected one. */
function declaredJson (field: TypedField, described: FieldType, kinds: ReadonlySet<Kind>): string {
  const { text } = field
  const spelt = /^(?:true|false|null)$/i.test(text) ? text.toLowerCase() : numberJsonOf(text) ?? text
  const type = typeOfJson(spelt)
  const isSpelt = type !== undefined && type !== 'string' && allows(described, type)
  if (!allows(described, 'string')) {
    return isSpelt ? spelt : allows(described, 'number') ? numberJson(field, kinds) : JSON.stringify(text)
  }
  const canBeText = described.format === undefined && described.choices?.includes(text) !== false
  if (!isSpelt || (canBeText && (kinds.has('string') || spelt !== text))) return JSON.stringify(text)
  if (!canBeText || type === 'null' || kinds.has(type)) return spelt
  throw refusal(field, `${excerptOf(text)} can be text or ${nameOfType(type)} here: give the value as JSON`)
}

/** Converts text for an undeclared field, by default parsing it if it is JSON. `old` describes the replaced value. */
function inferredJson (field: TypedField, kinds: ReadonlySet<Kind>, old: readonly Kind[]): string {
  const { text } = field
  const type = typeOfJson(text)
  const [only, other] = JSON_TYPES.filter(type => kinds.has(type))
  const isText = only === 'string' && other === undefined && (type === 'number' || type === 'boolean')
  if (isText || old.includes('string')) return JSON.stringify(text)
  if (type !== undefined) return text
  const isMeantAsNumber = resemblesNumber(text) || (kinds.has('milliseconds') && periodOf(text) !== undefined)
  const isNumber = only === 'number' && other === undefined && isMeantAsNumber
  return isNumber ? numberJson(field, kinds) : JSON.stringify(text)
}

function numberJson (field: TypedField, kinds: ReadonlySet<Kind>): string {
  const json = numberJsonOf(field.text)
  if (json !== undefined) return json
  const period = kinds.has('milliseconds') ? periodOf(field.text) : undefined
  if (period === undefined) throw refusal(field, whyNoNumber(field.text))
  if (period.hasZone) return String(period.first)
  throw refusal(field, `It must be milliseconds, or a time with its zone, like ${TIME_EXAMPLE}`)
}

/** Undefined if the text is not JSON. */
function typeOfJson (text: string): string | undefined {
  try {
    return typeOf(JSON.parse(text))
  } catch {
    return undefined
  }
}

function refusal ({ path }: TypedField, message: string): Error {
  return invalidRow([{ message, path }])
}
