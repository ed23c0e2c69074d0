/** Completes a stored row whose shape is older than the schema of this program. */
import { groupElements } from './element-groups.ts'
import type { ValuePath } from './json.ts'
import { fieldNameOf, isPlain, setField, valueAt } from './json.ts'
import { isObject, isTerm } from './keys.ts'

/** Adds the fields that `stored` lacks, and that the schema's `output` for it has. It changes no stored value. */
export function addMissingFields (
  stored: unknown, output: unknown, stamps: readonly string[] = [], path: ValuePath = []
): void {
  if (Array.isArray(stored) && Array.isArray(output) && stored.length === output.length) {
    const isStamp = (name: string): boolean => stamps.includes(fieldNameOf([...path, name]))
    for (const { inputs, outputs } of groupElements(stored, output, path, stamps)) {
      const common = commonFields(outputs.map(at => output[at]))
      for (const i of inputs) if (agree(stored[i], output[i], isStamp)) addMissingFields(stored[i], common, stamps, path)
    }
  } else if (isObject(stored) && isObject(output) && typeof output.toJSON !== 'function') {
    for (const name of Object.keys(output)) {
      if (!Object.hasOwn(stored, name)) setField(stored, name, output[name])
      else if (typeof stored[name] === 'object') addMissingFields(stored[name], output[name], stamps, [...path, name])
    }
  }
}

/** An element that the schema changes or moves gets no defaults. */
function agree (element: unknown, output: unknown, isStamp: (name: string) => boolean): boolean {
  return !isObject(element) || !isPlain(output) ||
    Object.keys(element).every(name => !isTerm(output[name]) || output[name] === element[name] || isStamp(name))
}

/** The fields in which all these elements are equal. */
function commonFields ([first, ...others]: unknown[]): unknown {
  if (others.length === 0) return first
  const isCommon = ([name, value]: [string, unknown]): boolean =>
    others.every(other => JSON.stringify(valueAt(other, [name])) === JSON.stringify(value))
  return isObject(first) ? Object.fromEntries(Object.entries(first).filter(isCommon)) : undefined
}
