/** Finds rows that lack a default, although a build has passed them: the default is newer, or their writer older. */
import { parseProgress } from './build.ts'
import type { IndexedField } from './default-marks.ts'
import { countRequired, exposedFields, markAt, recordedCount } from './default-marks.ts'
import { ownDefaults, probeDefaults } from './default-probe.ts'
import type { Index } from './keys.ts'
import { lackingKeys, lackingRowError } from './missing-defaults.ts'
import { rowPages } from './row-pages.ts'
import { readStoredDescription } from './schema/describe.ts'
import type { Description } from './schema/description.ts'
import { readDescription, schemasAt } from './schema/description.ts'
import type { TableStorage } from './storage.ts'
import { progressAt, unlessReadOnly } from './storage.ts'
import type { Schema } from './types.ts'

const PAGE_ROWS = 1000

interface Mark extends IndexedField {
  /** The mark's value before the search. */
  readonly token: string | undefined
  /** Its value after the search; undefined if it is deleted. */
  readonly settled: string | undefined
}

/** How an index counts a row that lacks a field of `where`: as if that were null. */
function markOfAbsent ({ index, field }: IndexedField): string {
  return index.where?.[field] === null ? 'met' : 'unmet'
}

/** The search of one call of `ready()`, for a program with a schema. */
export class NewDefaults {
  readonly #storage: TableStorage
  readonly #schema: Schema
  readonly #description: Description | undefined
  readonly #signal: AbortSignal | undefined

  constructor (storage: TableStorage, schema: Schema, description: string | undefined, signal?: AbortSignal) {
    this.#storage = storage
    this.#schema = schema
    this.#description = readDescription(description)
    this.#signal = signal
  }

  /**
   * Searches the rows if an index may miss some for lack of a default: if its field is newly required, or has a mark.
   * The description is stored and the marks are cleared only afterwards, so each start is refused until the backfill.
   */
  async assertNoneLacking (indexes: readonly Index[]): Promise<void> {
    const storage = this.#storage
    const exposed = exposedFields(indexes)
    if (exposed.length === 0) return
    const [stored, tokens] =
      await Promise.all([readStoredDescription(storage), storage.read(undefined, exposed.map(markAt))])
    const before = readDescription(stored)
    const stricter = exposed
      .filter(({ field }) => countRequired(this.#description, field) > countRequired(before, field))
    await this.#record(stricter)
    const marks: Mark[] = []
    const affected = new Set<Index>()
    for (const [i, each] of exposed.entries()) {
      const [token, settled] = [tokens[i], await this.#settledMarkOf(each)]
      const isSuspect = stricter.includes(each) || (settled === undefined
        ? token !== undefined && await this.#mayHaveDefault(each)
        : settled !== (token ?? markOfAbsent(each)))
      const isSearched = isSuspect && await this.#hasScannedRows(each.index)
      if (isSearched) affected.add(each.index)
      if ((isSearched || token === undefined) && token !== settled) marks.push({ ...each, token, settled })
    }
    if (affected.size > 0) await this.#search(affected)
    await this.#settle(marks)
  }

  /** For a table that this start has defined, whose builds test each row. It spares the next start a search. */
  async markNew (indexes: readonly Index[]): Promise<void> {
    const marks = await Promise.all(exposedFields(indexes).map(async each =>
      ({ ...each, token: undefined, settled: await this.#settledMarkOf(each) })))
    await this.#settle(marks.filter(({ settled }) => settled !== undefined))
  }

  async #search (indexes: ReadonlySet<Index>): Promise<void> {
    const storage = this.#storage
    for await (const rows of rowPages(storage, PAGE_ROWS, this.#signal)) {
      for (const index of indexes) {
        const [key] = await lackingKeys(storage.declared, index, rows)
        if (key !== undefined) throw lackingRowError(storage, index, key)
      }
    }
  }

  /**
   * A row may lack a field of `where` as long as its default changes nothing for the index. So that field keeps a mark,
   * which says whether the default meets the condition. Another answer then causes a search.
   */
  async #settledMarkOf ({ index, field }: IndexedField): Promise<string | undefined> {
    const { where = {} } = index
    if (!Object.hasOwn(where, field)) return undefined
    const defaults = await ownDefaults(this.#schema, field)
    if (defaults.length === 0) return undefined
    return defaults.includes(where[field]) ? 'met' : 'unmet'
  }

  /** Records newly required fields in the definitions, so that older programs mark even their own indexes. */
  async #record (stricter: readonly IndexedField[]): Promise<void> {
    const storage = this.#storage
    const recorded = (index: Index): Index => {
      const counts = stricter
        .filter(each => each.index.id === index.id)
        .map(({ field }) => [field, countRequired(this.#description, field)] as const)
        .filter(([field, count]) => count > recordedCount({ index, field }))
      return counts.length === 0 ? index : { ...index, required: { ...index.required, ...Object.fromEntries(counts) } }
    }
    if (stricter.every(({ index }) => recorded(index) === index)) return
    await unlessReadOnly(storage.transaction(async tx => {
      const definitions = await storage.readDefinitions(tx)
      if (definitions === undefined) return
      await storage.putDefinitions(tx, { ...definitions, indexes: definitions.indexes.map(recorded) })
    }, { signal: this.#signal }))
  }

  /** A sample can miss a default within an array or an alternative, which the description then shows as required. */
  async #mayHaveDefault (exposed: IndexedField): Promise<boolean> {
    const description = this.#description ?? {}
    const path = exposed.field.split('.')
    const isRequired = ({ required }: Description): boolean => required?.includes(path.at(-1) as string) === true
    if (schemasAt(description, path.slice(0, -1)).some(each => each !== description && isRequired(each))) return true
    const completed = await probeDefaults(this.#storage, this.#schema, exposed.index, exposed.field, this.#signal)
    return completed.length > 0
  }

  /** A build that has not begun will test each row itself. */
  async #hasScannedRows ({ id, ready }: Index): Promise<boolean> {
    return ready || parseProgress((await this.#storage.read(undefined, [progressAt(id)]))[0]).after !== undefined
  }

  /** A mark that has changed stays, because the search may have passed its row. */
  async #settle (marks: readonly Mark[]): Promise<void> {
    const storage = this.#storage
    if (marks.length === 0) return
    await unlessReadOnly(storage.transaction(async tx => {
      const tokens = await storage.read(tx, marks.map(markAt))
      await Promise.all(marks.filter(({ token }, i) => token === tokens[i]).map(({ settled, ...field }) =>
        settled === undefined ? storage.del(tx, markAt(field)) : storage.put(tx, markAt(field), settled)))
    }, { signal: this.#signal }))
  }
}
