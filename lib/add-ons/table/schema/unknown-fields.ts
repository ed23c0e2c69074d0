/** An update keeps the fields of a stored row that the schema of this program does not know. */
import { groupElements, pairOf } from './element-groups.ts'
import type { ElementPairs, PathPair, Validate } from './element-pairs.ts'
import { childPaths, ROOT } from './element-pairs.ts'
import type { ValuePath } from '../json.ts'
import {
  asStored, copyOf, equalsJson, fieldNameOf, isPlain, isLooselyEqual, setField, textsAt, valuesByName
} from '../json.ts'
import type { Row } from '../keys.ts'
import { isObject } from '../keys.ts'
import { repairedRows } from './repaired-rows.ts'
import type { Suspect } from './replaced-values.ts'
import { assertNotReplaced } from './replaced-values.ts'
import { memoizeByField } from './differences.ts'
import type { Issue } from '../types.ts'

export interface UnknownFields {
  readonly kept: string[]
  /** The unknown fields that the caller has changed, which the schema cannot validate. */
  readonly ignored: ValuePath[]
  /** The arrays whose unknown fields could not be matched to elements. */
  readonly unpaired: ValuePath[]
}

/**
 * Puts the fields of `stored` that the schema does not know back into `row`, the schema's output for `given`. A field
 * is unknown if the schema strips it from the stored row. The caller removes one by setting it to `undefined`. Throws
 * if the schema has copied the old value of such a field over a known one that the caller has set.
 */
export async function keepUnknownFields (
  validate: Validate, pairs: ElementPairs, stored: Row, given: unknown, row: Row
): Promise<UnknownFields> {
  const fields: UnknownFields = { kept: [], ignored: [], unpaired: [] }
  if (!hasLostFields(stored, row)) return fields
  const unknown = await unknownPaths(validate, stored, given, row, pairs.stamps)
  const suspects: Suspect[] = []
  const storedTexts = new Map<string, Set<string>>()
  const storedAt = (path: ValuePath): Set<string> =>
    memoizeByField(storedTexts, path, () => new Set(textsAt(stored, path)))

  /** Elements of an array may have moved, so their unknown fields come from `given`, and not from `old`. */
  async function restore (target: unknown, given: unknown, old: unknown, path: string, paths: PathPair): Promise<void> {
    if (Array.isArray(target) && Array.isArray(given)) {
      const unknowns = given.map(element => [...fieldsWithin(element, `${path}[]`)].filter(([at]) => unknown.has(at)))
      if (unknowns.every(({ length }) => length === 0)) return
      for (const group of await pairs.of(given, target, paths)) {
        // If all elements of a group have the same unknown fields, it does not matter which one an output comes from.
        const texts = new Set(group.inputs.map(i => JSON.stringify(unknowns[i])))
        const i = group.inputs.find(i => unknowns[i]?.length !== 0)
        if (i === undefined || group.outputs.length === 0) continue
        const isNested = unknowns[i]?.some(([at]) => at.includes('[]', path.length + 2)) === true
        if (!pairOf(group) && (texts.size > 1 || isNested || group.outputs.length > group.inputs.length)) {
          if (!fields.unpaired.includes(paths.input)) fields.unpaired.push(paths.input)
          continue
        }
        for (const at of group.outputs) {
          await restore(target[at], given[i], given[i], `${path}[]`, childPaths(paths, i, at))
        }
      }
    } else if (isObject(target) && isObject(given) && isObject(old)) {
      for (const [name, value] of Object.entries(old)) {
        const inner = path + JSON.stringify(name)
        if (Object.hasOwn(target, name)) {
          if (typeof value !== 'object') continue
          await restore(target[name], given[name], value, inner, childPaths(paths, name))
        } else if (unknown.has(inner) && !(Object.hasOwn(given, name) && given[name] === undefined)) {
          noteReplaced(target, given, name, value, paths)
          setField(target, name, value)
          fields.kept.push(name)
        }
      }
    }
  }

  /**
   * Detects two ways to lose a caller's edit. If the caller changed the unknown field `name`, whose old `value` is
   * about to be restored, it goes into `fields.ignored`. If the schema seems to have copied `value` over a known field
   * that the caller set, that field goes into `suspects`.
   */
  function noteReplaced (target: Row, given: Row, name: string, value: unknown, paths: PathPair): void {
    const path = paths.input
    if (Object.hasOwn(given, name) && given[name] !== value && !equalsJson(asStored({ v: given[name] }).v, value)) {
      fields.ignored.push([...path, name])
    }
    if (typeof value !== 'string' || value === '') return
    const isSet = (field: string): boolean => given[field] !== undefined &&
      !storedAt([...path, field]).has(JSON.stringify(given[field]))
    const field = Object.keys(target).find(field => target[field] === value && !isLooselyEqual(given[field], value) &&
      !pairs.stamps.includes(fieldNameOf([...path, field])) && isSet(field) && !isSet(name))
    if (field !== undefined) suspects.push({ place: childPaths(paths, field), cause: name })
  }

  if (unknown.size > 0) await restore(row, given, stored, '', ROOT)
  await assertNotReplaced(validate, given, suspects)
  return fields
}

export function unpairedIssue (path: ValuePath): Issue {
  const message = 'The elements of this array have fields that the schema does not know, and cannot be ' +
    'matched to its output, so those fields could go to the wrong element. Let the schema pass or declare the ' +
    'fields, or give each element an id'
  return { message, path }
}

export function ignoredIssue (path: ValuePath): Issue {
  const message = 'The function has changed this field, which the schema strips. Declare the field, leave it as it ' +
    'is, or set it to undefined to remove it'
  return { message, path }
}

async function unknownPaths (
  validate: Validate, stored: Row, given: unknown, row: Row, stamps: readonly string[]
): Promise<Set<string>> {
  const result = await validate(copyOf(stored))
  if (result.issues !== undefined) {
    return await unknownPathsOfRefused(validate, stored, given, row, result.issues, stamps)
  }
  const { stripped, dropped } = lostPaths(stored, result.value, stamps)
  if (dropped.size === 0) return stripped
  return new Set([...stripped, ...[...lostPaths(given, row, stamps).stripped].filter(path => dropped.has(path))])
}

/**
 * Finds the unknown fields of a rejected row. Each output is compared with its own input, so absent fields never count
 * as stripped.
 */
async function unknownPathsOfRefused (
  validate: Validate, stored: Row, given: unknown, row: Row, issues: readonly Issue[], stamps: readonly string[]
): Promise<Set<string>> {
  // The schema just accepted `given`, but may call a service. Its failure must not make fields count as known.
  const again = await validate(copyOf(given) as Row)
  if ('thrown' in again) throw again.thrown
  const { stripped } = lostPaths(given, again.issues === undefined ? again.value : row, stamps)
  const [storedValues, givenValues] = [valuesByPath(stored), valuesByPath(given)]
  const strippedNow = [...stripped].filter(path => storedValues.has(path))
  for (const input of repairedRows(stored, given, issues)) {
    const result = await validate(copyOf(input))
    if (result.issues !== undefined) continue
    const lost = lostPaths(input, result.value, stamps)
    // The schema may strip a known field because of its new value, and then the old one must not come back.
    const isLeftAlone = (path: string): boolean =>
      givenValues.get(path)?.some(value => storedValues.get(path)?.some(old => equalsJson(value, old))) === true
    return new Set([
      ...[...lost.stripped].filter(path => storedValues.has(path)),
      ...strippedNow.filter(path => lost.dropped.has(path) || isLeftAlone(path))
    ])
  }
  return new Set(strippedNow)
}

function valuesByPath (row: unknown): Map<string, unknown[]> {
  return valuesByName([...fieldsWithin(row, '')].map(([path, value]) => ({ [path]: value })))
}

/** Each field within `value`, at any depth, with its path. The elements of an array share a path. */
function * fieldsWithin (value: unknown, path: string, outer: unknown[] = []): Generator<[string, unknown]> {
  // A field that the schema strips may have a cycle.
  if (typeof value !== 'object' || outer.includes(value)) return
  const parents = [...outer, value]
  if (Array.isArray(value)) for (const element of value) yield * fieldsWithin(element, `${path}[]`, parents)
  if (!isPlain(value)) return
  for (const [name, inner] of Object.entries(value)) {
    if (inner !== undefined) yield [path + JSON.stringify(name), inner]
    yield * fieldsWithin(inner, path + JSON.stringify(name), parents)
  }
}

/** Compares arrays by position, so a moved element can count as a loss. */
function hasLostFields (before: unknown, after: unknown): boolean {
  if (Array.isArray(before) && Array.isArray(after)) {
    return before.some((each, i) => hasLostFields(each, after[i] ?? {}))
  }
  return isObject(before) && isObject(after) &&
    Object.entries(before).some(([name, value]) => !Object.hasOwn(after, name) || hasLostFields(value, after[name]))
}

/**
 * Returns the paths that the schema `stripped` from `input`. Fields of possibly `dropped` elements are listed
 * separately, because the schema may know them.
 */
function lostPaths (
  input: unknown, output: unknown, stamps: readonly string[]
): Record<'stripped' | 'dropped', Set<string>> {
  const lost = { stripped: new Set<string>(), dropped: new Set<string>() }
  /** `after` holds the schema's outputs for `before`, in any order. */
  function compare (before: unknown[], after: unknown[], path: string, names: ValuePath, drops: number): void {
    const [from, to] = [before.filter(Array.isArray), after.filter(Array.isArray)]
    if (from.length > 0 && (to.length > 0 || drops > 0)) {
      const [elements, made] = [from.flat(), to.flat()]
      for (const { inputs, outputs } of groupElements(elements, made, names, stamps)) {
        const drops = Math.max(0, inputs.length - outputs.length)
        compare(inputs.map(i => elements[i]), outputs.map(i => made[i]), `${path}[]`, names, drops)
      }
    }
    if (drops === 0 && !after.some(isObject)) return
    const [had, has] = [valuesByName(before), valuesByName(after)]
    for (const [name, values] of had) {
      const [inner, left] = [path + JSON.stringify(name), has.get(name) ?? []]
      if (values.length > left.length) lost[values.length - left.length > drops ? 'stripped' : 'dropped'].add(inner)
      if (values.some(value => typeof value === 'object')) compare(values, left, inner, [...names, name], drops)
    }
  }
  if (hasLostFields(input, output)) compare([input], [output], '', [], 0)
  return lost
}
