/**
 * A schema may store text in another spelling than it was given, such as `ann` for `Ann`. A read or an update takes a
 * key or `eq` as given, since the data tools and older schemas store it so. If no row has that, it takes the schema's
 * spelling. A deletion converts nothing: if it were repeated, that of an old row `Ann` would take the row `ann`.
 */
import { codes } from '../../base/errors.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { trackWrite } from '../handle/declare-write.ts'
import { PRIMARY } from './definitions.ts'
import { invalidKey } from './errors.ts'
import type { FieldValues } from './field-values.ts'
import type { RangeOptions } from './query.ts'
import { QueryRange } from './query.ts'
import type { RowReader } from './reader.ts'
import { foldCase } from './row-entries.ts'
import { cached } from './schema/cached.ts'
import type { Speller } from './schema/speller.ts'
import { isScalar, spellerOf } from './schema/speller.ts'
import type { TableStorage } from './storage.ts'
import { callsIn } from './table-calls.ts'
import { normalTimeOf } from './times.ts'

const BOUNDS = ['gt', 'gte', 'lt', 'lte'] as const

/** In each method, `given` is a key or `eq` of `index`, as the caller has passed it. */
export class Spellings {
  readonly #storage: TableStorage
  readonly #reader: RowReader
  readonly #values: FieldValues
  /** For each index, the speller of each field; empty if the schema converts none of them. */
  readonly #spellers = new Map<string, ReadonlyArray<Speller | undefined>>()

  constructor (storage: TableStorage, reader: RowReader, values: FieldValues) {
    this.#storage = storage
    this.#reader = reader
    this.#values = values
  }

  /** Whether the schema converts a field of this index. It runs none of the schema's code. */
  canDiffer (index: string): boolean {
    return this.#spellersOf(index).length > 0
  }

  /** The values as a write would store them; undefined if that changes none. */
  respelled (index: string, given: unknown): unknown[] | undefined {
    const spellers = this.#spellersOf(index)
    if (spellers.length === 0) return undefined
    const values = listOf(given)
    const stored = values.map((value, i) => isScalar(value) ? spellers[i]?.(value) ?? value : value)
    return stored.some((value, i) => !Object.is(value, values[i])) ? stored : undefined
  }

  /** The encoded key under which a write would store the row; undefined if that is `given`. */
  respelledKey (given: unknown): string | undefined {
    const stored = this.respelled(PRIMARY, given)
    return stored && this.#values.encodeKey(stored)
  }

  /** For a key that has found no row. */
  getRespelled (tx: Transaction | undefined, given: unknown): Promise<any> | undefined {
    const key = this.respelledKey(given)
    if (key === undefined) return undefined
    const db = this.#storage.level('rows')
    return tx === undefined ? db.get(key) : tx.get(key, { db })
  }

  /** Completes the `rows` that `keys` have found. It reads all of them again, so that they show one state. */
  async withRespelled (tx: Transaction | undefined, keys: readonly unknown[], rows: any[]): Promise<any[]> {
    if (rows.every((row, i) => row !== undefined || this.respelled(PRIMARY, keys[i]) === undefined)) return rows
    const candidates = keys.map(given => [this.#values.encodeKey(listOf(given)), this.respelledKey(given) ?? []].flat())
    const db = this.#storage.level('rows')
    const found = await (tx?.getMany(candidates.flat(), { db }) ?? db.getMany(candidates.flat()))
    const remaining = found.values()
    return candidates.map(keys => keys.map(() => remaining.next().value).find(row => row !== undefined))
  }

  /** The values to seek in place of `given`; undefined if there are no others, or a row has those given. */
  async instead (tx: Transaction | undefined, index: string, given: unknown): Promise<unknown[] | undefined> {
    const stored = this.respelled(index, given)
    return stored === undefined || await this.#hasRow(tx, index, given) ? undefined : stored
  }

  /** The range of a query. Its cursor shows which spelling the first page has taken. */
  rangeOf (index: string, given: RangeOptions): QueryRange {
    const { declared } = this.#storage
    const query = this.#withStoredTimes(index, given)
    try {
      return new QueryRange(declared, index, query, this.#values)
    } catch (error) {
      const isOfCursor = (error as { code?: unknown }).code === codes.invalidCursor
      const eq = isOfCursor ? this.respelled(index, query.eq) : undefined
      if (eq === undefined) throw error
      return new QueryRange(declared, index, { ...query, eq }, this.#values)
    }
  }

  /** Calls `update` with the result of `instead()`. In a transaction, it keeps its position among the calls. */
  updating<Result> (
    tx: Transaction | undefined, index: string, given: unknown, update: (instead?: unknown[]) => Promise<Result>
  ): Promise<Result> {
    if (this.respelled(index, given) === undefined) return update()
    if (tx === undefined) return this.instead(tx, index, given).then(update)
    return trackWrite(tx, callsIn(tx, this.#storage).select(() => this.instead(tx, index, given), update))
  }

  /** Calls `del`, and rejects if that has nothing to delete only because of the spelling. */
  deleting<Result extends boolean | number> (
    tx: Transaction | undefined, index: string, given: unknown, del: () => Promise<Result>
  ): Promise<Result> {
    if (!this.canDiffer(index)) return del()
    if (tx === undefined) {
      return del().then(async result => {
        if (result === false || result === 0) await this.#assertNoOther(tx, index, given)
        return result
      })
    }
    // A check after the deletion would see the writes of later calls.
    if (this.respelled(index, given) === undefined) return del()
    return trackWrite(tx, callsIn(tx, this.#storage).select(() => this.#assertNoOther(tx, index, given), del))
  }

  /** Spells the bounds that are times as a write would: `09:00:00Z` sorts after a stored `09:00:00.000Z`. */
  #withStoredTimes (index: string, query: RangeOptions): RangeOptions {
    const spell = this.#spellersOf(index)[Array.isArray(query.eq) ? query.eq.length : 0]
    if (spell === undefined) return query
    const times = BOUNDS.filter(name => normalTimeOf(query[name]) !== undefined)
    return { ...query, ...Object.fromEntries(times.map(name => [name, spell(query[name] as string)])) }
  }

  async #assertNoOther (tx: Transaction | undefined, index: string, given: unknown): Promise<void> {
    const stored = await this.instead(tx, index, given)
    if (stored === undefined || !await this.#hasRow(tx, index, stored)) return
    throw invalidKey('Nothing was deleted, but a row has this value as the schema spells it. A deletion converts ' +
      'nothing: pass the value that is stored in the row')
  }

  async #hasRow (tx: Transaction | undefined, index: string, given: unknown): Promise<boolean> {
    return await this.#reader.count(tx, this.rangeOf(index, { eq: listOf(given) }), 1) > 0
  }

  #spellersOf (name: string): ReadonlyArray<Speller | undefined> {
    const { schema, key, indexes, stamps = [] } = this.#storage.declared
    if (schema === undefined) return []
    return cached(this.#spellers, name, () => {
      const index = indexes.find(index => index.name === name)
      const spellers = (name === PRIMARY ? key : index?.fields)?.map((field): Speller | undefined => {
        const isStamp = stamps.some(stamp => `${field}.`.startsWith(`${stamp}.`))
        const spell = isStamp ? undefined : spellerOf(schema, field)
        if (spell === undefined || index === undefined) return spell
        return given => {
          const stored = spell(given)
          return foldCase(index, field, stored) === foldCase(index, field, given) ? given : stored
        }
      }) ?? []
      return spellers.some(spell => spell !== undefined) ? spellers : []
    })
  }
}

function listOf (given: unknown): unknown[] {
  return Array.isArray(given) ? given : [given]
}
