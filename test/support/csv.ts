/** Reads CSV for tests. */
import { createReadStream } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import type { Test } from 'tape'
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

/** What the manual's imports need to read a file with this content. */
export async function importScope (t: Test, content: string | Uint8Array): Promise<Record<string, unknown>> {
  const { parse } = await importFromNpm<{ parse: unknown }>(PARSER, [PARSER], "export { parse } from 'csv-parse'")
  const folder = await tempDirectory(t)
  await writeFile(join(folder, 'products.csv'), content)
  return { parse, pipeline, createReadStream: (name: string, options?: object) => createReadStream(join(folder, name), options) }
}
