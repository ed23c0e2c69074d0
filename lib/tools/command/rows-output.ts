import type { CsvOptions } from '../../base/csv.ts'
import { CsvWriter } from '../../base/csv.ts'
import { stringifyExact } from '../../base/exact-number.ts'
import { quoted } from '../../base/quoted.ts'
import type { ParsedOptions } from './command.ts'
import { UsageError } from './command.ts'
import type { Output } from './output.ts'
import { printable, printableInLine, printableJson } from './printable.ts'
import { TextSpool } from './text-spool.ts'
import type { Cell } from './text-table.ts'
import { fitTable } from './text-table.ts'

/** Holds JSON values. For a table or CSV, a number may be an `ExactNumber`. */
export type Row = Readonly<Record<string, unknown>>
export type Pages = AsyncIterable<readonly Row[]> | Iterable<readonly Row[]>
export type RowFormat = 'table' | 'json' | CsvWriter

type Write = (text: string) => Promise<void>

/** The columns and their widths are chosen from a block of at most this many rows, and characters. */
const BLOCK_ROWS = 1000
const BLOCK_LENGTH = 2 ** 22
/** Table cells are truncated to this length. */
const CELL_LENGTH = 1000
const SEPARATORS = new Map<string, CsvOptions['separator']>([[',', ','], [';', ';'], ['tab', '\t'], ['\t', '\t']])

export const csvOption = {
  csv: { what: 'print CSV, for a spreadsheet' },
  separator: { value: 'CHAR', what: "the CSV field separator: ',' (default), ';' or tab" },
  'decimal-mark': { value: 'CHAR', what: "the decimal mark in CSV: '.' (default) or ','" },
  verbatim: { what: 'in CSV, do not escape text that looks like a formula; for importing into a program' }
} as const

/** `isCsvFile`: the rows go to a CSV file, and `--json` is for the report about it. */
export function rowFormatOf (options: ParsedOptions<typeof csvOption>, output: Output, isCsvFile = false): RowFormat {
  const { csv, separator, 'decimal-mark': decimalMark, verbatim } = options
  if (csv && output.isJson) throw new UsageError('Give --csv or --json, not both')
  if (!csv && !isCsvFile) {
    if (separator === undefined && decimalMark === undefined && !verbatim) return output.isJson ? 'json' : 'table'
    throw new UsageError('--separator, --decimal-mark and --verbatim are for CSV: add --csv')
  }
  if (separator !== undefined && !SEPARATORS.has(separator)) {
    throw new UsageError(`--separator takes ',', ';' or tab, not ${quoted(separator)}`)
  }
  if (decimalMark !== undefined && decimalMark !== '.' && decimalMark !== ',') {
    throw new UsageError(`--decimal-mark takes '.' or ',', not ${quoted(decimalMark)}`)
  }
  return new CsvWriter({ separator: SEPARATORS.get(separator ?? ','), decimalMark, verbatim })
}

/**
 * Prints rows as they arrive, and returns their count. `columns` defaults to the rows' fields. An empty table prints
 * nothing. `isNumeric` marks the columns whose strings are numbers.
 */
export async function printRows (
  output: Output, format: RowFormat, pages: Pages, columns?: readonly string[], isNumeric?: readonly boolean[]
): Promise<number> {
  if (format instanceof CsvWriter) {
    const forTerminal = (text: string): string => printable(text.replace(/^\ufeff|\r(?=\n)/g, ''))
    const write: Write = text => output.write(output.isTerminal ? forTerminal(text) : text)
    const count = await writeCsv(write, format, pages, columns, isNumeric)
    warnOfChanges(output, format)
    return count
  }
  let count = 0
  if (format === 'json') {
    for await (const rows of pages) {
      await output.write(rows.map(row => `${printableJson(row)}\n`).join(''))
      count += rows.length
    }
    return count
  }
  for await (const rows of blocksOf(pages)) {
    if (rows.length === 0) continue
    const head = columns ?? fieldsOf(rows)
    const cells = rows.map(row => valuesOf(row, head).map(cellOf))
    const isRight = head.map((_, at) => isNumeric?.[at] === true || areNumbers(cells.map(row => row[at] ?? null)))
    const table = fitTable(head.map(printableInLine), cells, output.columns, isRight)
    await output.write(`${count > 0 ? '\n' : ''}${table}\n`)
    count += rows.length
  }
  return count
}

/** Warns of values that the CSV encoding has altered. */
export function warnOfChanges (output: Output, csv: CsvWriter): void {
  const warnings = csv.warnings({
    formulas: 'For a file that a program reads, add --verbatim.', surrogates: 'To keep such text, export with --json.'
  })
  for (const warning of warnings) output.note(`Warning: ${warning}`)
}

/** Writes rows as CSV, and resolves with their number. Without `columns`, each field of any row gets a column. */
export async function writeCsv (
  write: Write, csv: CsvWriter, pages: Pages, columns?: readonly string[], isNumeric?: readonly boolean[]
): Promise<number> {
  if (columns === undefined) return await writeAllFields(write, csv, pages)
  let count = 0
  // Delay the header, so that a query that fails immediately writes nothing.
  let header = csv.header(columns)
  for await (const rows of blocksOf(pages)) {
    await write(header + rows.map(row => csv.line(valuesOf(row, columns), isNumeric)).join(''))
    header = ''
    count += rows.length
  }
  return count
}

/** The last row can add a column, so all rows wait in a spool until the header is known. */
async function writeAllFields (write: Write, csv: CsvWriter, pages: Pages): Promise<number> {
  const positions = new Map<string, number>()
  const spool = new TextSpool()
  let count = 0
  try {
    for await (const rows of blocksOf(pages)) {
      for (const field of fieldsOf(rows)) if (!positions.has(field)) positions.set(field, positions.size)
      const records = rows.map(row => Object.keys(row).map(name => [positions.get(name), csv.field(row[name])]))
      await spool.add(JSON.stringify(records))
      count += rows.length
    }
    if (positions.size > 0) await write(csv.header([...positions.keys()]))
    for await (const text of spool.texts()) {
      let lines = ''
      for (const record of JSON.parse(text) as Array<Array<[position: number, field: string]>>) {
        const fields = new Array<string>(positions.size).fill('')
        for (const [position, field] of record) fields[position] = field
        lines += csv.join(fields)
      }
      await write(lines)
    }
    return count
  } finally {
    await spool.close()
  }
}

/** Yields at least one block, which is empty only without rows. */
async function * blocksOf (pages: Pages): AsyncGenerator<Row[]> {
  let rows: Row[] = []
  let length = 0
  for await (const page of pages) {
    for (const row of page) {
      if (rows.length === BLOCK_ROWS || length >= BLOCK_LENGTH) {
        yield rows
        rows = []
        length = 0
      }
      rows.push(row)
      length += JSON.stringify(row).length
    }
  }
  yield rows
}

function fieldsOf (rows: readonly Row[]): string[] {
  return [...new Set(rows.flatMap(row => Object.keys(row)))]
}

function valuesOf (row: Row, columns: readonly string[]): unknown[] {
  return columns.map(column => Object.hasOwn(row, column) ? row[column] : null)
}

function areNumbers (cells: readonly Cell[]): boolean {
  return cells.some(cell => cell !== null) && cells.every(cell => typeof cell !== 'string')
}

function cellOf (value: unknown): Cell {
  if (value === null || value === undefined) return null
  if (typeof value === 'number') return value
  const text = typeof value === 'string' ? value : stringifyExact(value) as string
  return text.length > CELL_LENGTH ? `${text.slice(0, CELL_LENGTH).replace(/\p{Surrogate}$/u, '')}…` : text
}
