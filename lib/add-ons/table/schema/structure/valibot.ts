/** Reads the structure of a schema of valibot. */
import type { Part } from './parts.ts'
import {
  array, choice, DATE, format, LAZY_DEPTH_MAX, maxLength, normalizer, NOTHING, object, OPEN, patternOf, scalar,
  sequence, TO_DATE, transform, union, UNKNOWN, withDefault
} from './parts.ts'

/** The transformations that change only the type that TypeScript infers. */
const TYPE_ONLY = new Set(['readonly', 'brand', 'flavor', 'guard'])
const CUSTOM = new Set(['transform', 'raw_transform'])
const CASTS = new Set(['to_number', 'to_string', 'to_boolean', 'to_bigint', 'parse_boolean', 'parse_json'])

export function readValibot (schema: any, lazyDepth = 0): Part {
  const part = schema.pipe === undefined ? readType(schema, lazyDepth) : readPipe(schema.pipe, lazyDepth)
  return schema.default === undefined && schema.fallback === undefined ? part : withDefault(part)
}

/** Reads a result of `toStandardJsonSchema()`. That hides its schema, but its converter visits the root last. */
export function readWrappedValibot ({ '~standard': { jsonSchema } }: any): Part {
  let root: unknown
  function overrideSchema ({ valibotSchema }: { valibotSchema: unknown }): void {
    root = valibotSchema
  }
  try {
    jsonSchema.input({ target: 'draft-2020-12', libraryOptions: { errorMode: 'ignore', overrideSchema } })
  } catch {
    // The table works with a schema that its converter cannot read.
    return UNKNOWN
  }
  return root === undefined ? UNKNOWN : readValibot(root)
}

function readPipe (items: any[], lazyDepth: number): Part {
  const changesType = ({ kind, type }: any): boolean => kind === 'schema' || type === 'to_date' || CASTS.has(type)
  return sequence(items.flatMap((item, i) =>
    item.kind === 'schema' ? [readValibot(item, lazyDepth)] : readAction(item, !items.slice(1, i).some(changesType))))
}

function readType (schema: any, lazyDepth: number): Part {
  const read = (inner: unknown): Part => readValibot(inner, lazyDepth)
  switch (schema.type) {
    case 'string': case 'number': case 'boolean': return scalar(schema.type)
    case 'date': return DATE
    case 'null': case 'undefined': case 'never': return NOTHING
    case 'literal': return choice([schema.literal])
    case 'picklist': case 'enum': return choice(schema.options)
    case 'object': case 'strict_object': return object(schema.entries, readValibot)
    case 'loose_object': return object(schema.entries, readValibot, () => OPEN)
    case 'object_with_rest': return object(schema.entries, readValibot, () => readValibot(schema.rest))
    case 'record': return object({}, readValibot, () => readValibot(schema.value))
    case 'array': return array([read(schema.item)])
    case 'tuple': case 'strict_tuple': return array(schema.items.map(read))
    case 'loose_tuple': return array([...schema.items.map(read), OPEN])
    case 'tuple_with_rest': return array([...schema.items, schema.rest].map(read))
    case 'union': case 'variant': case 'intersect': return union(schema.options.map(read))
    case 'lazy': {
      // A getter with a parameter chooses its schema by the value.
      const isKnown = lazyDepth < LAZY_DEPTH_MAX && schema.getter.length === 0
      return isKnown ? readValibot(schema.getter(), lazyDepth + 1) : UNKNOWN
    }
    default: return schema.wrapped === undefined ? UNKNOWN : read(schema.wrapped)
  }
}

/** `hasInputType`: whether the value still has the type of the pipe's first schema. */
function readAction (action: any, hasInputType: boolean): Part[] {
  const { kind, type } = action
  if (type === 'iso_timestamp') return [format('date-time')]
  if (type === 'iso_date') return [format('date')]
  if (type === 'to_date') return [TO_DATE, DATE]
  if (type === 'max_length') return [maxLength(action.requirement)]
  if (kind === 'validation') return patternOf(action.requirement)
  if (kind !== 'transformation' || TYPE_ONLY.has(type) || action.async === true) return []
  const convert = (value: unknown): unknown => action['~run']({ typed: true, value }, {}).value
  // A `transform()` keeps the type of the input, because the schema must accept a stored value again.
  const keepsType = !CASTS.has(type) && (hasInputType || !CUSTOM.has(type))
  return [keepsType ? normalizer(convert) : transform(convert)]
}
