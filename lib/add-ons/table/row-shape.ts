/** Handles stored rows whose shape is older or newer than the schema of this program. */
import type { ValuePath } from './json.ts'
import { copyOf, fieldNameOf, isPlain, setField } from './json.ts'
import type { Row } from './keys.ts'
import { isObject, isTerm } from './keys.ts'
import type { Validation } from './types.ts'

/** Adds the fields that `stored` lacks, and that the schema's `output` for it has. It changes no stored value. */
export function addMissingFields (
  stored: unknown, output: unknown, stamps: readonly string[] = [], path: ValuePath = []
): void {
  if (Array.isArray(stored) && Array.isArray(output) && stored.length === output.length) {
    const isStamp = (name: string): boolean => stamps.includes(fieldNameOf([...path, name]))
    for (const [i, element] of stored.entries()) {
      if (agree(element, output[i], isStamp)) addMissingFields(element, output[i], stamps, path)
    }
  } else if (isObject(stored) && isObject(output) && typeof output.toJSON !== 'function') {
    for (const name of Object.keys(output)) {
      if (!Object.hasOwn(stored, name)) setField(stored, name, output[name])
      else if (typeof stored[name] === 'object') addMissingFields(stored[name], output[name], stamps, [...path, name])
    }
  }
}

/** A schema may have sorted an array, and an element must not get the fields of another. */
function agree (element: unknown, output: unknown, isStamp: (name: string) => boolean): boolean {
  return !isObject(element) || !isPlain(output) ||
    Object.keys(element).every(name => !isTerm(output[name]) || output[name] === element[name] || isStamp(name))
}

/**
 * Puts the fields of `stored` that the schema does not know back into `row`, which the schema has made of `given`.
 * A field is unknown if the schema strips it from the stored row. The caller removes one by setting it to `undefined`.
 * Resolves with the names of the fields that it has put back.
 */
export async function keepUnknownFields (
  validate: (row: Row) => Validation<unknown> | Promise<Validation<unknown>>, stored: Row, given: unknown, row: Row
): Promise<string[]> {
  if (lostPaths(stored, row).size === 0) return []
  // A stored row of an older shape may be valid only with what the caller has added.
  for (const candidate of [stored, { ...stored, ...given as Row }]) {
    const result = await validate(copyOf(candidate))
    if (result.issues === undefined) return restore(row, given, stored, lostPaths(stored, result.value))
  }
  const stripped = lostPaths(given, row)
  return restore(row, given, stored, new Set([...lostPaths(stored, row)].filter(path => stripped.has(path))))
}

/** The paths that `before` has and `after` lacks. The elements of an array share a path. */
function lostPaths (before: unknown, after: unknown, path = '', lost = new Set<string>()): Set<string> {
  if (Array.isArray(before) && Array.isArray(after)) {
    for (const [i, element] of before.entries()) lostPaths(element, after[i] ?? {}, `${path}[]`, lost)
  } else if (isObject(before) && isObject(after)) {
    for (const [name, value] of Object.entries(before)) {
      if (!Object.hasOwn(after, name)) lost.add(path + JSON.stringify(name))
      else if (typeof value === 'object') lostPaths(value, after[name], path + JSON.stringify(name), lost)
    }
  }
  return lost
}

/** Elements of an array may have moved, so their unknown fields come from `given`, and not from `stored`. */
function restore (
  target: unknown, given: unknown, stored: unknown, unknown: ReadonlySet<string>, path = '', names: string[] = []
): string[] {
  if (Array.isArray(target) && Array.isArray(given) && target.length === given.length) {
    for (const [i, element] of target.entries()) restore(element, given[i], given[i], unknown, `${path}[]`, names)
  } else if (isObject(target) && isObject(given) && isObject(stored)) {
    for (const [name, value] of Object.entries(stored)) {
      const inner = path + JSON.stringify(name)
      if (Object.hasOwn(target, name)) restore(target[name], given[name], value, unknown, inner, names)
      else if (unknown.has(inner) && !(Object.hasOwn(given, name) && given[name] === undefined)) {
        setField(target, name, value)
        names.push(name)
      }
    }
  }
  return names
}
