/** Asks a schema library for JSON Schema, through the interface of Standard JSON Schema. */
import type { Row } from '../keys.ts'
import type { Schema } from '../types.ts'

interface Convertible {
  readonly vendor?: string
  readonly jsonSchema?: { output (options: { target: string, libraryOptions: object | undefined }): object }
}

const TIME = { type: 'string', format: 'date-time' }

/**
 * Each vendor's converter options, which map `Date` to `date-time` and skip what JSON Schema cannot express. A string
 * schema that rejects `toISOString()` output is not marked `date-time`, because the tools write that format.
 */
const libraryOptions = new Map<unknown, object>([
  ['zod', {
    unrepresentable: 'any',
    override ({ zodSchema, jsonSchema }: { zodSchema: { _zod: { def: Row } }, jsonSchema: Row }) {
      const { type, format, precision } = zodSchema._zod.def
      if (type === 'date') Object.assign(jsonSchema, TIME)
      else if (format === 'datetime' && (precision ?? 3) !== 3) delete jsonSchema.format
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
export function jsonSchemaOf (schema: Schema): object | undefined {
  const { vendor, jsonSchema } = schema['~standard'] as Convertible
  try {
    return jsonSchema?.output({ target: 'draft-2020-12', libraryOptions: libraryOptions.get(vendor) })
  } catch {
    return undefined
  }
}
