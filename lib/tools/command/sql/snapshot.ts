/** Copies tables from a node into DuckDB. */
import { join } from 'node:path'
import { counted } from '../../../add-ons/monitor/format.ts'
import type { AdminClient } from '../admin/client.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import type { Connection } from './duckdb.ts'
import type { Query, SqlTable } from './query.ts'
import { assertCopyable, labelOf, schemaOf, tablesRead } from './query.ts'
import { TableCopy } from './table-copy.ts'

const PROGRESS_MS = 200

export interface Workspace {
  readonly connection: Connection
  /** Private to the user, and removed afterwards. */
  readonly folder: string
  readonly output: Output
}

/** Copies the tables in `sublevel` that the query needs, or all of them. */
export async function copyTables (
  workspace: Workspace, client: AdminClient, sublevel: readonly string[], query: Query | null
): Promise<TableCopy[]> {
  const { connection, folder, output } = workspace
  const all = await listTables(client, sublevel)
  const read = query === null ? all : tablesRead(query, all)
  const tables = query?.others === 'names' ? [...new Set([...read, ...all])] : read
  assertCopyable(tables)
  const copies = tables.map((table, i) => new TableCopy(table, join(folder, `${i}.ndjson`), query))
  for await (const lines of client.stream('snapshot', { sublevels: read.map(({ path }) => path) })) {
    for (const at of new Set(lines.map(line => line.at))) {
      const copy = copies[at] as TableCopy
      await copy.add(lines.filter(line => line.at === at))
      output.count(() => `Copying ${labelOf(copy.table)}: ${counted(copy.rows, 'row', 'rows')}`)
    }
  }
  for (const [i, copy] of copies.entries()) {
    const label = labelOf(copy.table)
    await withProgress(workspace, `Loading ${label}`, copy.load(connection))
    for (const warning of copy.warnings()) output.note(printableInLine(`${label}: ${warning}`))
    if (copy.rows === 0 && i < read.length && copy.table.description === undefined) {
      output.note(`${label} is empty, so it has only the columns of its key`)
    }
  }
  return copies
}

/** Shows DuckDB's progress until `running` settles. */
export async function withProgress<Value> (
  { connection, output }: Workspace, what: string, running: Promise<Value>
): Promise<Value> {
  const timer = setInterval(() => {
    output.progress(what, Math.min(1, Math.max(0, connection.progress.percentage / 100)))
  }, PROGRESS_MS)
  return await running.finally(() => {
    clearInterval(timer)
    output.end()
  })
}

async function listTables (client: AdminClient, within: readonly string[]): Promise<SqlTable[]> {
  const tables: SqlTable[] = []
  await client.call('tables', within.length > 0 ? { sublevel: within } : {}, ({ sublevel = [], ...table }) => {
    const schema = schemaOf(sublevel.slice(within.length))
    tables.push({ key: null, ...table, schema, path: [...sublevel, table.name] })
  })
  return tables
}
