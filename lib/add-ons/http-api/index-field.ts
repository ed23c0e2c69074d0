/** Looks at the values that one field has in the key or an index. It reads keys, and no rows. */
import { PRIMARY } from '../table/definitions.ts'
import { describeKey } from '../table/errors.ts'
import { timeFields } from '../table/indexed-times.ts'
import { decodeKey, isRowKey } from '../table/keys.ts'
import type { RangeOptions } from '../table/query.ts'
import { QueryRange } from '../table/query.ts'
import type { StoredTable } from '../table/stored-table.ts'
import type { FieldType } from './described-fields.ts'
import { indexedField } from './described-fields.ts'
import type { Warning } from './protocol.ts'
import type { StepBudget } from './step-budget.ts'
import type { TableSnapshot } from './table-snapshot.ts'
import { excerptOf, typeOf } from './typed-values.ts'

/** The number of keys per read. */
const PIECE_KEYS = 250

export const ORDERED_TYPES = ['number', 'string', 'boolean'] as const
export type OrderedType = typeof ORDERED_TYPES[number]

/** The index that a query reads. */
export interface QueryTarget {
  readonly snapshot: TableSnapshot
  readonly table: StoredTable
  readonly index: string
  readonly budget: StepBudget
}

export interface IndexedValue {
  /** Undefined if the key does not belong to a row. Control characters in strings stay escaped. */
  readonly value: unknown
  readonly position: string
}

/** The first index field after the prefix `eq`, within the entries matching that prefix. */
export class IndexField {
  readonly name: string
  readonly described: FieldType
  /** Whether any alternative of the description makes it a time. */
  readonly isTime: boolean
  /** Whether the field supports bounds. In a primary key, only the last does. */
  readonly takesBounds: boolean
  readonly #target: QueryTarget
  readonly #eq: readonly unknown[]
  readonly #ofType = new Map<OrderedType, IndexedValue | undefined>()

  constructor (target: QueryTarget, eq: readonly unknown[]) {
    const { table, index, budget } = target
    const { path, ...described } = indexedField(table, index, eq.length, budget)
    this.name = path === undefined ? 'the key' : excerptOf(path)
    this.described = described
    this.isTime = path !== undefined && timeFields(table.description, [path]).length > 0
    this.takesBounds = index !== PRIMARY || eq.length >= (table.key?.length ?? 1) - 1
    this.#target = target
    this.#eq = eq
  }

  /** The first `limit` values within the bounds. */
  async * values (bounds: RangeOptions, limit: number): AsyncGenerator<IndexedValue> {
    const { snapshot, table, index } = this.#target
    const range = new QueryRange(table, index, { eq: this.#eq, ...bounds })
    for (let left = limit; left > 0; left -= PIECE_KEYS) {
      const positions = await snapshot.positions(table, range, Math.min(left, PIECE_KEYS))
      for (const position of positions) yield { value: this.#valueAt(position), position }
      if (positions.length < PIECE_KEYS) return
      range.continueAfter(positions.at(-1) as string)
    }
  }

  async first (bounds: RangeOptions): Promise<IndexedValue | undefined> {
    const { done, value } = await this.values(bounds, 1).next()
    return done === true ? undefined : value
  }

  firstEqual (value: unknown): Promise<IndexedValue | undefined> {
    return this.first({ eq: [...this.#eq, value] })
  }

  /** Primary keys hold only strings and numbers, or only a string without key fields. */
  canHave (type: string): boolean {
    const { table, index } = this.#target
    return index !== PRIMARY || type === 'string' || (type === 'number' && table.key !== null)
  }

  get hasNextField (): boolean {
    const { table, index } = this.#target
    const fields = index === PRIMARY ? table.key : table.indexes.find(({ name }) => name === index)?.fields
    return this.#eq.length + 1 < (fields?.length ?? 1)
  }

  async anyOfType (type: OrderedType): Promise<IndexedValue | undefined> {
    if (!this.#ofType.has(type)) this.#ofType.set(type, await this.#find(type))
    return this.#ofType.get(type)
  }

  /** `write` builds the message from the row's display name. */
  async warning ({ position }: IndexedValue, write: (row: string) => string): Promise<Warning> {
    const { snapshot, table, index } = this.#target
    const key = await snapshot.rowKeyAt(table, index, position)
    return { message: write(`the row ${describeKey(table, key)}`), key: decodeKey(table.key, key) }
  }

  async #find (type: OrderedType): Promise<IndexedValue | undefined> {
    if (!this.canHave(type)) return undefined
    const max = this.#target.index === PRIMARY ? Number.MAX_SAFE_INTEGER : Infinity
    // The keys of nested sublevels come before most strings.
    const string = { gte: '', reverse: true }
    const bounds = { string, number: { gte: -max, lte: max }, boolean: { gte: false } }[type]
    // In a key, numbers come before strings.
    const found = await this.first(this.takesBounds ? bounds : { reverse: type === 'string' })
    return typeOf(found?.value) === type ? found : undefined
  }

  #valueAt (position: string): unknown {
    const { table, index } = this.#target
    const at = this.#eq.length
    if (index !== PRIMARY) return decodeTerm(position.split('\0', at + 1)[at] ?? '')
    return isRowKey(position) ? decodeKey(table.key, position)?.[at] : undefined
  }
}

/** The reverse of `encodeTerm()`, for a term without its last byte. */
function decodeTerm (term: string): unknown {
  if (term.startsWith('s')) return term.slice(1)
  if (!/^n[\da-f]{16}$/.test(term)) return term === 'a' ? null : term === 'c'
  const bytes = Buffer.from(term.slice(1), 'hex')
  const isNegative = bytes.readUint8(0) < 0x80
  return Buffer.from(bytes.map((byte, i) => byte ^ (isNegative ? 0xff : i === 0 ? 0x80 : 0))).readDoubleBE()
}
