/** Completes a stored row whose shape is older than the schema of this program. */
import { groupElements, inOrder } from './element-groups.ts'
import type { ValuePath } from '../json.ts'
import { copyOf, fieldNameOf, isPlain, setField, valueAt } from '../json.ts'
import { isObject, isTerm } from '../keys.ts'

/** Adds the fields that `stored` lacks, and that the schema's `output` for it has. It changes no stored value. */
export function addMissingFields (
  stored: unknown, output: unknown, stamps: readonly string[] = [], path: ValuePath = []
): void {
  if (Array.isArray(stored) && Array.isArray(output) && stored.length === output.length) {
    const isStamp = (name: string): boolean => stamps.includes(fieldNameOf([...path, name]))
    const groups = staysInPlace(stored, output, isStamp)
      ? inOrder({ inputs: [...stored.keys()], outputs: [...output.keys()] })
      : groupElements(stored, output, path, stamps)
    for (const { inputs, outputs } of groups) {
      const common = commonFields(outputs.map(at => output[at]))
      for (const i of inputs.filter(i => agree(stored[i], output[i], isStamp))) {
        addMissingFields(stored[i], inputs.length > 1 ? copyOf(common) : common, stamps, path)
      }
    }
  } else if (isObject(stored) && isObject(output) && typeof output.toJSON !== 'function') {
    for (const name of Object.keys(output)) {
      if (!Object.hasOwn(stored, name)) setField(stored, name, output[name])
      else if (typeof stored[name] === 'object') addMissingFields(stored[name], output[name], stamps, [...path, name])
    }
  }
}

/**
 * Whether each element keeps its values and position in `output`. Stripped fields are ignored if the elements have ids.
 */
function staysInPlace (stored: unknown[], output: unknown[], isStamp: (name: string) => boolean): boolean {
  if (!stored.every(isObject) || !output.every(isObject)) return isWithin(stored, output)
  const known = new Set<string>()
  for (const element of output) for (const name of Object.keys(element)) known.add(name)
  const hasId = [...known].some(name => !isStamp(name) && stored.every(element => isTerm(element[name])) &&
    new Set(stored.map(element => element[name])).size === stored.length)
  return stored.every((element, i) => Object.keys(element).every(name =>
    isWithin(element[name], output[i]?.[name]) || (hasId && !known.has(name)) || isStamp(name)))
}

/** Whether the schema has at most added fields and parsed times. */
function isWithin (stored: unknown, output: unknown): boolean {
  if (output instanceof Date) return output.getTime() === (typeof stored === 'string' ? Date.parse(stored) : stored)
  if (Array.isArray(stored) && Array.isArray(output)) {
    return stored.length === output.length && stored.every((element, i) => isWithin(element, output[i]))
  }
  if (!isObject(stored) || !isObject(output)) return stored === output
  return Object.keys(stored).every(name => isWithin(stored[name], output[name]))
}

/** An element that the schema changes or moves gets no defaults. */
function agree (element: unknown, output: unknown, isStamp: (name: string) => boolean): boolean {
  return !isObject(element) || !isPlain(output) ||
    Object.keys(element).every(name => !isTerm(output[name]) || output[name] === element[name] || isStamp(name))
}

function commonFields ([first, ...others]: unknown[]): unknown {
  if (others.length === 0) return first
  const isCommon = ([name, value]: [string, unknown]): boolean =>
    others.every(other => JSON.stringify(valueAt(other, [name])) === JSON.stringify(value))
  return isObject(first) ? Object.fromEntries(Object.entries(first).filter(isCommon)) : undefined
}
