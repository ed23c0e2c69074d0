/**
 * The description of a table's rows: a subset of JSON Schema 2020-12, for the tools and `check()`. Any client
 * that may write the table can store one, so a node uses only what `readDescription()` returns. See `spec/tables.md`.
 */
import { isObject, isTerm, parseRow } from '../keys.ts'
import type { Term } from '../types.ts'

/** The most UTF-16 code units of a stored description. */
export const DESCRIPTION_LENGTH_MAX = 65_536
/** Schemas nested deeper than this become `{}`. */
export const DESCRIPTION_DEPTH_MAX = 16

const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object'] as const
/** The formats that can be checked in linear time, and without compiling the value. */
const FORMATS = ['date-time', 'date', 'uuid', 'email'] as const
const NUMBERS = [
  'minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum', 'minLength', 'maxLength', 'minItems', 'maxItems'
] as const

export type DescribedType = typeof TYPES[number]

/**
 * Describes a row or a value within it. `{}` allows any value. A time is `{ type: 'string', format: 'date-time' }`.
 * It is a tree without references and patterns, and never forbids a field that it does not name.
 */
export interface Description extends Partial<Record<typeof NUMBERS[number], number>> {
  type?: DescribedType | DescribedType[]
  format?: typeof FORMATS[number]
  /** A `const` becomes an `enum` with one value. */
  enum?: Term[]
  readOnly?: true
  /** Look a name up with `Object.hasOwn()`. */
  properties?: Record<string, Description>
  required?: string[]
  /** The schema of fields not listed in `properties`. */
  additionalProperties?: Description
  prefixItems?: Description[]
  items?: Description
  /** A field that may be `null` is often an `anyOf` with `{ type: 'null' }`. */
  anyOf?: Description[]
  allOf?: Description[]
}

/** Parses a stored description, and never throws. Undefined if it is absent, too long, or not a JSON object. */
export function readDescription (text: string | undefined): Description | undefined {
  const schema = text !== undefined && text.length <= DESCRIPTION_LENGTH_MAX ? parseRow(text) : undefined
  return schema && subsetOf(schema)
}

/**
 * Leaves out each keyword that is malformed, or not one of `Description`. The result allows all that `schema` allows.
 * `resolve` gets each schema with its depth, and may return another one in its place.
 */
export function subsetOf (
  schema: unknown, resolve: (schema: unknown, depth: number) => unknown = schema => schema, depth = 0
): Description {
  const given = depth > DESCRIPTION_DEPTH_MAX ? undefined : resolve(schema, depth)
  if (!isObject(given)) return {}
  const inner = (schema: unknown): Description => subsetOf(schema, resolve, depth + 1)
  const result: Description = {}

  const isType = (type: unknown): type is DescribedType => TYPES.includes(type as DescribedType)
  if (isType(given.type)) result.type = given.type
  else if (isListOf(given.type, isType)) result.type = [...new Set(given.type)]
  const format = FORMATS.find(format => format === given.format)
  if (format !== undefined) result.format = format
  const choices = given.const === undefined ? given.enum : [given.const]
  if (isListOf(choices, isTerm)) result.enum = [...choices]
  if (given.readOnly === true) result.readOnly = true
  for (const name of NUMBERS) if (Number.isFinite(given[name])) result[name] = given[name] as number

  if (isObject(given.properties)) {
    result.properties = Object.fromEntries(Object.entries(given.properties).map(([name, each]) => [name, inner(each)]))
  }
  if (isListOf(given.required, name => typeof name === 'string')) result.required = [...new Set(given.required)]
  // The subset drops `patternProperties`, and `additionalProperties` alone would then apply to too many fields.
  if (isObject(given.additionalProperties) && given.patternProperties === undefined) {
    result.additionalProperties = inner(given.additionalProperties)
  }
  if (Array.isArray(given.prefixItems)) result.prefixItems = given.prefixItems.map(inner)
  if (isObject(given.items)) result.items = inner(given.items)

  // Alternatives that have lost a keyword may overlap, so `oneOf` becomes `anyOf`.
  const alternatives = given.anyOf ?? given.oneOf
  if (Array.isArray(alternatives) && alternatives.length > 0) result.anyOf = alternatives.map(inner)
  if (Array.isArray(given.allOf) && given.allOf.length > 0) result.allOf = given.allOf.map(inner)
  return result
}

/** The schemas that describe a field or its elements, in any alternative. An empty `path` stands for `schema`. */
export function schemasAt (schema: Description, path: readonly string[]): Description[] {
  const { anyOf = [], allOf = [], prefixItems = [], items, properties = {}, additionalProperties } = schema
  const found = [...anyOf, ...allOf, ...prefixItems, ...items ? [items] : []].flatMap(each => schemasAt(each, path))
  const [name, ...rest] = path
  if (name === undefined) return [schema, ...found]
  const inner = Object.hasOwn(properties, name) ? properties[name] : additionalProperties
  return inner === undefined ? found : [...found, ...schemasAt(inner, rest)]
}

function isListOf<Element> (value: unknown, test: (element: unknown) => element is Element): value is Element[] {
  return Array.isArray(value) && value.length > 0 && value.every(test)
}
