/**
 * Finds the fields that take only times, even if they are not declared as times, as with a `transform()` to a `Date`.
 * Their stored text is a time too, because a schema must accept its own output.
 */
import type { Schema } from '../types.ts'
import { cached } from './cached.ts'
import { DATE } from './structure/parts.ts'
import type { Alternative } from './structure/stages.ts'
import { alternativesOf } from './structure/stages.ts'

/** The answers by their schema and field, because a program may declare a table for each request. */
const answers = new WeakMap<Schema, Map<string, boolean>>()

/** Whether a field takes text, and only text that is a time. */
export function takesOnlyTimes (schema: Schema, field: string): boolean {
  return cached(cached(answers, schema, () => new Map()), field, () => {
    const inputs = alternativesOf(schema, field).map(inputOf)
    return inputs.includes('time') && !inputs.includes('text')
  })
}

/** What an alternative takes, before a transform hides its type. */
function inputOf (stages: Alternative): 'time' | 'text' | 'other' {
  for (const stage of stages) {
    if (stage.kind === 'format') return stage.format === 'date-time' ? 'time' : 'text'
    if (stage.kind === 'conversion' && !stage.keepsType) break
    if (stage === DATE || (stage.kind === 'type' && (stage.keywords.type ?? 'string') !== 'string')) return 'other'
  }
  return 'text'
}
