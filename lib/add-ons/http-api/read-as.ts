/** Explains how a query was interpreted, if any of its values was converted. */
import type { Bound } from './bound-warnings.ts'
import type { QueryTarget } from './index-field.ts'
import { IndexField } from './index-field.ts'
import { periodOf, storedFormOf } from '../table/times.ts'
import { excerptOf, untaggedTextOf } from './typed-values.ts'

const signs = { eq: '=', gt: '>', gte: '>=', lt: '<', lte: '<=', prefix: 'begins with' } as const

export interface Condition extends Pick<Bound, 'value' | 'text'> {
  readonly name: keyof typeof signs
}

/** `eq` holds the resolved values of `given`. `last` holds the conditions on the next field. */
export function readAsOf (
  target: QueryTarget, given: readonly unknown[], eq: readonly unknown[], last: readonly Condition[] = []
): string | undefined {
  const equal = eq.map((value, i): Condition =>
    ({ name: 'eq', value, text: typeof given[i] === 'string' ? given[i] : untaggedTextOf(given[i]) }))
  const conditions = [...equal, ...last]
  if (!conditions.some(isConverted)) return undefined
  const parts = conditions.map((condition, i) =>
    `${new IndexField(target, eq.slice(0, i)).name} ${signs[condition.name]} ${describeValue(condition)}`)
  return `The query was read as ${parts.join(' and ')}.`
}

/** Parsing "17" as 17 is not a conversion. */
function isConverted ({ value, text }: Condition): boolean {
  return text !== undefined && text !== String(value)
}

function describeValue (condition: Condition): string {
  const { value, text } = condition
  const period = isConverted(condition) ? periodOf(text) : undefined
  if (typeof value === 'number' && period !== undefined) return `${value} (${storedFormOf(value)})`
  if (typeof value !== 'string') return String(value)
  const isEnd = period !== undefined && period.unit !== 'time'
  return isEnd ? `${excerptOf(value)} (the end of that ${period.unit}, ${storedFormOf(period.last)})` : excerptOf(value)
}
