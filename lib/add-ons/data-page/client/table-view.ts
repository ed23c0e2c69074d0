/** Shows a table: a form that searches it by its key, an index or a part of its text, and the rows that match. */
import type { Find, ListedTable } from './api.ts'
import { call, sentence, targetOf } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, fill, form, heading, labelled, select, submit, textInput } from './dom.ts'
import { downloadButtons } from './download.ts'
import { RowList } from './row-list.ts'
import type { View } from './view.ts'
import { addressOf, searchAddress, textOf, titleOf, warning } from './view.ts'

const bounds = ['gte', 'lte'] as const

export async function tableView (view: View, table: ListedTable): Promise<Content> {
  const { params } = view
  const query = {
    ...targetOf('table', table),
    index: params.get('index') ?? 'primary',
    eq: params.getAll('eq').map(typed => ({ typed })),
    ...Object.fromEntries(bounds.filter(name => params.has(name)).map(name => [name, { typed: params.get(name) }])),
    prefix: params.get('prefix') ?? undefined,
    reverse: params.has('reverse'),
    contains: params.get('contains') ?? undefined,
    field: params.get('field') ?? undefined
  }
  const find: Find = (after, limit, signal) => call('find', { ...query, after, limit }, signal)
  const list = new RowList(view, table, find)
  list.content.classList.toggle('results', params.has('index') || params.has('after'))
  // A search for text may take long, so it shows its progress in the view.
  const reading = list.read()
  if (query.contains === undefined) await reading
  return [
    heading(titleOf(table),
      downloadButtons(table, find),
      view.canWrite && button('Add row', () => view.show({ address: searchAddress(params, ['new', '']) }))),
    table.indexes.map(({ name, failure }) => failure !== undefined &&
      warning(view, sentence(`The build of the index ${name} has failed: ${failure.message}`), failure.keys, 'bad')),
    searchForm(view, table, query.index, list),
    list.content
  ]
}

function searchForm ({ params, show }: View, table: ListedTable, current: string, list: RowList): Content {
  const indexes: ListedTable['indexes'] =
    [{ name: 'primary', fields: table.key ?? ['key'], ready: true }, ...table.indexes]
  const index = select(indexes.map(({ name, fields, ready, where, failure }) => {
    const state = ready ? [] : [failure === undefined ? 'not built yet' : 'failed']
    const remarks = [name, ...where === undefined ? [] : [`only ${textOf(where)}`], ...state]
    return [name, `${fields.join(', ')} (${remarks.join(', ')})`]
  }), current)
  const order = select([['', 'Ascending'], ['reverse', 'Descending']], params.has('reverse') ? 'reverse' : '')
  const range = { gte: textInput(params.get('gte')), lte: textInput(params.get('lte')) }
  const contains = textInput(params.get('contains'))
  const field = Object.assign(textInput(params.get('field')), { placeholder: 'any' })
  field.setAttribute('list', list.fieldNames.id)
  const valueBox = box('contents')
  const rangeBox = box('contents range')
  let values: Array<{ field: string, input: HTMLInputElement }> = []

  function showValues (given: readonly string[]): void {
    values = indexes[index.selectedIndex]?.fields.map((field, i) => ({ field, input: textInput(given[i]) })) ?? []
    fill(valueBox, values.map(({ field, input }) => labelled(field, input)))
    showRange()
  }

  /** Shows range inputs for the first empty field. In a primary key, only the last field supports them. */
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
    const missing = values[eq.indexOf('')]?.field
    if (missing !== undefined) return list.fail(new Error(`Fill in "${missing}" too, or choose another index.`))
    const prefix = eq.at(-1)?.endsWith('*') === true ? [['prefix', eq.pop()!.slice(0, -1)]] : []
    const filled = Object.entries({ ...range, contains, ...contains.value !== '' && { field } })
      .flatMap(([name, { isConnected, value }]) => isConnected && value !== '' ? [[name, value]] : [])
    const address = addressOf('table', table, ['index', index.value], ...eq.map(value => ['eq', value]), ...prefix,
      ...filled, ...order.value === '' ? [] : [['reverse', '']])
    await show({ address })
  }

  index.onchange = () => { showValues([]) }
  valueBox.oninput = showRange
  showValues([...params.getAll('eq'), ...params.getAll('prefix').map(prefix => `${prefix}*`)])
  return form('stack card', search,
    box('search', labelled('Search by', index), valueBox, rangeBox),
    box('search',
      labelled('Contains', contains), labelled('In field', field), labelled('Sort', order), submit('Find')),
    list.fieldNames)
}
