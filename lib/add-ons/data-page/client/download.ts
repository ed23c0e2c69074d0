/** Saves all rows of a search as a file. */
import type { CsvOptions } from '../../../base/csv.ts'
import { counted, decimal } from '../../monitor/format.ts'
import type { Find, FoundRow, ListedTable } from './api.ts'
import type { Content } from './dom.ts'
import { button, element, select, showMessage, withProgress } from './dom.ts'
import type { Download } from './tabulate.ts'
import { csvOf, jsonOf } from './tabulate.ts'

const PAGE_ROWS = 1000
const ROWS_MAX = 100_000

const separators = [['commas', ','], ['semicolons', ';'], ['tabs', '\t']] as const
const csvFormats = new Map(separators.flatMap(([name, separator]) => (['.', ','] as const)
  .map((decimalMark): [string, CsvOptions] => [`CSV: ${name}, 1${decimalMark}5`, { separator, decimalMark }])))

/** The selected CSV format applies to all tables, until the page is reloaded. */
let chosenFormat = 'CSV: commas, 1.5'

export function downloadButtons (table: ListedTable, find: Find): Content {
  const format = select([...csvFormats.keys()].map(name => [name, name]), chosenFormat)
  format.title = format.ariaLabel = 'Separator and decimal mark of CSV'
  format.onchange = () => { chosenFormat = format.value }
  const csv = (rows: FoundRow[]): Download => csvOf(table, rows, csvFormats.get(format.value) as CsvOptions)
  const json = (rows: FoundRow[]): Download => ({ parts: [jsonOf(table, rows)], warnings: [] })
  return [
    format,
    button('Download CSV', () => download(find, `${table.name}.csv`, csv)),
    button('Download JSON', () => download(find, `${table.name}.json`, json))
  ]
}

/** Saves all pages of the result, or nothing. */
async function download (find: Find, name: string, encode: (rows: FoundRow[]) => Download): Promise<void> {
  const found = await withProgress((report, signal) => readAll(find, report, signal).catch((error: Error) => {
    if (!signal.aborted) throw error
  }))
  if (found === undefined) return showMessage('Stopped. Nothing was downloaded.', 'fair')
  const { rows } = found
  const file = encode(rows)
  const warnings = [...found.warnings, ...file.warnings]
  const href = URL.createObjectURL(new Blob(file.parts))
  element('a', { href, download: name }).click()
  // Some browsers read the blob only after asking where to save it.
  setTimeout(() => { URL.revokeObjectURL(href) }, 60_000)
  showMessage(
    [`Downloaded ${counted(rows.length, 'row')}.`, ...warnings].join(' ▲ '), warnings.length > 0 ? 'fair' : 'good'
  )
}

async function readAll (
  find: Find, report: (text: string) => void, signal: AbortSignal
): Promise<{ rows: FoundRow[], warnings: string[] }> {
  const rows: FoundRow[] = []
  const warnings: string[] = []
  let cursor: string | null = null
  let examined = 0
  do {
    report(`Reading: ${counted(rows.length, 'row')} so far${examined > 0 ? `, of ${decimal(examined)} searched` : ''}`)
    const { lines, end } = await find(cursor, PAGE_ROWS, signal)
    if (rows.push(...lines) > ROWS_MAX) {
      throw new Error(`There are over ${decimal(ROWS_MAX)} rows. Narrow the search, or use quorum-level rows.`)
    }
    warnings.push(...end.warnings?.map(({ message }) => message) ?? [])
    examined += end.examined ?? 0
    cursor = end.cursor
  } while (cursor !== null)
  return { rows, warnings }
}
