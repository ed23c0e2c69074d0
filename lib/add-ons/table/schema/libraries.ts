/** Asks a schema library for JSON Schema, through the interface of Standard JSON Schema. */
import type { Row } from '../keys.ts'
import type { Schema } from '../types.ts'

interface Convertible {
  readonly vendor?: string
  readonly jsonSchema?: { output (options: { target: string, libraryOptions: object | undefined }): object }
}

interface ZodConversion {
  readonly zodSchema: { _zod: { def: Row } }
  readonly jsonSchema: Row
}

const TIME = { type: 'string', format: 'date-time' }

/** The options of `z.iso.datetime()`, or of `z.string().datetime()`, which has them in a check. */
function datetimeOptionsOf ({ _zod: { def } }: ZodConversion['zodSchema']): Row | undefined {
  const checks = (def.checks ?? []) as Array<ZodConversion['zodSchema']>
  return [def, ...checks.map(check => check._zod.def)].find(({ format }) => format === 'datetime')
}

/**
 * Each vendor's converter options, which map `Date` to `date-time` and skip what JSON Schema cannot express. A string
 * schema that rejects `toISOString()` output is not marked `date-time`, because the tools write that format.
 */
const libraryOptions = new Map<unknown, object>([
  ['zod', {
    unrepresentable: 'any',
    override ({ zodSchema, jsonSchema }: ZodConversion) {
      if (zodSchema._zod.def.type === 'date') Object.assign(jsonSchema, TIME)
      else if ((datetimeOptionsOf(zodSchema)?.precision ?? 3) !== 3) delete jsonSchema.format
    }
  }],
  // This converter keeps the type from before a transform. A stored value has that type too.
  ['valibot', {
    errorMode: 'ignore',
    overrideSchema: ({ valibotSchema }: { valibotSchema: Row }) => valibotSchema.type === 'date' ? { ...TIME } : null,
    overrideAction ({ valibotAction: { type }, jsonSchema }: { valibotAction: Row, jsonSchema: Row }) {
      if (type === 'to_date') return { ...TIME, readOnly: jsonSchema.readOnly }
      if (type === 'iso_date_time') return { ...jsonSchema, format: undefined }
      return type === 'readonly' ? { ...jsonSchema, readOnly: true } : null
    }
  }],
  ['arktype', { fallback: { date: () => ({ ...TIME }), default: ({ base }: { base: object }) => base } }]
])

/** Undefined if the schema has no converter, or one that cannot convert it. The table works without a description. */
export function jsonSchemaOf (schema: Schema, options?: object): object | undefined {
  const { vendor, jsonSchema } = schema['~standard'] as Convertible
  try {
    return jsonSchema?.output({ target: 'draft-2020-12', libraryOptions: options ?? libraryOptions.get(vendor) })
  } catch {
    return undefined
  }
}

/** Like `jsonSchemaOf()`, but a time with a zone and a fixed precision is a `date-time`; in UTC, with a `maxLength`. */
export function fixedTimesSchemaOf (schema: Schema): object | undefined {
  if ((schema['~standard'] as Convertible).vendor !== 'zod') return undefined
  return jsonSchemaOf(schema, {
    unrepresentable: 'any',
    override ({ zodSchema, jsonSchema }: ZodConversion) {
      Object.assign(jsonSchema, fixedTimeKeywords(datetimeOptionsOf(zodSchema) ?? {}))
    }
  })
}

/** The keywords that a description has for text with these options of zod's `datetime()`. */
export function timeKeywords ({ precision, local }: Row): Row {
  return (precision ?? 3) === 3 && local !== true ? { format: 'date-time' } : {}
}

/** The same for `fixedTimesSchemaOf()`. */
export function fixedTimeKeywords ({ precision, offset, local }: Row): Row {
  if (typeof precision !== 'number') return {}
  const seconds = precision < 0 ? '' : precision === 0 ? ':00' : `:00.${'0'.repeat(precision)}`
  const maxLength = offset === true ? undefined : `2026-01-31T09:30${seconds}Z`.length
  return { format: local === true ? undefined : 'date-time', maxLength }
}
