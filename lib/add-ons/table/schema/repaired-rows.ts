/**
 * A schema reveals which fields it knows only for a row that it accepts. So a rejected stored row is retried with some
 * of the update's values. See `spec/tables.md`, "Unknown fields".
 */
import { valuesByName } from '../json.ts'
import type { Row } from '../keys.ts'
import { isObject } from '../keys.ts'
import type { Issue } from '../types.ts'

/** Yields candidates that take increasingly more from `given`. They share values with the arguments. */
export function * repairedRows (stored: Row, given: unknown, issues: readonly Issue[]): Generator<Row> {
  const paths = issues.map(({ path = [] }) =>
    Array.from(path, step => String(typeof step === 'object' ? step.key : step)))
  const repaired = repairedAt(paths, stored, given) as Row
  yield repaired
  // Start from the first repair, or an invalid field that the update has removed would come back.
  yield merged(repaired, given) as Row
  yield { ...stored, ...given as Row }
}

/** `stored`, with the values of `given` at these paths. An array is taken whole, since its elements may have moved. */
function repairedAt (paths: string[][], stored: unknown, given: unknown): unknown {
  if (!isObject(stored) || !isObject(given) || paths.some(path => path.length === 0)) return merged(stored, given)
  const fields = new Map(Object.entries(stored))
  for (const [name, inner] of valuesByName(paths.map(([name = '', ...rest]) => ({ [name]: rest })))) {
    if (Object.hasOwn(given, name)) fields.set(name, repairedAt(inner as string[][], fields.get(name), given[name]))
    else fields.delete(name)
  }
  return Object.fromEntries(fields)
}

/** Deep-merges `given` over `stored`. */
function merged (stored: unknown, given: unknown): unknown {
  if (!isObject(stored) || !isObject(given) || given instanceof Date) return given
  const fields = new Map(Object.entries(stored))
  for (const [name, value] of Object.entries(given)) fields.set(name, merged(fields.get(name), value))
  return Object.fromEntries(fields)
}
