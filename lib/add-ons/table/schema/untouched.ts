/**
 * Tools run no schema, so a stored row can have values that its schema would change, such as a capital in an address.
 * An update that leaves such a value alone keeps it, if only its spelling or its position would change. Otherwise the
 * update rejects, because the value may be a stamp that is missing from `stamps`. See `spec/tables.md`, "Schemas".
 */
import { invalidRow } from '../errors.ts'
import { pairOf } from './element-groups.ts'
import type { ElementPairs, PathPair } from './element-pairs.ts'
import { childPaths, ROOT } from './element-pairs.ts'
import {
  asStored, equalsJson, fieldNameOf, isPlain, isLooselyEqual, leavesOf, setField, textsAt, valueAt, valuesByName
} from '../json.ts'
import type { Row } from '../keys.ts'
import { isObject } from '../keys.ts'
import type { Difference } from './differences.ts'
import { differences, leftAloneIssue, memoizeByField } from './differences.ts'

/** Occurrence counts, keyed by `field=JSON`. */
type Counts = ReadonlyMap<string, number>

interface RestoreContext {
  readonly given: unknown
  readonly counts: Counts
  readonly pairs: ElementPairs
}

export class UntouchedValues {
  readonly #stored: Row
  readonly #normalized: Row
  readonly #stamps: readonly string[]
  readonly #storedCounts: Counts
  readonly #normalizedCounts: Counts
  /** The stored fields that the schema gives new values. Dropping an element does not count. */
  readonly #changedFields = new Set<string>()
  /** The stored fields that the schema knows, and removes. */
  readonly #removedFields: ReadonlySet<string>
  /** The JSON of the stored objects within arrays, by their path. */
  readonly #storedObjects = new Map<string, Set<string>>()
  /** The arrays kept unchanged. A second `restore()` would otherwise mistake their new stamps for changes. */
  readonly #wholeArrays = new Set<string>()

  /** `normalized` is the schema's output for `stored`, and `changes` lists the known values that differ in it. */
  constructor (stored: Row, normalized: Row, stamps: readonly string[], changes: readonly Difference[]) {
    this.#stored = stored
    this.#normalized = normalized
    this.#stamps = stamps
    this.#removedFields = new Set(changes.filter(({ to }) => to === undefined).map(({ path }) => fieldNameOf(path)))
    this.#storedCounts = this.#countsOf(stored, ROOT)
    this.#normalizedCounts = this.#countsOf(normalized, ROOT)
    for (const [field, text] of leavesOf(normalized, '', stamps)) {
      if (this.#isNew(`${field}=${text}`, this.#normalizedCounts)) this.#changedFields.add(field)
    }
  }

  /** Puts the untouched values back into `row`, the schema's output for `given`. Throws if one is outdated. */
  async restore (given: unknown, row: Row, pairs: ElementPairs): Promise<void> {
    await this.#restored(given, row, ROOT, { given, counts: this.#countsOf(given, ROOT), pairs }, false)
  }

  /** Returns the value to store for `output`. `isUntouched`: the enclosing array is kept, except for stamps. */
  async #restored (
    given: unknown, output: unknown, paths: PathPair, pass: RestoreContext, isUntouched: boolean
  ): Promise<unknown> {
    const field = fieldNameOf(paths.input)
    if (given === undefined || this.#stamps.includes(field) || equalsJson(given, output)) return output
    if (isPlain(given) && isObject(output)) {
      for (const [name, value] of Object.entries(given)) {
        const old = Object.hasOwn(output, name) ? output[name] : undefined
        const restored = await this.#restored(value, old, childPaths(paths, name), pass, isUntouched)
        if (restored !== old) setField(output, name, restored)
      }
      return output
    }
    if (!Array.isArray(given) || !Array.isArray(output)) {
      if (!isUntouched && !this.#isKept(given, output, paths, pass)) return output
      const isUnknown = output === undefined && !this.#removedFields.has(field)
      if (!isUnknown && !isRespelling(given, output)) throw outdated(paths, output)
      return given
    }

    const path = JSON.stringify(paths.input)
    if (this.#isKeptWhole(given, output, paths)) this.#wholeArrays.add(path)
    const isWhole = isUntouched || this.#wholeArrays.has(path)
    const elements = isWhole ? asStored({ given }).given as unknown[] : output
    for (const group of await pass.pairs.of(given, output, paths)) {
      const pair = pairOf(group)
      if (isWhole && pair === undefined) {
        this.#assertRespelled(group.inputs.map(i => given[i]), group.outputs.map(at => output[at]), paths)
      }
      if (pair === undefined) continue
      const [i, at] = pair
      elements[isWhole ? i : at] = await this.#restored(given[i], output[at], childPaths(paths, i, at), pass, isWhole)
    }
    return elements
  }

  /** Whether to keep `given` over `output`. Array positions are ignored, since the update may have moved elements. */
  #isKept (given: unknown, output: unknown, paths: PathPair, pass: RestoreContext): boolean {
    if (this.#isSetByUpdate(given, paths, pass)) return false
    if (!isInArray(paths)) return !equalsJson(given, valueAt(this.#normalized, paths.input))
    const values = [...this.#countsOf(given, paths).keys()]
    if (values.length === 0 || values.some(value => this.#normalizedCounts.has(value))) return false
    const fields = [...leavesOf(output, fieldNameOf(paths.input), this.#stamps)].map(([field]) => field)
    return fields.every(field => this.#changedFields.has(field)) || isLooselyEqual(given, output)
  }

  #isSetByUpdate (given: unknown, paths: PathPair, pass: RestoreContext): boolean {
    if (!isInArray(paths)) return !equalsJson(given, valueAt(this.#stored, paths.input))
    if (![...this.#countsOf(given, paths).keys()].some(value => this.#isNew(value, pass.counts))) return false
    // The function may have given the same value to another element.
    const outer = paths.input.slice(0, -1)
    if (typeof paths.input.at(-1) === 'number') return true
    const texts = memoizeByField(this.#storedObjects, outer, () => new Set(textsAt(this.#stored, outer)))
    return !texts.has(JSON.stringify(valueAt(pass.given, outer), (_, value) => typeof value === 'bigint' ? '' : value))
  }

  #isNew (value: string, counts: Counts): boolean {
    return (counts.get(value) ?? 0) > (this.#storedCounts.get(value) ?? 0)
  }

  /** Throws unless the `outputs`, which cannot be paired with `elements`, have only their values, and defaults. */
  #assertRespelled (elements: unknown[], outputs: unknown[], paths: PathPair): void {
    if (elements.length !== outputs.length) throw outdated(paths, outputs)
    const valuesOf = (array: unknown[]): Map<string, unknown[]> => valuesByName(
      [...leavesOf(array, fieldNameOf(paths.input), this.#stamps)].map(([field, text]) => ({ [field]: text })))
    const before = valuesOf(elements)
    for (const [field, texts] of valuesOf(outputs)) {
      const made = new Set(texts as string[])
      const isRespelled = (text: string): boolean =>
        made.has(text) || [...made].some(other => isRespelling(JSON.parse(text), JSON.parse(other)))
      if ((before.get(field) as string[] | undefined)?.every(isRespelled) === false) {
        throw invalidRow([leftAloneIssue({ path: field.split('.'), to: texts })])
      }
    }
  }

  /**
   * Whether the update left the array alone, and the schema changes it, but removes no more values than from the stored
   * row.
   */
  #isKeptWhole (given: unknown[], output: unknown[], paths: PathPair): boolean {
    if (isInArray(paths) || !equalsJson(given, valueAt(this.#stored, paths.input))) return false
    const normalized = valueAt(this.#normalized, paths.input)
    if (differences(given, normalized, this.#stamps, paths.input).next().done === true) return false
    const [remaining, now] = [this.#countsOf(normalized, paths), this.#countsOf(output, paths)]
    return [...this.#countsOf(given, paths).keys()].every(value => now.has(value) || !remaining.has(value))
  }

  #countsOf (value: unknown, { input }: PathPair): Counts {
    const counts = new Map<string, number>()
    for (const [field, text] of leavesOf(value, fieldNameOf(input), this.#stamps)) {
      counts.set(`${field}=${text}`, (counts.get(`${field}=${text}`) ?? 0) + 1)
    }
    return counts
  }
}

/** Empty text, `null` and an absent value count as spellings of one another. */
function isRespelling (given: unknown, output: unknown): boolean {
  return isLooselyEqual(given ?? '', output ?? '')
}

function outdated ({ input }: PathPair, output: unknown): Error {
  return invalidRow([leftAloneIssue({ path: input, to: output })])
}

function isInArray ({ input }: PathPair): boolean {
  return input.some(step => typeof step === 'number')
}
