/**
 * The outline stands in for the description of a schema that gives none. It has what the rules of keys and indexes need
 * to know about their fields: types, times and defaults. The data tools do not use it.
 */
import type { Declaration } from '../definitions.ts'
import { indexedFields } from '../indexed-times.ts'
import type { Row } from '../keys.ts'
import type { Schema } from '../types.ts'
import { timeKeywords } from './libraries.ts'
import type { Alternative } from './structure/stages.ts'
import { alternativesOf } from './structure/stages.ts'

/** Returns the keywords of a time, for the options of zod's `datetime()`. */
type TimeKeywords = (options: Row) => Row

interface Outline {
  type?: 'object'
  properties?: Record<string, Outline>
  /** The fields that have a default. */
  required?: string[]
  anyOf?: Row[]
}

/** The outline of all fields that a declaration's key and indexes read; undefined if `jsonSchema` replaces it. */
export function outlineRows ({ schema, jsonSchema, key, indexes }: Declaration): string | undefined {
  if (schema === undefined || jsonSchema !== undefined) return undefined
  const conditions = indexes.flatMap(({ where = {} }) => Object.keys(where))
  return outlineOf(schema, [...new Set([...indexedFields(key, indexes), ...conditions])])
}

/**
 * JSON Schema for these fields, as text; undefined if nothing is known about them. It leaves out the arrays around a
 * value, which the rules ignore.
 */
export function outlineOf (
  schema: Schema, fields: readonly string[], keywordsOf: TimeKeywords = timeKeywords
): string | undefined {
  const root: Outline = {}
  for (const field of fields) {
    const alternatives = alternativesOf(schema, field)
    if (alternatives.length === 0) continue
    const path = field.split('.')
    const defaults = alternatives.flat().filter(stage => stage.kind === 'default')
    let outline = root
    for (const [depth, name] of path.entries()) {
      const hasDefault = defaults.some(({ above }) => above === path.length - 1 - depth)
      if (hasDefault) outline.required = [...outline.required ?? [], name]
      outline.type = 'object'
      const properties: Record<string, Outline> = outline.properties ??= Object.create(null)
      outline = properties[name] ??= {}
    }
    const outputs = alternatives.flatMap(stages => outputsOf(stages, keywordsOf))
    outline.anyOf = [...new Map(outputs.map(output => [JSON.stringify(output), output])).values()]
  }
  return root.properties && JSON.stringify(root)
}

/** The schemas of the values that an alternative can give. */
function outputsOf (stages: Alternative, keywordsOf: TimeKeywords): Row[] {
  let outputs: Row[] = []
  for (const stage of stages) {
    if (stage.kind === 'type') outputs = [stage.keywords]
    else if (stage.kind === 'conversion' && !stage.keepsType) outputs = [{}]
    else if (stage.kind === 'open') outputs = [...outputs, {}]
    else if (stage.kind === 'format') {
      outputs = [{ type: 'string', ...stage.format === 'date' ? { format: 'date' } : keywordsOf(stage.options) }]
    }
  }
  return outputs
}
