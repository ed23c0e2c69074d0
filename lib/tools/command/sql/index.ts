/**
 * `query.ts` finds the tables that a query reads, `snapshot.ts` copies them into a temporary DuckDB with the types from
 * `column-type.ts`, and this command prints or exports the result.
 */
import { createReadStream, existsSync } from 'node:fs'
import { extname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { counted } from '../../../add-ons/monitor/format.ts'
import { CsvWriter } from '../../../base/csv.ts'
import { AdminClient, nodeHelp, nodeOptions } from '../admin/client.ts'
import { yesOption } from '../admin/confirm.ts'
import { sublevelOption } from '../admin/keys.ts'
import type { Write } from '../admin/output-file.ts'
import { confirmedPath, writeAtomically } from '../admin/output-file.ts'
import { command, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import type { Pages, RowFormat } from '../rows-output.ts'
import { csvOption, printRows, rowFormatOf, warnOfChanges, writeCsv } from '../rows-output.ts'
import { textOf } from '../secret.ts'
import { removeAbandonedCopies, withCopyFolder } from './copy-folder.ts'
import type { DuckDb } from './duckdb.ts'
import { CATALOG_NAME, explainOutdated, literal, loadDuckDb, withDatabase } from './duckdb.ts'
import { parseQuery, unambiguousText } from './query.ts'
import { numericColumns, rowsOf } from './result-rows.ts'
import type { Workspace } from './snapshot.ts'
import { copyTables, withProgress } from './snapshot.ts'

const FILE_TYPES = ['.csv', '.parquet', '.duckdb'] as const

type FileType = typeof FILE_TYPES[number]

interface LoadedDatabase extends Workspace {
  readonly duckDb: DuckDb
  readonly rows: number
  /** The SQL query; empty if there is none. */
  readonly text: string
}

export const sql = command({
  summary: 'Runs a SELECT query on one snapshot of the tables, or exports the tables.',
  notes: `${nodeHelp} QUERY is in DuckDB's SQL dialect; pass - to read it from standard input. ` +
    'The command needs the package @duckdb/node-api.',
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
    await removeAbandonedCopies(duckDb, output)
    const client = await AdminClient.of(node, options, 'data')
    const text = typed === '-' ? await readQuery(output) : typed ?? ''
    async function withCopy (fn: (copy: LoadedDatabase) => Promise<number>): Promise<number> {
      const run = (folder: string): Promise<number> => withDatabase(duckDb, folder, async connection => {
        const workspace = { connection, folder, output }
        const query = typed === undefined ? null : await parseQuery(connection, text)
        const copies = await copyTables(workspace, client, options.sublevel, query)
        const rows = copies.reduce((sum, copy) => sum + copy.rows, 0)
        const tables = copies.map(({ table }) => table)
        return await fn({ ...workspace, duckDb, rows, text: query === null ? '' : unambiguousText(query, tables) })
      })
      return await withCopyFolder(folder => explainOutdated(duckDb, () => run(folder)))
    }
    if (file === undefined || type === null) {
      const rows = await withCopy(async copy => await printRows(output, format, ...await select(copy, format)))
      if (format === 'table') output.note(counted(rows, 'row', 'rows'))
      return true
    }
    const path = await confirmedPath(file, output, options.yes)
    if (path === null) return false
    const rows = await writeAtomically(path, write => withCopy(copy => exportTo(write, type, format, copy)))
    if (format instanceof CsvWriter) warnOfChanges(output, format)
    await output.print({ file, rows }, `${file} has ${counted(rows, 'row', 'rows')}`)
    return true
  }
})

function fileTypeOf (file: string, isCsv: boolean): FileType {
  const type = FILE_TYPES.find(type => type === extname(file).toLowerCase())
  if (type === undefined) throw new UsageError('The file of --output must end in .csv, .parquet or .duckdb')
  if (isCsv && type !== '.csv') throw new UsageError(`--csv cannot be used with a ${type} file`)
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
  copy: LoadedDatabase, format: RowFormat
): Promise<[Pages, columns: string[], isNumeric: boolean[]]> {
  const result = await withProgress(copy, 'Running the query', copy.connection.stream(copy.text))
  return [rowsOf(copy.duckDb, result, format), result.deduplicatedColumnNames(), numericColumns(copy.duckDb, result)]
}

/** Writes the result, or all tables if there is no query, and resolves with the number of rows. */
async function exportTo (write: Write, type: FileType, format: RowFormat, copy: LoadedDatabase): Promise<number> {
  if (format instanceof CsvWriter) {
    return await withProgress(copy, 'Exporting', writeCsv(write, format, ...await select(copy, format)))
  }
  const { connection, folder, text } = copy
  const file = join(folder, `export${type}`)
  const source = `from query(${literal(text)})`
  const run = async (statement: string): Promise<number> =>
    Number((await (await withProgress(copy, 'Exporting', connection.run(statement))).getRows())[0]?.[0])
  let { rows } = copy
  if (type === '.parquet') {
    rows = await run(`copy (${source}) to ${literal(file)} (format parquet)`)
    await assertNotRounded(copy, source, file)
  } else {
    // An analyst's tools may have an older DuckDB.
    await run(`attach ${literal(file)} as "exported file" (storage_version 'v1.0.0')`)
    if (text === '') await run(`copy from database ${CATALOG_NAME} to "exported file"`)
    else rows = await run(`create table "exported file".result as ${source}`)
    await run('checkpoint "exported file"; detach "exported file"')
  }
  for await (const bytes of createReadStream(file)) await write(bytes)
  return rows
}

/** DuckDB writes a `HUGEINT`, such as any sum of integers, to Parquet as a `DOUBLE`, exact below 2^53. */
async function assertNotRounded ({ connection }: LoadedDatabase, source: string, file: string): Promise<void> {
  const columns = await (await connection.run(`describe ${source}`)).getRows()
  for (const [at, [name, type]] of columns.entries()) {
    if (!String(type).includes('HUGEINT')) continue
    const [long] = await (await connection.run(`
      select min(n) from (select #${at + 1}::varchar as digits, row_number() over () as n
        from read_parquet(${literal(file)}, hive_partitioning = false))
      where regexp_matches(digits, '(^|[^\\d.])(9\\d{15}|\\d{17})|\\de\\+') having count(*) > 0`)).getRows()
    if (long === undefined) continue
    throw new UsageError(printableInLine(`${name} is a DOUBLE in Parquet, which would round row ${long[0]} of the ` +
      'result. Cast it to decimal(38, 0), or to double to accept that'))
  }
}
