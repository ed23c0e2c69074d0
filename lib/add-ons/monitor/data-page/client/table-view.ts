/** Searches a table by its key or an index, and downloads the result. */
import { CsvWriter } from '../../../../base/csv.ts'
import { counted, decimal } from '../../format.ts'
import type { FoundRow, ListedTable, RouteError } from './api.ts'
import { call, targetOf } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, element, fill, form, grid, heading, labelled, note, select, submit, tell } from './dom.ts'
import type { View } from './view.ts'
import { addressOf, PAGE_SIZE, pager, textOf, titleOf } from './view.ts'

const CELL_CHARS = 200
const COLUMNS_MAX = 50
const DOWNLOAD_PAGE_ROWS = 1000
const DOWNLOAD_ROWS_MAX = 100_000
const bounds = ['gte', 'lte'] as const

type Find = (after: string | null, limit: number) => Promise<{ lines: FoundRow[], end: { cursor: string | null } }>

export async function tableView (view: View, table: ListedTable): Promise<Content> {
  const { params } = view
  const query = {
    ...targetOf('table', table),
    index: params.get('index') ?? 'primary',
    eq: params.getAll('eq').map(typed => ({ typed })),
    ...Object.fromEntries(bounds.filter(name => params.has(name)).map(name => [name, { typed: params.get(name) }])),
    prefix: params.get('prefix') ?? undefined,
    reverse: params.has('reverse')
  }
  const find: Find = (after, limit) => call('find', { ...query, after, limit })
  return [
    heading(titleOf(table),
      button('Download CSV', () => download(table, find, 'csv')),
      button('Download JSON', () => download(table, find, 'json')),
      view.canWrite && button('Add row', () => view.show({ address: addressOf('table', table, ['new', '']) }))),
    searchForm(view, table, query.index),
    await find(params.get('after'), PAGE_SIZE).then(({ lines, end }) => [
      lines.length === 0
        ? note('No row matches. To find text by its beginning, end it with *.', 'card soft')
        : rowGrid(table, lines),
      pager(view, `${counted(lines.length, 'row')} on this page`, end.cursor)
    ], error => searchError(view, error))
  ]
}

function searchForm ({ params, show }: View, table: ListedTable, current: string): Content {
  const indexes: ListedTable['indexes'] =
    [{ name: 'primary', fields: table.key ?? ['key'], ready: true }, ...table.indexes]
  const index = select(indexes.map(({ name, fields, ready, where }) => {
    const remarks = [name, ...where === undefined ? [] : [`only ${textOf(where)}`], ...ready ? [] : ['not built yet']]
    return [name, `${fields.join(', ')} (${remarks.join(', ')})`]
  }), current)
  const order = select([['', 'Ascending'], ['reverse', 'Descending']], params.has('reverse') ? 'reverse' : '')
  const input = (value?: string | null): HTMLInputElement =>
    element('input', { value: value ?? '', autocapitalize: 'off', spellcheck: false })
  const range = { gte: input(params.get('gte')), lte: input(params.get('lte')) }
  const valueBox = box('contents')
  const rangeBox = box('contents')
  let values: Array<{ field: string, input: HTMLInputElement }> = []

  function showValues (given: readonly string[]): void {
    values = indexes[index.selectedIndex]?.fields.map((field, i) => ({ field, input: input(given[i]) })) ?? []
    fill(valueBox, values.map(({ field, input }) => labelled(field, input)))
    showRange()
  }

  /** The range is for the first field without a value. Of a key, only the last field takes one. */
  function showRange (): void {
    const open = values.find(({ input }) => input.value === '')
    const hasRange = open !== undefined && (index.value !== 'primary' || open === values.at(-1)) &&
      values.every(({ input }) => !input.value.endsWith('*'))
    if (range.gte.ariaLabel !== null && range.gte.ariaLabel !== `${open?.field} from`) {
      range.gte.value = range.lte.value = ''
    }
    fill(rangeBox, hasRange && [labelled(`${open.field} from`, range.gte), labelled(`${open.field} to`, range.lte)])
  }

  async function search (): Promise<void> {
    const eq = values.map(({ input }) => input.value)
    while (eq.at(-1) === '') eq.pop()
    if (eq.includes('')) throw new Error(`Fill in "${values[eq.indexOf('')]?.field}" too, or choose another index.`)
    const prefix = eq.at(-1)?.endsWith('*') === true ? [['prefix', eq.pop()!.slice(0, -1)]] : []
    const address = addressOf('table', table, ['index', index.value], ...eq.map(value => ['eq', value]), ...prefix,
      ...bounds.flatMap(name => range[name].isConnected && range[name].value !== '' ? [[name, range[name].value]] : []),
      ...order.value === '' ? [] : [['reverse', '']])
    await show({ address })
  }

  index.onchange = () => { showValues([]) }
  valueBox.oninput = showRange
  showValues([...params.getAll('eq'), ...params.getAll('prefix').map(prefix => `${prefix}*`)])
  return form('search card', search,
    labelled('Search by', index), valueBox, rangeBox, labelled('Sort', order), submit('Find'))
}

/** If a typed value exists with two types, the person chooses one. */
function searchError ({ params }: View, { message, typed, choices }: RouteError): Content {
  if (choices === undefined) return note(message, 'card bad')
  return box('card stack', note(`${typed} is stored with more than one type. Which do you mean?`, ''),
    box('buttons', choices.map(choice => {
      const chosen = [...params].map(([name, value]) =>
        [name, value === typed && ['eq', ...bounds].includes(name) ? choice : value])
      return element('a', { className: 'button', href: `#${new URLSearchParams(chosen)}` }, choice)
    })))
}

/** The key's fields come first. */
function tabulate (table: ListedTable, rows: FoundRow[], max: number): { columns: string[], records: unknown[][] } {
  const names = new Set(rows.flatMap(({ row }) => Object.keys(row ?? {})))
  const fields = [...names].filter(name => table.key?.includes(name) !== true).slice(0, max)
  const keyFields = table.key ?? ['(key)']
  return {
    columns: [...keyFields, ...fields],
    records: rows.map(({ key, row }) => {
      const valueOf = (name: string): unknown => row !== null && Object.hasOwn(row, name) ? row[name] : undefined
      return [...key ?? keyFields.map(valueOf), ...fields.map(valueOf)]
    })
  }
}

function rowGrid (table: ListedTable, rows: FoundRow[]): Content {
  const { columns, records } = tabulate(table, rows, COLUMNS_MAX)
  return grid(columns, rows.map(({ key }, i) => records[i]!.map((value, column) => {
    const text = textOf(value).slice(0, CELL_CHARS)
    return key !== null && column < key.length
      ? element('a', { href: addressOf('table', table, ['key', JSON.stringify(key)]) }, text || '""')
      : element('span', { className: typeof value === 'object' ? 'soft' : '' }, text)
  })))
}

/** Saves all pages of the result, or nothing. */
async function download (table: ListedTable, find: Find, format: 'csv' | 'json'): Promise<void> {
  const rows: FoundRow[] = []
  let cursor: string | null = null
  do {
    tell(`Reading: ${counted(rows.length, 'row')} so far`)
    const { lines, end } = await find(cursor, DOWNLOAD_PAGE_ROWS)
    if (rows.push(...lines) > DOWNLOAD_ROWS_MAX) {
      throw new Error(`There are over ${decimal(DOWNLOAD_ROWS_MAX)} rows. Narrow the search, or use quorum-level rows.`)
    }
    cursor = end.cursor
  } while (cursor !== null)
  const href = URL.createObjectURL(new Blob(format === 'csv'
    ? csvOf(table, rows)
    : [JSON.stringify(rows.map(({ key, row }) => table.key === null ? { key: key?.[0], row } : row), null, 2)]))
  element('a', { href, download: `${table.name}.${format}` }).click()
  // Some browsers read the blob only after asking where to save it.
  setTimeout(() => { URL.revokeObjectURL(href) }, 60_000)
  tell(`Downloaded ${counted(rows.length, 'row')}.`)
}

function csvOf (table: ListedTable, rows: FoundRow[]): string[] {
  const { columns, records } = tabulate(table, rows, Infinity)
  const csv = new CsvWriter()
  return [csv.header(columns), ...records.map(record => csv.line(record))]
}
