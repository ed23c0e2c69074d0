/** Reads the structure of a schema of zod 3. */
import type { Part } from './parts.ts'
import {
  array, choice, DATE, format, LAZY_DEPTH_MAX, maxLength, normalizer, NOTHING, object, OPEN, scalar, sequence, TO_DATE,
  transform, union, UNKNOWN, withDefault
} from './parts.ts'

const TIME_WITHOUT_SECONDS = '2026-01-31T09:30Z'

export function readZod3 (schema: any, lazyDepth = 0): Part {
  const def = schema._def
  const read = (inner: unknown): Part => readZod3(inner, lazyDepth)
  switch (def.typeName) {
    case 'ZodString': return sequence([scalar('string'), ...def.checks.flatMap(readCheck.bind(null, schema))])
    case 'ZodNumber': return scalar('number')
    case 'ZodBoolean': return scalar('boolean')
    case 'ZodDate': return def.coerce === true ? sequence([TO_DATE, DATE]) : DATE
    case 'ZodNull': case 'ZodUndefined': case 'ZodNever': return NOTHING
    case 'ZodLiteral': return choice([def.value])
    case 'ZodEnum': case 'ZodNativeEnum': return choice(Object.values(def.values))
    case 'ZodOptional': case 'ZodNullable': case 'ZodReadonly': return read(def.innerType)
    case 'ZodBranded': return read(def.type)
    case 'ZodDefault': case 'ZodCatch': return withDefault(read(def.innerType))
    case 'ZodObject':
      return object(def.shape(), readZod3, () => def.unknownKeys === 'passthrough' ? OPEN : readZod3(def.catchall))
    case 'ZodRecord': return object({}, readZod3, () => readZod3(def.valueType))
    case 'ZodArray': return array([read(def.type)])
    case 'ZodTuple': return array([...def.items, ...def.rest ? [def.rest] : []].map(read))
    case 'ZodUnion': case 'ZodDiscriminatedUnion': return union(def.options.map(read))
    case 'ZodIntersection': return union([read(def.left), read(def.right)])
    case 'ZodLazy': return lazyDepth < LAZY_DEPTH_MAX ? readZod3(def.getter(), lazyDepth + 1) : UNKNOWN
    case 'ZodPipeline': return sequence([read(def.in), read(def.out)])
    case 'ZodEffects': return withEffect(read(def.schema), def.effect)
    default: return UNKNOWN
  }
}

function withEffect (inner: Part, effect: any): Part {
  if (effect.type === 'refinement') return inner
  const conversion = transform(value => effect.transform(value, { path: [], addIssue () {} }))
  return sequence(effect.type === 'preprocess' ? [conversion, inner] : [inner, conversion])
}

function readCheck (schema: any, check: any): Part[] {
  switch (check.kind) {
    case 'datetime': {
      // In zod 3.25, `precision: 0` makes the seconds optional, unless another check requires them.
      const hasTwoForms = check.precision === 0 && schema.safeParse(TIME_WITHOUT_SECONDS).success
      const precisions = hasTwoForms ? [0, -1] : [check.precision]
      return [union(precisions.map(precision => format('date-time', { ...check, precision })))]
    }
    case 'date': return [format('date')]
    case 'max': return [maxLength(check.value)]
    // Each of these is named after the method of strings that it calls.
    case 'trim': case 'toLowerCase': case 'toUpperCase': return [normalizer(text => text[check.kind]())]
    default: return []
  }
}
