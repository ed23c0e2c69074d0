/** Compares a row with the schema's output for it, ignoring the fields in `stamps` and everything within them. */
import type { ValuePath } from '../json.ts'
import { equalsJson, fieldNameOf, isPlain, textsAt, valueAt } from '../json.ts'
import type { Row } from '../keys.ts'
import { isObject, isTerm } from '../keys.ts'
import type { Issue } from '../types.ts'

/** `from` or `to` is undefined if the field is absent there. */
export interface Difference {
  readonly path: ValuePath
  readonly from: unknown
  readonly to: unknown
}

const ownField = (row: Row, name: string): unknown => Object.hasOwn(row, name) ? row[name] : undefined

/** The innermost values that differ. `to` is JSON, and `from` need not be. */
export function * differences (
  from: unknown, to: unknown, stamps: readonly string[], path: ValuePath = []
): Generator<Difference> {
  if (from === to || stamps.includes(fieldNameOf(path))) return
  if (Array.isArray(from) && Array.isArray(to) && from.length === to.length) {
    for (const [i, element] of from.entries()) yield * differences(element, to[i], stamps, [...path, i])
  } else if (isPlain(from) && isObject(to)) {
    for (const name of new Set([...Object.keys(from), ...Object.keys(to)])) {
      yield * differences(ownField(from, name), ownField(to, name), stamps, [...path, name])
    }
  } else yield { path, from, to }
}

/** Finds a value that the update function left alone (`before` to `given`), but the schema changed (`row`). */
export function unintendedChange (
  before: Row, given: unknown, row: Row, stamps: readonly string[]
): Difference | undefined {
  const untouchedArrays = new Map<string, boolean>()
  const lostByField = new Map<string, Set<string>>()
  for (const difference of differences(given, row, stamps)) {
    const { path, from } = difference
    if (from === undefined) continue
    const position = path.findIndex(step => typeof step === 'number')
    if (position === -1) {
      if (equalsJson(from, valueAt(before, path))) return difference
      continue
    }
    const array = path.slice(0, position)
    if (memoizeByField(untouchedArrays, array, () => equalsJson(valueAt(given, array), valueAt(before, array)))) {
      return difference
    }
    // The function or the schema may have moved the elements, so a value counts as kept in any position.
    const lost = memoizeByField(lostByField, path, () => {
      const kept = new Set(textsAt(row, path))
      return new Set(textsAt(before, path).filter(text => !kept.has(text)))
    })
    if (isTerm(from) && lost.has(JSON.stringify(from))) return difference
  }
  return undefined
}

export function leftAloneIssue ({ path, to }: Omit<Difference, 'from'>): Issue {
  const message = to === undefined
    ? 'The schema would remove this field, which the function has left alone. Set it to undefined in the function'
    : 'The schema would change this field, which the function has left alone. Set it in the function, rewrite the ' +
      `row with put(), or add '${fieldNameOf(path)}' to 'stamps' if the schema is meant to set it at each write`
  return { message, path }
}

/** Computes a value once for all paths that differ only in their array positions. */
export function memoizeByField<Value> (values: Map<string, Value>, path: ValuePath, compute: () => Value): Value {
  const key = JSON.stringify(path.map(step => typeof step === 'number' ? 0 : step))
  if (!values.has(key)) values.set(key, compute())
  return values.get(key) as Value
}
