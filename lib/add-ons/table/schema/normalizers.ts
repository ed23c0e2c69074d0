/**
 * Finds the steps with which a zod schema normalizes a text field, such as `trim()` and `toLowerCase()`. Standard
 * Schema can run only a whole row, so this reads zod's definitions. A field has none unless all its steps are known.
 */
import type { Schema } from '../types.ts'

export type Normalizer = (text: string) => string

interface Zod {
  readonly _zod?: { readonly def: Definition }
}

interface Definition {
  readonly type?: string
  readonly checks?: readonly Zod[]
  /** The function of a check that overwrites the value. */
  readonly tx?: Normalizer
  readonly shape?: Readonly<Record<string, Zod>>
  readonly element?: Zod
  readonly innerType?: Zod
  readonly in?: Zod
  readonly out?: Zod
}

/** These pass text on to their inner type. `catch` does not, since it can replace the result. */
const WRAPPERS = new Set<unknown>(['optional', 'nullable', 'nonoptional', 'default', 'prefault', 'readonly'])

export function normalizersOf (schema: Schema | undefined, path: readonly string[]): Normalizer[] {
  return stepsAt(schema as Zod | undefined, path) ?? []
}

/** Undefined if something else may change the value. */
function stepsAt (schema: Zod | undefined, path: readonly string[]): Normalizer[] | undefined {
  const definition = schema?._zod?.def ?? {}
  const { type, checks = [] } = definition
  const own = checks.flatMap(check => check._zod?.def.tx ?? [])
  const [name, ...rest] = path
  if (type === 'string') return name === undefined ? own : undefined
  if (own.length > 0) return undefined
  if (WRAPPERS.has(type)) return stepsAt(definition.innerType, path)
  if (type === 'array') return stepsAt(definition.element, path)
  if (type === 'object' && name !== undefined) return stepsAt(definition.shape?.[name], rest)
  // A codec is a pipe with a function between its sides.
  if (type !== 'pipe' || 'transform' in definition) return undefined
  const first = stepsAt(definition.in, path)
  const second = stepsAt(definition.out, path)
  return first && second && [...first, ...second]
}
