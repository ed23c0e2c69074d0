/**
 * Pairs a schema's input and output array elements. The schema may have sorted, dropped or changed them, which Standard
 * Schema does not report. See `spec/tables.md`, "Elements of arrays".
 */
import type { Fields, Group } from './element-groups.ts'
import { areEqual, fieldsOf, groupElements, inOrder, pairOf, textOf } from './element-groups.ts'
import type { ValuePath } from '../json.ts'
import { copyOf, fieldNameOf, valueAt } from '../json.ts'
import type { Row } from '../keys.ts'
import type { Validation } from '../types.ts'

export type Validate = (row: Row) => Validation<unknown> | Promise<Validation<unknown>>

/** Where a value is in the schema's input, and where in its output. They differ only in array positions. */
export interface PathPair {
  readonly input: ValuePath
  readonly output: ValuePath
}

/** What a schema does with the order of an array. It is `required` if the schema refuses the reversed array. */
type Order = 'kept' | 'required' | 'unknown'

type Change = 'none' | 'reversed' | 'shuffled' | 'other values'

export const ROOT: PathPair = { input: [], output: [] }

export function childPaths ({ input, output }: PathPair, step: string | number, outputStep = step): PathPair {
  return { input: [...input, step], output: [...output, outputStep] }
}

function changeBetween (first: unknown[], second: unknown[]): Change {
  if (String(first) === String(second)) return 'none'
  if (String(first) === String(second.reverse())) return 'reversed'
  return String(first.sort()) === String(second.sort()) ? 'shuffled' : 'other values'
}

/** Pairs array elements by value, and probes the schema where that is ambiguous. */
export class ElementPairs {
  readonly #validate: Validate
  readonly #input: unknown
  readonly stamps: readonly string[]
  readonly #orders = new Map<string, Order>()
  readonly #areNumbered = new Map<string, boolean>()

  constructor (validate: Validate, input: unknown, stamps: readonly string[]) {
    this.#validate = validate
    this.#input = input
    this.stamps = stamps
  }

  async of (input: unknown[], output: unknown[], paths: PathPair): Promise<Group[]> {
    const groups = groupElements(input, output, paths.input, this.stamps)
    const hasMoved = groups.some(({ inputs, outputs }) => outputs.some((at, i) => at !== inputs[i]))
    if (!hasMoved && groups.every(pairOf)) return groups
    const all = { inputs: [...input.keys()], outputs: [...output.keys()] }
    const [name, to] = [fieldNameOf(paths.input), fieldsOf(output, paths.input, this.stamps)]
    // A schema that renumbers elements makes them look moved, so probe whether it keeps their order.
    if (input.length === output.length) {
      if (!this.#orders.has(name)) this.#orders.set(name, await this.#orderOf(to, paths))
      const order = this.#orders.get(name)
      if (order === 'kept' || (order === 'required' && !hasMoved)) return inOrder(all)
    }
    if (!hasMoved) return groups
    // If the schema assigns every distinguishing value, sorting cannot be detected.
    if (!this.#areNumbered.has(name)) this.#areNumbered.set(name, await this.#isSetByPosition(to, paths))
    return this.#areNumbered.get(name) === true ? [all] : groups
  }

  /** The order is kept if the values of some field come out reversed when the elements go in reversed. */
  async #orderOf (output: Fields[], paths: PathPair): Promise<Order> {
    const other = await this.#outputAfter(paths, array => array.reverse())
    if (other === undefined) return 'required'
    const changeOf = (valueOf: (fields: Fields) => string | undefined): Change =>
      changeBetween(output.map(valueOf), other.map(valueOf))
    let order: Order = 'unknown'
    const compared = new Set<string>()
    for (const name of new Set(output.flatMap(fields => [...fields.keys()]))) {
      const change = changeOf(fields => fields.get(name))
      // A sort with ties reverses only a part of the array.
      if (change === 'shuffled') return 'unknown'
      if (change === 'reversed') order = 'kept'
      const hasTies = new Set(output.map(fields => fields.get(name))).size < output.length
      if (change === 'reversed' || (change === 'none' && hasTies)) compared.add(name)
    }
    // Reversing only the ties of a sort can reverse a whole field, as in a list sorted by day with the same shifts on
    // each day. So compare the fields together, too.
    const together = changeOf(fields => textOf([...fields].filter(([name]) => compared.has(name))))
    return together === 'shuffled' ? 'unknown' : order
  }

  /**
   * Whether the schema derives the elements' distinguishing values from their positions, as when it numbers them. If
   * so, an array filled with copies of the first element gives the same output as the real array.
   */
  async #isSetByPosition (output: Fields[], paths: PathPair): Promise<boolean> {
    if (areEqual(output)) return false
    const other = await this.#outputAfter(paths, array => array.forEach((_, i) => { array[i] = copyOf(array[0]) }))
    return String(other?.map(textOf)) === String(output.map(textOf))
  }

  /** Returns the schema's output for the array after `change`; undefined if rejected. */
  async #outputAfter (paths: PathPair, change: (array: unknown[]) => unknown): Promise<Fields[] | undefined> {
    const input = copyOf(this.#input) as Row
    change(valueAt(input, paths.input) as unknown[])
    const result = await this.#validate(input)
    if (result.issues !== undefined) return undefined
    const output = valueAt(result.value, paths.output)
    return Array.isArray(output) ? fieldsOf(output, paths.input, this.stamps) : []
  }
}
