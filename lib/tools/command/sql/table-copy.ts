import { appendFile, rm } from 'node:fs/promises'
import { isExact, parseExact } from '../../../add-ons/http-api/json-numbers.ts'
import type { Entry } from '../../../add-ons/http-api/protocol.ts'
import { counted } from '../../../add-ons/monitor/format.ts'
import { describeKey } from '../../../add-ons/table/errors.ts'
import { parseRow } from '../../../add-ons/table/keys.ts'
import { quoted } from '../../../base/quoted.ts'
import { ColumnType, describedFields, FIELDS_MAX } from './column-type.ts'
import type { Connection } from './duckdb.ts'
import { CATALOG_NAME, identifier, literal } from './duckdb.ts'
import type { Query, SqlTable } from './query.ts'
import { mayRead } from './query.ts'

const COLUMNS_MAX = 1000
const NESTED_FIELDS_MAX = 10_000
const WARNINGS_PER_COLUMN = 3
/** Synthetic columns, for the key of a table without key fields, and for fields beyond `COLUMNS_MAX`. */
const KEY = Symbol('_key')
const OTHERS = Symbol('_other')

interface Column {
  /** The column's name in the temporary file. Field names may collide, since SQL ignores case. */
  readonly id: string
  readonly type: ColumnType
  /** The key of the first row that has it. */
  firstKey?: string
}

interface NamedColumn extends Column {
  readonly field: string
  /** The SQL column name. */
  readonly name: string
}

/** Collects the rows of a table in a file, and loads them into DuckDB once the types of all columns are known. */
export class TableCopy {
  readonly table: SqlTable
  rows = 0
  readonly #file: string
  /** The query; null if the whole table is exported. */
  readonly #query: Query | null
  readonly #columns = new Map<string | symbol, Column>()
  readonly #budget = { fields: NESTED_FIELDS_MAX }
  #lineBytesMax = 2 ** 20
  /** The count of values that are not JSON objects, and the first one's key. */
  #skipped: { count: number, readonly key: string } | undefined
  /** The key of the first row with a lone surrogate. */
  #illFormedKey: string | undefined

  constructor (table: SqlTable, file: string, query: Query | null) {
    this.table = table
    this.#file = file
    this.#query = query
    for (const field of table.key?.map(path => path.replace(/\..*/s, '')) ?? [KEY]) this.#columnOf(field)
    for (const [field, descriptions] of describedFields([table.description ?? {}])) {
      if (this.#hasRoomFor(field)) this.#columnOf(field).type.declare(descriptions)
    }
  }

  async add (entries: readonly Entry[]): Promise<void> {
    await appendFile(this.#file, entries.map(entry => this.#lineOf(entry)).join(''), { mode: 0o600 })
  }

  /**
   * Loads the rows. DuckDB stores each nested field as a column, so a struct with many fields is loaded as JSON if the
   * query does not read it, or it does not fit in memory.
   */
  async load (connection: Connection): Promise<void> {
    const columns = this.#namedColumns()
    const wide = columns.filter(({ type }) => type.width > FIELDS_MAX)
    for (const column of wide) if (!this.#isRead(column)) column.type.flatten()
    try {
      await this.#createTable(connection, columns)
    } catch (error) {
      if (!/Out of Memory/i.test((error as Error).message) || !wide.some(column => this.#isRead(column))) throw error
      for (const { type } of wide) type.flatten()
      await this.#createTable(connection, columns)
    }
    await rm(this.#file, { force: true })
  }

  /** Why the answer to the query may be wrong. Call it after `load()`. */
  * warnings (): Generator<string> {
    const nameRow = (key: string): string => `the row ${describeKey(this.table, key)}`
    if (this.#skipped !== undefined) {
      const { count, key } = this.#skipped
      yield `left out ${counted(count, 'value', 'values')} (no JSON object), first at the key ${key}`
    }
    if (this.#illFormedKey !== undefined) {
      yield `${nameRow(this.#illFormedKey)} has text that is no valid Unicode, with U+FFFD in its place`
    }
    for (const column of this.#namedColumns().filter(column => this.#isRead(column))) {
      const { field, name, type, firstKey } = column
      if (name !== field && firstKey !== undefined) {
        const cause = name.startsWith(`${field}_`) ? 'SQL ignores case, and its name is taken' : 'SQL refuses its name'
        yield `the field ${quoted(field)}, which ${nameRow(firstKey)} has, is the column ${name}: ${cause}`
      }
      const warnings = [...type.warnings(name, nameRow)]
      yield * warnings.slice(0, WARNINGS_PER_COLUMN)
      const more = warnings.length - WARNINGS_PER_COLUMN
      if (more > 0) yield `${name} has ${counted(more, 'more field', 'more fields')} with such a warning`
    }
  }

  #isRead ({ field, name }: NamedColumn): boolean {
    return this.#query === null || mayRead(this.#query, field) || mayRead(this.#query, name)
  }

  async #createTable (connection: Connection, columns: readonly NamedColumn[]): Promise<void> {
    const schema = `${CATALOG_NAME}.${identifier(this.table.schema)}`
    const table = `${schema}.${identifier(this.table.name)}`
    const definitions = columns.map(({ name, type }) => `${identifier(name)} ${type}`).join(', ')
    await connection.run(`create schema if not exists ${schema}; create or replace table ${table} (${definitions})`)
    if (this.rows === 0) return
    const types = columns.map(({ id, type }) => `${id}: ${literal(String(type))}`).join(', ')
    await connection.run(`insert into ${table} from read_ndjson(${literal(this.#file)}, columns = {${types}},
      records = true, hive_partitioning = false, maximum_object_size = ${this.#lineBytesMax})`)
  }

  #lineOf ({ key, value }: Entry): string {
    const parsed = typeof value === 'string' ? parseRow(value) : undefined
    if (parsed === undefined || typeof key !== 'string') {
      this.#skipped ??= { count: 0, key: typeof key === 'string' ? quoted(key) : `${key.base64} (base64)` }
      this.#skipped.count++
      return ''
    }
    const record: Record<string, unknown> = {}
    const set = (field: string | symbol, value: unknown): void => {
      const column = this.#columnOf(field)
      column.firstKey ??= key
      column.type.add(value, key)
      record[column.id] = value
    }
    if (this.table.key === null) set(KEY, key)
    const others: Array<[string, unknown]> = []
    for (const entry of Object.entries(parseExact(value as string, isLong, parsed) as object)) {
      if (this.#hasRoomFor(entry[0])) set(...entry)
      else others.push(entry)
    }
    if (others.length > 0) set(OTHERS, Object.fromEntries(others))
    // Replace lone surrogates, which DuckDB refuses. JSON escapes no other surrogates.
    const json = JSON.stringify(record)
    const line = json.replace(/(\\\\)|\\ud[89a-f]../g, (_, kept) => kept ?? '\ufffd')
    if (line.length < json.length) this.#illFormedKey ??= key
    this.#lineBytesMax = Math.max(this.#lineBytesMax, Buffer.byteLength(line) + 1)
    this.rows++
    return `${line}\n`
  }

  #hasRoomFor (field: string): boolean {
    return this.#columns.size < COLUMNS_MAX || this.#columns.has(field)
  }

  #columnOf (field: string | symbol): Column {
    let column = this.#columns.get(field)
    if (column === undefined) {
      column = { id: `c${this.#columns.size}`, type: new ColumnType(this.#budget) }
      this.#columns.set(field, column)
    }
    return column
  }

  /** Makes column names unique by a numeric suffix, avoiding other fields' names. */
  #namedColumns (): NamedColumn[] {
    const fields = [...this.#columns.keys()].map(field => typeof field === 'symbol' ? String(field.description) : field)
    const wanted = fields.map(field => field.replace(/^$|[\0\p{Surrogate}]/gu, '_'))
    const folded = wanted.map(name => name.toLowerCase())
    const taken = new Set(folded)
    const nameAt = (i: number): string => {
      if (folded.indexOf(folded[i] as string) === i) return wanted[i] as string
      let number = 1
      while (taken.has(`${folded[i]}_${number}`)) number++
      taken.add(`${folded[i]}_${number}`)
      return `${wanted[i]}_${number}`
    }
    return [...this.#columns.values()].map((column, i) => ({ ...column, field: fields[i] as string, name: nameAt(i) }))
  }
}

/** Whether a JSON number is inexact as a double, or an unsafe integer. */
function isLong (text: string): boolean {
  return !isExact(text) || (/^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text)))
}
