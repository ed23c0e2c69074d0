/** Turns rows into columns, and into the files of a download. It needs no browser. */
import type { CsvOptions } from '../../../base/csv.ts'
import { CsvWriter } from '../../../base/csv.ts'
import { stringifyExact } from '../../../base/exact-number.ts'
import type { FoundRow, ListedTable } from './api.ts'

type Shape = Pick<ListedTable, 'key' | 'fields'>

export interface Download {
  readonly parts: string[]
  /** Warnings about values that the export altered. */
  readonly warnings: readonly string[]
}

/** Orders the columns: key fields, then the schema's fields, then any others that the rows have. */
export function tabulate (table: Shape, rows: readonly FoundRow[]): { columns: string[], records: unknown[][] } {
  const names = new Set(table.fields?.map(({ name }) => name))
  for (const { row } of rows) for (const name of Object.keys(row ?? {})) names.add(name)
  const fields = [...names].filter(name => table.key?.includes(name) !== true)
  const keyFields = table.key ?? ['(key)']
  return {
    columns: [...keyFields, ...fields],
    records: rows.map(({ key, row }) => {
      const valueOf = (name: string): unknown => row !== null && Object.hasOwn(row, name) ? row[name] : undefined
      return [...key ?? keyFields.map(valueOf), ...fields.map(valueOf)]
    })
  }
}

export function csvOf (table: Shape, rows: readonly FoundRow[], options: CsvOptions): Download {
  const writer = new CsvWriter(options)
  const { columns, records } = tabulate(table, rows)
  const parts = [writer.header(columns), ...records.map(values => writer.line(values))]
  const remedy = 'Download JSON has the values as they are stored.'
  return { parts, warnings: writer.warnings({ formulas: remedy, surrogates: remedy }) }
}

export function jsonOf (table: Shape, rows: readonly FoundRow[]): string {
  return stringifyExact(rows.map(({ key, row }) => table.key === null ? { key: key?.[0], row } : row), 2) as string
}
