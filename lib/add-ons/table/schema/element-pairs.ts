/**
 * Tells which element of an array a schema has made of which. It may have sorted, dropped and changed them, and
 * Standard Schema does not say how. See `spec/tables.md`, "Elements of arrays".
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

/** Groups the arrays of one input, and asks the schema about their order where the values leave a doubt. */
export class ElementPairs {
  readonly #validate: Validate
  readonly #input: unknown
  readonly stamps: readonly string[]
  /** By the name of an array's field. */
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
    // Elements only seem to have moved if the schema has given one the old value of another, as when it numbers them.
    if (input.length === output.length) {
      if (!this.#orders.has(name)) this.#orders.set(name, await this.#orderOf(to, paths))
      const order = this.#orders.get(name)
      if (order === 'kept' || (order === 'required' && !hasMoved)) return inOrder(all)
    }
    if (!hasMoved) return groups
    // If the schema sets all that tells the elements apart, nothing shows whether it has also sorted them.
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
    // Those parts can add up to a whole field, as with the same shifts on each day of a list that is sorted by day.
    const together = changeOf(fields => textOf([...fields].filter(([name]) => compared.has(name))))
    return together === 'shuffled' ? 'unknown' : order
  }

  /** Whether copies of one element give the same output as the different elements did. */
  async #isSetByPosition (output: Fields[], paths: PathPair): Promise<boolean> {
    if (areEqual(output)) return false
    const other = await this.#outputAfter(paths, array => array.forEach((_, i) => { array[i] = copyOf(array[0]) }))
    return String(other?.map(textOf)) === String(output.map(textOf))
  }

  /** What the schema makes of the array after `change`; undefined if it refuses that. */
  async #outputAfter (paths: PathPair, change: (array: unknown[]) => unknown): Promise<Fields[] | undefined> {
    const input = copyOf(this.#input) as Row
    change(valueAt(input, paths.input) as unknown[])
    const result = await this.#validate(input)
    if (result.issues !== undefined) return undefined
    const output = valueAt(result.value, paths.output)
    return Array.isArray(output) ? fieldsOf(output, paths.input, this.stamps) : []
  }
}
