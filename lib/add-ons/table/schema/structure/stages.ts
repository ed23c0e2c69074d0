/** Finds what a schema does with one field. */
import type { Schema } from '../../types.ts'
import { cached } from '../cached.ts'
import { readArktype } from './arktype.ts'
import type { Part, Stage } from './parts.ts'
import { NOTHING } from './parts.ts'
import { readValibot, readWrappedValibot } from './valibot.ts'
import { readZod } from './zod.ts'
import { readZod3 } from './zod3.ts'

/** The stages through which one alternative of a schema passes a value, in order. */
export type Alternative = readonly Stage[]

const roots = new WeakMap<Schema, Part>()

/** The alternatives for the value of a field, or for its elements. There are none with another library. */
export function alternativesOf (schema: Schema, field: string): Alternative[] {
  return alternativesAt(cached(roots, schema, () => readRoot(schema)), field.split('.'))
}

/** The Standard Schemas that give a field's default. There are none with another library. */
export function schemasOfField (schema: Schema, field: string): Schema[] {
  return schemasAt(cached(roots, schema, () => readRoot(schema)), field.split('.'))
}

function schemasAt (part: Part | undefined, path: readonly string[]): Schema[] {
  const [name = '', ...rest] = path
  switch (part?.kind) {
    case 'union': return part.options.flatMap(option => schemasAt(option, path))
    case 'sequence': return part.parts.flatMap(each => schemasAt(each, path))
    case 'object':
      if (rest.length > 0) return schemasAt(part.field(name), rest)
      return part.schemas !== undefined && Object.hasOwn(part.schemas, name) ? [part.schemas[name] as Schema] : []
    default: return []
  }
}

function readRoot (schema: any): Part {
  const { vendor, jsonSchema } = schema['~standard']
  if (vendor === 'zod' && schema._zod !== undefined) return readZod(schema)
  if (vendor === 'zod' && schema._def !== undefined) return readZod3(schema)
  if (vendor === 'valibot' && schema.kind === 'schema') return readValibot(schema)
  if (vendor === 'valibot' && jsonSchema !== undefined) return readWrappedValibot(schema)
  if (vendor === 'arktype' && schema.branches !== undefined) return readArktype(schema)
  return NOTHING
}

function alternativesAt (part: Part, path: readonly string[]): Alternative[] {
  const [name, ...rest] = path
  switch (part.kind) {
    case 'object': {
      const field = name === undefined ? undefined : part.field(name)
      return field === undefined ? [] : alternativesAt(field, rest)
    }
    case 'elements': {
      const alternatives = alternativesAt(part.element, path)
      if (name !== undefined) return alternatives
      return alternatives.map(stages => [{ kind: 'array', isEnd: false }, ...stages, { kind: 'array', isEnd: true }])
    }
    case 'union': return part.options.flatMap(option => alternativesAt(option, path))
    case 'sequence': return chained(part.parts.map(each => alternativesAt(each, path)))
    case 'default': return [[{ kind: 'default', above: path.length }]]
    default: return name === undefined ? [[part]] : aroundField(part)
  }
}

/** The effect of a stage that gets an object around the field. Its code is not run, since it needs the whole object. */
function aroundField (stage: Stage): Alternative[] {
  const isKnown = stage.kind === 'type' ? stage.keywords.type !== undefined : ['format', 'check'].includes(stage.kind)
  return isKnown ? [] : [[{ kind: 'open' }]]
}

/** Each way through the parts of a sequence. A part that does not name the field is skipped. */
function chained (parts: readonly Alternative[][]): Alternative[] {
  const [first = [], ...later] = parts.filter(alternatives => alternatives.length > 0)
  return later.reduce((heads, tails) => heads.flatMap(head => tails.map(tail => [...head, ...tail])), first)
}
