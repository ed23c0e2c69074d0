/** Matches the elements of a schema's input and output arrays by their values, without calling the schema. */
import type { ValuePath } from '../json.ts'
import { fieldNameOf, isPlain, leavesOf, valuesByName } from '../json.ts'
import type { Row } from '../keys.ts'
import { isObject } from '../keys.ts'

/** Positions of input and output elements that correspond as sets, but cannot be paired further. */
export interface Group {
  readonly inputs: number[]
  readonly outputs: number[]
}

/** The values of one element, by the names of their fields. */
export type Fields = ReadonlyMap<string, string>
type Sides = Record<keyof Group, Fields[]>

/** Undefined unless the group is one element and its output. */
export function pairOf ({ inputs, outputs }: Group): [input: number, output: number] | undefined {
  return inputs.length === 1 && outputs.length === 1 ? [inputs[0] as number, outputs[0] as number] : undefined
}

/** Splits an array and the schema's output for it into the smallest matching groups. */
export function groupElements (
  input: unknown[], output: unknown[], path: ValuePath, stamps: readonly string[]
): Group[] {
  const all = { inputs: [...input.keys()], outputs: [...output.keys()] }
  if (isStrippedFrom(input, output)) return inOrder(all)
  const exact = { inputs: fieldsOf(input, path, stamps), outputs: fieldsOf(output, path, stamps) }
  const divideWithout = (ignored: ReadonlySet<string>): Group[] => {
    const loosened = (fields: Fields): Fields => folded([...fields].filter(([name]) => !ignored.has(name)))
    const loose = { inputs: exact.inputs.map(loosened), outputs: exact.outputs.map(loosened) }
    return divide(all, [loose, loose, { ...loose, inputs: renamed(loose) }], exact)
  }
  const defaults = new Set(innerDefaults(input, output, path, 0))
  const valuesOf = (element: unknown): string[] =>
    [...leavesOf(element, fieldNameOf(path), stamps)].filter(([name]) => defaults.has(name)).map(String)
  const groups = divideWithout(defaults)
  if (defaults.size === 0) return groups
  const anywhere = new Set(output.flatMap(valuesOf))
  // Adding a default never moves a value between elements. If a value seems to have moved, the elements may have been
  // paired wrongly, by a number that the schema assigned.
  const keepsValues = ({ inputs, outputs }: Group): boolean => {
    const made = new Set(outputs.flatMap(at => valuesOf(output[at])))
    return outputs.length < inputs.length ||
      inputs.flatMap(i => valuesOf(input[i])).every(value => made.has(value) || !anywhere.has(value))
  }
  return groups.every(keepsValues) ? groups : divideWithout(new Set())
}

/** Whether the schema has at most removed fields. */
function isStrippedFrom (input: unknown, output: unknown): boolean {
  if (Array.isArray(input) && Array.isArray(output)) {
    return input.length === output.length && output.every((element, i) => isStrippedFrom(input[i], element))
  }
  if (!isPlain(input) || !isPlain(output)) return input === output
  return Object.keys(output).every(name => isStrippedFrom(input[name], output[name]))
}

/**
 * Yields nested fields that may have received a default: some input lacks them, and no output does. `evidenceOf()`
 * cannot find these by counting, because an element can have any number of nested objects.
 */
function * innerDefaults (inputs: unknown[], outputs: unknown[], path: ValuePath, depth: number): Generator<string> {
  const [from, to] = [inputs, outputs].map(values => values.flat(Infinity).filter(isPlain)) as [Row[], Row[]]
  const had = valuesByName(from)
  for (const [name, values] of valuesByName(to)) {
    const given = had.get(name)?.filter(value => value !== undefined) ?? []
    if (depth > 0 && given.length < from.length && values.length === to.length && !values.includes(undefined)) {
      for (const [field] of leavesOf(values, fieldNameOf([...path, name]), [])) yield field
    } else yield * innerDefaults(given, values, [...path, name], depth + 1)
  }
}

export function fieldsOf (array: unknown[], path: ValuePath, stamps: readonly string[]): Fields[] {
  return array.map(element => {
    const texts = new Map<string, string[]>()
    const plain = isObject(element) && element.toJSON === undefined ? { ...element } : element
    for (const [field, text] of leavesOf(plain, fieldNameOf(path), stamps)) {
      if (texts.get(field)?.push(text) === undefined) texts.set(field, [text])
    }
    return new Map([...texts].map(([field, all]) => [field, String(all.sort())]))
  })
}

export const textOf = (fields: Iterable<[string, string]>): string => JSON.stringify([...fields].sort())
export const areEqual = (elements: Fields[]): boolean => new Set(elements.map(textOf)).size < 2
export const inOrder = ({ inputs, outputs }: Group): Group[] =>
  inputs.map((input, i) => ({ inputs: [input], outputs: outputs.slice(i, i + 1) }))

const sidesOf = ({ inputs, outputs }: Group, all: Sides): Sides =>
  ({ inputs: inputs.map(i => all.inputs[i] as Fields), outputs: outputs.map(i => all.outputs[i] as Fields) })
const folded = (fields: Array<[string, string]>): Fields =>
  new Map(fields.map(([name, text]) => [name, text.replace(/\s|\\[nrt]/g, '').toLowerCase()]))

/** Renames each stripped input field to the output field that holds one of its strings. */
function renamed ({ inputs, outputs }: Sides): Fields[] {
  const made = outputs.flatMap(fields => [...fields])
  const [known, names] = [new Map(made), new Map(made.map(([name, text]) => [text, name]))]
  const aliases = new Map(inputs.flatMap(fields => [...fields]
    .filter(([name, text]) => !known.has(name) && text.startsWith('"') && !fields.has(names.get(text) ?? name))
    .map(([name, text]) => [name, names.get(text)])))
  return inputs.map(fields =>
    new Map([...[...fields].map(([name, text]) => [aliases.get(name) ?? name, text] as const), ...fields]))
}

/** Splits a group recursively by the values that identify its elements, trying unchanged fields first. */
function divide (group: Group, loose: Sides[], exact: Sides): Group[] {
  const { inputs, outputs } = sidesOf(group, exact)
  if (inputs.length < 1 || outputs.length < 1 || pairOf(group)) return [group]
  const hasDrops = inputs.length > outputs.length
  for (const [step, all] of (hasDrops ? loose : [...loose, exact]).entries()) {
    const sides = sidesOf(group, all)
    const isEvidence = evidenceOf(sides, step > 0)
    const parts = new Map<string, Group>()
    for (const side of ['inputs', 'outputs'] as const) {
      for (const [i, fields] of sides[side].entries()) {
        const key = textOf([...fields].filter(isEvidence))
        if (!parts.has(key)) parts.set(key, { inputs: [], outputs: [] })
        parts.get(key)?.[side].push(group[side][i] as number)
      }
    }
    // If a subgroup grows or shrinks while the whole group does not, the fields contradict each other, so do not split
    // by them.
    const growthOf = (part: Group): number => Math.sign(part.outputs.length - part.inputs.length)
    if ([...parts.values()].some(part => growthOf(part) !== 0 && growthOf(part) !== growthOf(group))) break
    if (parts.size > 1) return [...parts.values()].flatMap(part => divide(part, loose, exact))
  }
  const isAnyOrderRight = inputs.length >= outputs.length && (areEqual(inputs) || (!hasDrops && areEqual(outputs)))
  return isAnyOrderRight ? inOrder(group) : [group]
}

/**
 * Returns a test for values that identify elements, because the schema gave them to no additional element.
 * `withChanged` includes fields that it changes.
 */
function evidenceOf ({ inputs, outputs }: Sides, withChanged: boolean): (value: [string, string]) => boolean {
  const [from, to] = [countValues(inputs), countValues(outputs)]
  const hasDrops = inputs.length > outputs.length
  const evidence = new Map<string, Set<string>>()
  for (const [name, after] of to) {
    const before = from.get(name) ?? new Map<string, number>()
    const [lacked, lack] = [inputs.length - sum(before.values()), outputs.length - sum(after.values())]
    const defaults = lack === 0 ? lacked : 0
    const added = sum([lack - lacked, ...[...after].map(([text, n]) => n - (before.get(text) ?? 0))].filter(n => n > 0))
    const isChanged = added !== defaults
    // A default may go unnoticed if it equals a dropped element's value.
    if (isChanged && (!withChanged || (hasDrops && lacked > 0))) continue
    const isKept = (had: number, has = 0): boolean => hasDrops ? has <= had && (has > 0 || !isChanged) : has === had
    evidence.set(name, new Set([...before].filter(([text, n]) => isKept(n, after.get(text))).map(([text]) => text)))
  }
  return ([name, text]) => evidence.get(name)?.has(text) === true
}

/** For each field, how many elements have each value. */
function countValues (elements: Fields[]): Map<string, Map<string, number>> {
  const counts = new Map<string, Map<string, number>>()
  for (const [name, text] of elements.flatMap(fields => [...fields])) {
    const values = counts.get(name) ?? new Map<string, number>()
    counts.set(name, values.set(text, (values.get(text) ?? 0) + 1))
  }
  return counts
}

const sum = (numbers: Iterable<number>): number => [...numbers].reduce((a, b) => a + b, 0)
