/** Reads CSV for tests. */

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
