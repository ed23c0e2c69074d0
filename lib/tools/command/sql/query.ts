/** Checks a query with DuckDB's parser, and finds the tables that it reads. */
import type { Description } from '../../../add-ons/table/schema/description.ts'
import { hintFor } from '../../../base/options.ts'
import { UsageError } from '../command.ts'
import type { Connection } from './duckdb.ts'
import { CATALOG_NAME } from './duckdb.ts'

const DEFAULT_SCHEMA = 'main'
const LISTED_MAX = 20
/** The schemas, views and functions through which a query can reach a table without naming it. */
const CATALOG = /^(?:information_schema$|pg_|duckdb_|sqlite_|pragma_|query(?:_table)?$|histogram)/i
/** The schemas that DuckDB keeps for itself. */
const RESERVED_SCHEMA = /^(?:information_schema|pg_catalog)$/i
/** A name that begins with one of DuckDB's databases is ambiguous if a schema has that name too. */
const AMBIGUOUS_SCHEMA = new RegExp(`^"?(?:system|temp|${CATALOG_NAME})"?\\s*\\.`, 'i')

interface TableName {
  readonly schema: string
  readonly name: string
}

interface Reference extends TableName {
  /** The byte offset in the query; undefined if the name includes a database. */
  readonly offset: number | undefined
}

export interface SqlTable extends TableName {
  /** The table's sublevel path. */
  readonly path: readonly string[]
  readonly key: readonly string[] | null
  readonly description?: Description | undefined
  readonly unreadable?: string | undefined
}

export interface Query {
  readonly text: string
  readonly references: readonly Reference[]
  /** The referenced columns, in lower case. Null if others may be read, as with `*`. */
  readonly columns: ReadonlySet<string> | null
  /** The names that `WITH` defines, in lower case. */
  readonly aliases: ReadonlySet<string>
  /** How much the query needs of tables that it does not name. */
  readonly others: 'nothing' | 'names' | 'rows'
}

/** Throws unless the text is one `SELECT`. */
export async function parseQuery (connection: Connection, text: string): Promise<Query> {
  const [row] = await (await connection.run('select json_serialize_sql($1::varchar)', [text])).getRows()
  const references: Reference[] = []
  const columns = new ColumnNames()
  const aliases = new Set<string>()
  const needs = new Set<Query['others']>()
  const tree = JSON.parse(String(row?.[0]), (_, node) => {
    for (const { key } of node?.cte_map?.map ?? []) aliases.add(key.toLowerCase())
    if (node?.type === 'BASE_TABLE') {
      const offset = node.catalog_name ? undefined : offsetOf(node, text)
      references.push({ schema: node.schema_name || DEFAULT_SCHEMA, name: node.table_name, offset })
    }
    columns.visit(node)
    if (node?.type === 'SHOW_REF' && !node.query) needs.add(node.table_name === '"tables"' ? 'names' : 'rows')
    if (node?.type === 'TABLE_FUNCTION' && CATALOG.test(node.function.function_name)) needs.add('rows')
    return node
  })
  if (tree.error_type === 'parser') throw new UsageError(`The query is not valid: ${tree.error_message}`)
  if (tree.error === true || tree.statements.length !== 1) {
    const hint = /\bpivot\b/i.test(text) ? 'A PIVOT must list its values with IN' : 'SQL cannot change the data'
    throw new UsageError(`The query must be one SELECT. ${hint}`)
  }
  const others = needs.has('rows') ? 'rows' : needs.has('names') ? 'names' : 'nothing'
  return { text, references, aliases, others, columns: others === 'rows' ? null : columns.names }
}

/** The parser gives no location for a table that directly follows `DESCRIBE` or `SUMMARIZE`. */
function offsetOf (table: { query_location?: number }, text: string): number | undefined {
  if (Number.isSafeInteger(table.query_location)) return table.query_location
  const before = /^.*?\b(?:desc|describe|show|summarize)\s+/is.exec(text)
  return before === null ? undefined : Buffer.byteLength(before[0])
}

/** Collects the column names in a syntax tree. */
class ColumnNames {
  readonly #names = new Set<string>()
  /** The last part of each column reference. A table's name there selects the whole row. */
  readonly #ends = new Set<string>()
  readonly #tables = new Set<string>()
  #readsUnnamed = false

  get names (): ReadonlySet<string> | null {
    return this.#readsUnnamed || [...this.#ends].some(name => this.#tables.has(name)) ? null : this.#names
  }

  visit (node: any): void {
    if (typeof node?.type !== 'string') return
    for (const name of [...node.column_names ?? [], ...node.using_columns ?? []]) this.#names.add(name.toLowerCase())
    if (node.type === 'COLUMN_REF') this.#ends.add(node.column_names.at(-1).toLowerCase())
    if (node.type === 'BASE_TABLE') this.#tables.add((node.alias || node.table_name).toLowerCase())
    this.#readsUnnamed ||= ['STAR', 'POSITIONAL_REFERENCE', 'PIVOT'].includes(node.type) ||
      node.ref_type === 'NATURAL' || (node.type === 'JOIN' && Boolean(node.alias)) ||
      (['BASE_TABLE', 'JOIN'].includes(node.type) && node.column_name_alias?.length > 0)
  }
}

/** False only if the query does not read a column of this name. */
export function mayRead ({ columns }: Query, name: string): boolean {
  return columns?.has(name.toLowerCase()) ?? true
}

/** Returns the query with the database name prefixed to tables whose schema name is ambiguous. */
export function unambiguousText ({ text, references }: Query, tables: readonly SqlTable[]): string {
  const names = new Set(tables.map(foldedName))
  const offsets = references.flatMap(reference => names.has(foldedName(reference)) ? reference.offset ?? [] : [])
  let bytes = Buffer.from(text)
  for (const offset of [...new Set(offsets)].sort((a, b) => b - a)) {
    const rest = bytes.subarray(offset)
    if (!AMBIGUOUS_SCHEMA.test(rest.toString())) continue
    bytes = Buffer.concat([bytes.subarray(0, offset), Buffer.from(` ${CATALOG_NAME}.`), rest])
  }
  return bytes.toString()
}

/** Maps a sublevel path to an SQL schema name. */
export function schemaOf (sublevel: readonly string[]): string {
  return sublevel.join('.').replace(RESERVED_SCHEMA, '$&_') || DEFAULT_SCHEMA
}

/** The tables whose rows a query reads. Throws if it names an unknown one. */
export function tablesRead ({ references, aliases, others }: Query, tables: readonly SqlTable[]): readonly SqlTable[] {
  if (others === 'rows') return tables
  return [...new Set(references.flatMap(reference => {
    const label = labelOf(reference)
    const matches = tables.filter(table => foldedName(table) === foldedName(reference))
    const exact = matches.filter(table => labelOf(table) === label)
    if (matches.length > 0 || aliases.has(label.toLowerCase())) return exact.length > 0 ? exact : matches
    if (CATALOG.test(reference.schema) || CATALOG.test(reference.name)) return tables
    const labels = tables.map(labelOf)
    const listed = labels.slice(0, LISTED_MAX).join(', ') + (labels.length > LISTED_MAX ? ', …' : '')
    throw new UsageError(`There is no table '${label}'${hintFor(label, labels) || '.'} Tables: ${listed || 'none'}`)
  }))]
}

/** Throws unless the tables can be in one SQL database. */
export function assertCopyable (tables: readonly SqlTable[]): void {
  const seen = new Map<string, string>()
  for (const table of tables) {
    if (table.unreadable !== undefined) throw new UsageError(table.unreadable)
    const path = table.path.join(' > ')
    const other = seen.get(foldedName(table))
    if (other !== undefined) throw new UsageError(`The tables ${other} and ${path} have the same name in SQL`)
    seen.set(foldedName(table), path)
  }
}

export function labelOf ({ schema, name }: TableName): string {
  return schema === DEFAULT_SCHEMA ? name : `${schema}.${name}`
}

function foldedName ({ schema, name }: TableName): string {
  return `${schema}!${name}`.toLowerCase()
}
