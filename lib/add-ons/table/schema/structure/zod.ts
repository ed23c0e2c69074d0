/** Reads the structure of a schema of zod 4 or zod/mini, from the definitions that zod documents for libraries. */
import type { Part } from './parts.ts'
import {
  array, check, choice, DATE, format, LAZY_DEPTH_MAX, maxLength, normalizer, NOTHING, object, OPEN, patternOf, scalar,
  sequence, TO_DATE, transform, union, UNKNOWN, withDefault
} from './parts.ts'

export function readZod (schema: any, lazyDepth = 0): Part {
  const { def } = schema._zod
  // A string format is its own first check.
  const checks = [schema, ...def.checks ?? []].flatMap(readCheck)
  return sequence([readDefinition(def, lazyDepth), ...checks])
}

function readDefinition (def: any, lazyDepth: number): Part {
  const read = (inner: unknown): Part => readZod(inner, lazyDepth)
  switch (def.type) {
    case 'string': case 'number': case 'boolean': return scalar(def.type)
    case 'template_literal': return scalar('string')
    case 'date': return def.coerce === true ? sequence([TO_DATE, DATE]) : DATE
    case 'null': case 'undefined': case 'never': return NOTHING
    case 'literal': return choice(def.values)
    case 'enum': return choice(Object.values(def.entries))
    case 'optional': case 'nullable': case 'nonoptional': case 'readonly': return read(def.innerType)
    case 'default': case 'prefault': case 'catch': return withDefault(read(def.innerType))
    case 'object': return object(def.shape, readZod, def.catchall && (() => readRest(def.catchall)))
    case 'record': return object({}, readZod, () => readZod(def.valueType))
    case 'array': return array([read(def.element)])
    case 'tuple': return array([...def.items, ...def.rest ? [def.rest] : []].map(read))
    case 'union': return union(def.options.map(read))
    case 'intersection': return union([read(def.left), read(def.right)])
    case 'lazy': return lazyDepth < LAZY_DEPTH_MAX ? readZod(def.getter(), lazyDepth + 1) : UNKNOWN
    case 'transform': return readTransform(def)
    // A codec is a pipe with a function between its sides.
    case 'pipe': return sequence([read(def.in), ...def.transform ? [readTransform(def)] : [], read(def.out)])
    default: return UNKNOWN
  }
}

function readRest (catchall: any): Part {
  return catchall._zod.def.type === 'unknown' ? OPEN : readZod(catchall)
}

function readTransform (def: any): Part {
  return transform(value => def.transform(value, { value, issues: [], addIssue () {} }))
}

function readCheck ({ _zod: internals }: any): Part[] {
  const { def } = internals
  if (def.format === 'datetime') return [format('date-time', def)]
  if (def.format === 'date') return [format('date')]
  if (def.check === 'max_length') return [maxLength(def.maximum)]
  // The pattern of this format takes quadratic time, and zod does not run it either.
  if (def.format === 'ends_with') return [check(text => text.endsWith(def.suffix))]
  // The check of a URL also trims it, and may normalize it.
  if (def.check !== 'overwrite' && def.format !== 'url') return patternOf(def.pattern)
  return [normalizer(value => {
    const payload = { value, issues: [] }
    internals.check(payload)
    return payload.value
  })]
}
