/** Decides which `stamps` a row keeps in `updateMany()`, and puts their stored values back after the schema has run. */
import { invalidRow } from './errors.ts'
import type { ValuePath } from './json.ts'
import { copyOf, fieldNameOf, setField } from './json.ts'
import type { Row } from './keys.ts'
import { isObject } from './keys.ts'
import { differences } from './schema/differences.ts'
import { andThen } from './schema/validation.ts'

const MOVED_ELEMENTS = "The option 'keep' cannot tell which element a stamp belongs to, because the function has " +
  'changed or moved elements of this array'

/** The stamps of one row, during one attempt to update it. */
export class KeptStamps {
  readonly #stamps: readonly string[]
  readonly #keep: readonly string[]
  /** The row as the function received it: with its defaults. */
  #before: Row = {}
  /** The fields that the function has changed. */
  #edited: string[] = []

  constructor (stamps: readonly string[], keep: readonly string[]) {
    this.#stamps = stamps
    this.#keep = keep
  }

  /** Calls the update's function, and records what it changes. */
  watch (change: (row: Row) => unknown, draft: Row): unknown {
    if (this.#stamps.length === 0) return change(draft)
    this.#before = copyOf(draft)
    return andThen(change(draft), returned => {
      const edits = differences(returned === undefined ? draft : returned, this.#before, [])
      this.#edited = Array.from(edits, ({ path }) => fieldNameOf(path))
      return returned
    })
  }

  /** Changes `row`, the validated result of the function, in place. */
  restore (stored: Row, row: Row): void {
    if (this.#stamps.length === 0) return
    const kept = this.#hasChanged(row) ? this.#keep : this.#stamps
    for (const stamp of kept) this.#copy(stored, row, stamp.split('.'), [])
  }

  /** An edit that validation turns back into the stored value, such as an equal `Date`, is no change. */
  #hasChanged (row: Row): boolean {
    if (this.#edited.length === 0) return false
    const isStamp = (field: string): boolean => this.#stamps.some(stamp => `${field}.`.startsWith(`${stamp}.`))
    return this.#edited.some(isStamp) || differences(this.#before, row, this.#stamps).next().done !== true
  }

  /** Copies the values at `names`, below `path`. The elements of an array may only have gained fields. */
  #copy (from: unknown, to: unknown, names: readonly string[], path: ValuePath): void {
    if (Array.isArray(from) && Array.isArray(to) && from.length > 0) {
      const hasMoved = differences(from, to, this.#stamps, path).some(difference => difference.from !== undefined)
      if (hasMoved) throw invalidRow([{ message: MOVED_ELEMENTS, path }])
      for (const [i, element] of from.entries()) this.#copy(element, to[i], names, [...path, i])
      return
    }
    const [name = '', ...rest] = names
    if (!isObject(from) || !isObject(to) || !Object.hasOwn(from, name)) return
    if (rest.length === 0) setField(to, name, from[name])
    else this.#copy(from[name], to[name], rest, [...path, name])
  }
}
