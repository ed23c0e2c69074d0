/** Reads CSV for tests. */
import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tape'
import type { ZodType } from 'zod'
import { importFromNpm } from './from-npm.ts'
import { tempDirectory } from './toolkit.ts'

const PARSER = 'csv-parse@7.0.3'

export interface CsvCell {
  readonly text: string
  readonly isQuoted: boolean
}

/** As in a spreadsheet, a quote counts only at the start of a cell, so it also reads a file at a wrong separator. */
export function readCsv (file: string, separator = ','): CsvCell[][] {
  const cell = new RegExp(`(?:"((?:[^"]|"")*)")?([^${separator}\\r\\n]*)(${separator}|\\r\\n?|\\n)`, 'gy')
  const records: CsvCell[][] = [[]]
  for (const [, quoted, rest, end] of file.replace(/^\ufeff/, '').matchAll(cell)) {
    records.at(-1)!.push({ text: (quoted?.replaceAll('""', '"') ?? '') + rest, isQuoted: quoted !== undefined })
    if (end !== separator) records.push([])
  }
  return records.slice(0, -1)
}

type Logger = Record<'log' | 'warn' | 'error', (line: string) => unknown>
type Import = (table: unknown, path: string, logger?: Logger) => Promise<void>

interface Example {
  readonly Product: ZodType<{ sku: string, name: string, price: number }>
  readonly importCsv: Import
  readonly importGoodRows: Import
}

/** The exports of `examples/import-csv.js`, with paths relative to a folder whose `products.csv` has this content. */
export async function importScope (t: Test, content: string | Uint8Array, logger: Logger = { ...console, log () {} }, zone = 'UTC'): Promise<Example> {
  const source = (await readFile('examples/import-csv.js', 'utf8')).replace("ZONE = 'UTC'", `ZONE = '${zone}'`)
  const hash = createHash('sha256').update(source).digest('hex').slice(0, 12)
  const { Product, importCsv, importGoodRows } = await importFromNpm<Example>(`${PARSER}-${hash}`, [PARSER], source)
  const folder = await tempDirectory(t)
  await writeFile(join(folder, 'products.csv'), content)
  const inFolder = (run: Import): Import => (table, path) => run(table, join(folder, path), logger)
  return { Product, importCsv: inFolder(importCsv), importGoodRows: inFolder(importGoodRows) }
}
