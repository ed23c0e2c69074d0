/**
 * Spells a value as a write would store it in a field, by running the field's conversions, such as `trim()`. It runs no
 * refinement: that may be asynchronous, or may look up this very field.
 */
import { isPromise } from '../../../base/is-promise.ts'
import { normalTimeOf } from '../times.ts'
import type { Schema } from '../types.ts'
import { cached } from './cached.ts'
import type { Stage } from './structure/parts.ts'
import { DATE, TO_DATE } from './structure/parts.ts'
import type { Alternative } from './structure/stages.ts'
import { alternativesOf } from './structure/stages.ts'

type Scalar = string | number

export type Speller = (given: Scalar) => Scalar

type Conversion = Extract<Stage, { kind: 'conversion' }>

/** The spellers by their schema and field, because a program may declare a table for each request. */
const spellers = new WeakMap<Schema, Map<string, Speller | undefined>>()
/** The conversions that have returned a promise. They are skipped from then on. */
const asynchronous = new WeakSet<Conversion>()

/** Undefined if the schema converts nothing in this field. */
export function spellerOf (schema: Schema, field: string): Speller | undefined {
  return cached(cached(spellers, schema, () => new Map()), field, (): Speller | undefined => {
    const has = (stages: Alternative, kind: Stage['kind']): boolean => stages.some(stage => stage.kind === kind)
    const alternatives = alternativesOf(schema, field).filter(each => has(each, 'type') || has(each, 'conversion'))
    return alternatives.some(converts) ? given => spell(alternatives, given) : undefined
  })
}

/** The coercion of a time with a zone does not count, since the table converts such a time by itself. */
function converts (stages: Alternative): boolean {
  const isZoned = (i: number): boolean => stages.slice(0, i).some(stage => stage === DATE || needsZone(stage))
  return stages.some((stage, i) => stage.kind === 'conversion' && !(stage === TO_DATE && isZoned(i)))
}

function needsZone (stage: Stage): boolean {
  return stage.kind === 'format' && stage.format === 'date-time' && stage.options.local !== true
}

/**
 * Returns `given` itself if the alternatives that accept it disagree, or if more than its spelling would change. So a
 * fallback, such as `'guest'` for an unknown name, does not lead to another row.
 */
function spell (alternatives: readonly Alternative[], given: Scalar): Scalar {
  const [stored, ...others] = alternatives.map(stages => outputOf(stages, given)).filter(output => output !== undefined)
  if (!isScalar(stored) || stored === given || others.some(other => other !== stored)) return given
  if (typeof stored === 'number' || typeof given === 'number') return `${stored}` === `${given}` ? stored : given
  return lettersOf(stored) === lettersOf(given) || isSameTime(stored, given) ? stored : given
}

export function isScalar (value: unknown): value is Scalar {
  return typeof value === 'string' || typeof value === 'number'
}

/** Undefined if a stage refuses the value. */
function outputOf (stages: Alternative, given: Scalar): unknown {
  let value: unknown = given
  for (const stage of stages) {
    if (stage.kind === 'conversion') value = converted(stage, value)
    else if (stage.kind === 'array') value = stage.isEnd ? [value] : onlyElementOf(value)
    if (value === undefined || refuses(stage, value)) return undefined
  }
  const output = onlyElementOf(value)
  return output instanceof Date ? output.toJSON() : output
}

function refuses (stage: Stage, value: unknown): boolean {
  if (typeof value === 'number') return stage.kind === 'type' && stage.keywords.type === 'string'
  if (typeof value !== 'string') return false
  if (needsZone(stage)) return normalTimeOf(value) === undefined
  return stage.kind === 'type' ? !stage.accepts(value) : stage.kind === 'check' && !stage.passes(value)
}

function onlyElementOf (value: unknown): unknown {
  return Array.isArray(value) && value.length === 1 ? value[0] : value
}

function converted (conversion: Conversion, value: unknown): unknown {
  if (asynchronous.has(conversion)) return value
  try {
    const result = conversion.convert(value)
    if (!isPromise(result)) return result
    asynchronous.add(conversion)
    // Nobody waits for this result, so its failure must not end the process.
    result.then(undefined, () => {})
    return value
  } catch {
    // A write of this value would fail too, so no row has it.
    return undefined
  }
}

function isSameTime (stored: string, text: string): boolean {
  const time = normalTimeOf(stored)
  return time !== undefined && time === (normalTimeOf(text) ?? new Date(text).toJSON())
}

/** The letters and digits of a text, without case and accents. */
function lettersOf (text: string): string {
  return text.normalize('NFKD').toLowerCase().toUpperCase().replace(/[^\p{L}\p{N}]/gu, '')
}
