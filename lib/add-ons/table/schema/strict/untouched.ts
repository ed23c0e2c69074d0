/**
 * Tools run no schema, so a stored row can have values that its schema would change, such as a capital in an address.
 * An update that leaves such a value alone keeps it as it is. See `spec/tables.md`, "Strict tables".
 */
import { pairOf } from '../element-groups.ts'
import type { ElementPairs, PathPair, Validate } from '../element-pairs.ts'
import { childPaths, ROOT } from '../element-pairs.ts'
import {
  asStored, equalsJson, fieldNameOf, isPlain, isLooselyEqual, leavesOf, setField, textsAt, valueAt
} from '../../json.ts'
import type { Row } from '../../keys.ts'
import { isObject } from '../../keys.ts'
import { assertNotReplaced } from '../replaced-values.ts'
import { differences, memoizeByField } from './differences.ts'

/** Occurrence counts, keyed by `field=JSON`. */
type Counts = ReadonlyMap<string, number>

interface RestoreContext {
  readonly given: unknown
  readonly counts: Counts
  readonly pairs: ElementPairs
  /** The fields whose stored value overrides the schema's output. */
  readonly kept: Set<string>
  /** Kept fields that the schema would change substantially, such as a version, keyed by their parent's path. */
  readonly outdated: Map<string, string>
  /** The values that the update function set, and the schema reverted. */
  readonly replaced: PathPair[]
}

export class UntouchedValues {
  readonly #stored: Row
  readonly #normalized: Row
  readonly #stamps: readonly string[]
  readonly #storedCounts: Counts
  readonly #normalizedCounts: Counts
  /** The stored fields that the schema gives new values. Dropping an element does not count. */
  readonly #changedFields = new Set<string>()
  /** The JSON of the stored objects within arrays, by their path. */
  readonly #storedObjects = new Map<string, Set<string>>()
  /** The arrays kept unchanged. A second `restore()` would otherwise mistake their new stamps for changes. */
  readonly #wholeArrays = new Set<string>()

  /** `normalized` is the schema's output for `stored`. */
  constructor (stored: Row, normalized: Row, stamps: readonly string[]) {
    this.#stored = stored
    this.#normalized = normalized
    this.#stamps = stamps
    this.#storedCounts = this.#countsOf(stored, ROOT)
    this.#normalizedCounts = this.#countsOf(normalized, ROOT)
    for (const [field, text] of leavesOf(normalized, '', stamps)) {
      if (this.#isNew(`${field}=${text}`, this.#normalizedCounts)) this.#changedFields.add(field)
    }
  }

  /**
   * Puts the untouched values back into `row`, the schema's output for `given`, and returns their field names. Throws
   * if one may have made the schema discard the update, as an old version number does in a migrating schema.
   */
  async restore (validate: Validate, given: unknown, row: Row, pairs: ElementPairs): Promise<string[]> {
    const counts = this.#countsOf(given, ROOT)
    const pass: RestoreContext = { given, counts, pairs, kept: new Set(), outdated: new Map(), replaced: [] }
    await this.#restored(given, row, ROOT, pass, false)
    await assertNotReplaced(validate, given, pass.replaced.flatMap(paths => {
      const path = paths.input
      const cause = path.map((_, end) => pass.outdated.get(JSON.stringify(path.slice(0, end)))).find(Boolean)
      return cause === undefined ? [] : [{ place: paths, cause }]
    }))
    return [...pass.kept]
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
      if (!isUntouched && !this.#isKept(given, output, paths, pass)) {
        if (this.#isReplaced(given, output, paths, pass)) pass.replaced.push(paths)
        return output
      }
      if (output !== undefined && !isLooselyEqual(given, output)) {
        pass.outdated.set(JSON.stringify(paths.input.slice(0, -1)), field)
      }
      pass.kept.add(field)
      return given
    }

    const path = JSON.stringify(paths.input)
    if (this.#isKeptWhole(given, output, paths)) this.#wholeArrays.add(path)
    const isWhole = isUntouched || this.#wholeArrays.has(path)
    const elements = isWhole ? asStored({ given }).given as unknown[] : output
    for (const pair of (await pass.pairs.of(given, output, paths)).map(pairOf)) {
      if (isWhole && (pair === undefined || pair[0] !== pair[1])) pass.kept.add(field)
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

  /**
   * Whether the schema reverted an updated value. Normalizing its spelling does not count, unless the result may be
   * copied from a sibling field.
   */
  #isReplaced (given: unknown, output: unknown, paths: PathPair, pass: RestoreContext): boolean {
    if (output === undefined || !this.#isSetByUpdate(given, paths, pass)) return false
    if (!isInArray(paths) && !equalsJson(output, valueAt(this.#normalized, paths.input))) return false
    if (![...this.#countsOf(output, paths).keys()].every(value => this.#normalizedCounts.has(value))) return false
    const outer = valueAt(pass.given, paths.input.slice(0, -1))
    return !isLooselyEqual(given, output) ||
      (typeof output === 'string' && output !== '' && isPlain(outer) && Object.values(outer).includes(output))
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

function isInArray ({ input }: PathPair): boolean {
  return input.some(step => typeof step === 'number')
}
