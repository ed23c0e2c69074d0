import { createReadStream, existsSync } from 'node:fs'
import { mkdtemp, realpath } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { counted } from '../../../add-ons/monitor/format.ts'
import { CsvWriter } from '../../../base/csv.ts'
import { AdminClient, nodeHelp, nodeOptions } from '../admin/client.ts'
import { yesOption } from '../admin/confirm.ts'
import { sublevelOption } from '../admin/keys.ts'
import type { Write } from '../admin/output-file.ts'
import { confirmedPath, intoFile } from '../admin/output-file.ts'
import { withTemporary } from '../admin/temporary.ts'
import { command, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import type { Pages, RowFormat } from '../rows-output.ts'
import { csvOption, printRows, rowFormatOf, writeCsv } from '../rows-output.ts'
import { textOf } from '../secret.ts'
import type { DuckDb } from './duckdb.ts'
import { explainOutdated, literal, loadDuckDb, withDatabase } from './duckdb.ts'
import { parseQuery } from './query.ts'
import { numericColumns, rowsOf } from './result-rows.ts'
import type { Workspace } from './snapshot.ts'
import { copyTables, withProgress } from './snapshot.ts'

const FILE_TYPES = ['.csv', '.parquet', '.duckdb'] as const

type FileType = typeof FILE_TYPES[number]

/** A database that has the copied tables. */
interface Copy extends Workspace {
  readonly duckDb: DuckDb
  readonly rows: number
}

export const sql = command({
  summary: 'Runs a SELECT on one snapshot of the tables, or exports them.',
  notes: `${nodeHelp} QUERY is in the SQL of DuckDB, or - for standard input. Needs the package @duckdb/node-api.`,
  words: 'NODE [QUERY]',
  options: {
    output: { value: 'FILE', once: true, what: 'write a .csv, .parquet or .duckdb file' },
    ...csvOption,
    ...sublevelOption,
    ...yesOption,
    ...nodeOptions
  },
  examples: [
    ['sql db1:9000 "select status, sum(total) from orders group by all"', 'a sum for each status'],
    ['sql db1:9000 "from orders" --output orders.parquet', 'a result as a file'],
    ['sql db1:9000 --output shop.duckdb', 'all tables']
  ],
  async run ([node = '', typed], { output: file, ...options }, output) {
    const type = file === undefined ? null : fileTypeOf(file, options.csv)
    const format = rowFormatOf(options, output, type === '.csv')
    if (typed === undefined && type !== '.duckdb') {
      throw new UsageError('Give a query, or --output FILE.duckdb for all tables')
    }
    const duckDb = await loadDuckDb()
    const client = await AdminClient.of(node, options, 'data')
    const text = typed === '-' ? await readQuery(output) : typed ?? ''
    async function withCopy (fn: (copy: Copy) => Promise<number>): Promise<number> {
      const folder = await mkdtemp(join(await realpath(tmpdir()), 'quorum-level-sql-'))
      const run = (): Promise<number> => withDatabase(duckDb, folder, async connection => {
        const workspace = { connection, folder, output }
        const query = typed === undefined ? null : await parseQuery(connection, text)
        return await fn({ ...workspace, duckDb, rows: await copyTables(workspace, client, options.sublevel, query) })
      })
      return await withTemporary(folder, () => explainOutdated(duckDb, run))
    }
    if (file === undefined || type === null) {
      const rows = await withCopy(async copy => await printRows(output, format, ...await select(copy, text, format)))
      if (format === 'table') output.note(counted(rows, 'row', 'rows'))
      return true
    }
    const path = await confirmedPath(file, output, options.yes)
    if (path === null) return false
    const rows = await intoFile(path, write => withCopy(copy => exportTo(write, type, format, copy, text)))
    await output.tell({ file, rows }, `${file} has ${counted(rows, 'row', 'rows')}`)
    return true
  }
})

function fileTypeOf (file: string, isCsv: boolean): FileType {
  const type = FILE_TYPES.find(type => type === extname(file).toLowerCase())
  if (type === undefined) throw new UsageError('The file of --output must end in .csv, .parquet or .duckdb')
  if (isCsv && type !== '.csv') throw new UsageError(`--csv does not go with a ${type} file`)
  // DuckDB would replay that log into the new file.
  if (type === '.duckdb' && existsSync(`${file}.wal`)) {
    throw new UsageError(`${file}.wal exists: close the program that has this database open, or give another name`)
  }
  return type
}

async function readQuery (output: Output): Promise<string> {
  const text = textOf(await buffer(output.input as AsyncIterable<Uint8Array>))
  if (text === null) throw new UsageError('The query must be text in UTF-8')
  return text
}

async function select (
  copy: Copy, text: string, format: RowFormat
): Promise<[Pages, columns: string[], isNumeric: boolean[]]> {
  const result = await withProgress(copy, 'Running the query', copy.connection.stream(text))
  return [rowsOf(copy.duckDb, result, format), result.deduplicatedColumnNames(), numericColumns(copy.duckDb, result)]
}

/** Writes the result, or all tables if `text` is empty, and resolves with the number of rows. */
async function exportTo (write: Write, type: FileType, format: RowFormat, copy: Copy, text: string): Promise<number> {
  if (format instanceof CsvWriter) {
    return await withProgress(copy, 'Exporting', writeCsv(write, format, ...await select(copy, text, format)))
  }
  const { connection, folder } = copy
  const file = join(folder, `export${type}`)
  const source = `from query(${literal(text)})`
  const run = async (statement: string): Promise<number> =>
    Number((await (await withProgress(copy, 'Exporting', connection.run(statement))).getRows())[0]?.[0])
  let { rows } = copy
  if (type === '.parquet') rows = await run(`copy (${source}) to ${literal(file)} (format parquet)`)
  else {
    // An analyst's tools may have an older DuckDB.
    await run(`attach ${literal(file)} as "exported file" (storage_version 'v1.0.0')`)
    if (text === '') await run('copy from database quorum_level to "exported file"')
    else rows = await run(`create table "exported file".result as ${source}`)
    await run('checkpoint "exported file"; detach "exported file"')
  }
  for await (const bytes of createReadStream(file)) await write(bytes)
  return rows
}
