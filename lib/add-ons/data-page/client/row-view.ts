/** Shows, changes, adds and deletes one row. A change is conditional on the version that was shown. */
import { ExactNumber, stringifyExact } from '../../../base/exact-number.ts'
import type { RowResult } from '../../http-api/protocol.ts'
import type { FoundRow, ListedTable, Row } from './api.ts'
import { call, dryRun, targetOf, write } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, confirmed, element, fill, form, heading, labelled, note, submit, showMessage } from './dom.ts'
import type { Draft, Editor, FieldRules } from './editor.ts'
import { fieldEditor, jsonEditor } from './editor.ts'
import { roundedAgainst } from './rounded-against.ts'
import { mayLeave, protectEdit } from './unsaved-edit.ts'
import type { View } from './view.ts'
import { rowAddress, searchAddress, titleOf } from './view.ts'

const UNCHECKED = "The application's schema has not checked this change."
const CHECKED = "Checked against the table's description: types, choices, limits, and required and read-only fields. " +
  "The application's other rules, such as those across fields or rows, have not checked this change."

export async function rowView (view: View, table: ListedTable): Promise<Content> {
  const target = targetOf('table', table)
  const { end } = await call<never, FoundRow>('row', { ...target, key: keyOf(view) })
  if (end.key === null) throw new Error(`${titleOf(table)} has no such row. It may have been deleted.`)
  const name = end.key.join(' / ')
  const stored = end.row ?? {}
  const shown = { ...target, key: end.key, ifVersion: end.version }
  const described = table.fields ?? []
  const fixed = new Set([...table.key ?? [], ...described.filter(({ readOnly }) => readOnly).map(({ name }) => name)])
  const put = (draft: Draft): Promise<void> =>
    save(view, table, { type: 'put', ...shown, ...fieldsOf(draft, stored), keepTtl: true })
  const refresh = async (): Promise<void> => {
    if (await mayLeave()) await view.show()
  }
  const remove = async (): Promise<void> => {
    if (!await confirmed(`Delete ${name} from ${titleOf(table)}?`, 'Delete', note('This cannot be undone.'))) return
    await write({ type: 'del', ...shown })
    await view.show({ address: searchAddress(view.params), message: `Deleted ${name}.` })
  }
  return [
    heading(breadcrumb(view, table, end.key),
      button('Refresh', refresh), view.canWrite && button('Delete row', remove, 'danger')),
    end.row === null && note('The stored value is no JSON object. Saving a row replaces it.', 'card fair'),
    view.canWrite
      ? rowForm(stored, { described, isFixed: name => fixed.has(name) }, put)
      : box('editor card fields', fieldEditor(stored, { described, isFixed: () => true }).content)
  ]
}

function keyOf ({ params }: View): unknown {
  try {
    return JSON.parse(params.get('key') ?? '')
  } catch {
    throw new Error("This link is damaged: its row's key is cut off or altered. Copy all of it, or search the table.")
  }
}

export async function newRowView (view: View, table: ListedTable): Promise<Content> {
  const target = targetOf('table', table)
  const key = table.key === null ? element('input', { required: true }) : undefined
  const insert = (draft: Draft): Promise<void> =>
    save(view, table, { type: 'insert', ...target, ...fieldsOf(draft, {}), key: key?.value })
  const rules = { described: table.fields ?? [], isFixed: () => false }
  const blank = rules.described.length > 0 ? describedBlank(table) : await blankRow(table)
  return [heading(breadcrumb(view, table, ['New row'])), rowForm(blank, rules, insert, key)]
}

/** Builds a new row: required fields start as null if nullable, or empty if plain text. Others are absent. */
function describedBlank ({ fields = [], key }: ListedTable): Row {
  return Object.fromEntries(fields.map(({ name, required, types = [], format, choices }) => {
    if (!required || key?.includes(name) === true) return [name, undefined]
    const isPlainText = types.join() === 'string' && (format ?? choices) === undefined
    return [name, types.includes('null') ? null : isPlainText ? '' : undefined]
  }))
}

/** Builds an empty row for a table without a stored JSON Schema, from the fields and types of its first row. */
async function blankRow (table: ListedTable): Promise<Row> {
  const { lines: [first] } = await call<FoundRow>('find', { ...targetOf('table', table), limit: 1 })
  return blankOf(first?.row ?? Object.fromEntries(table.key?.map(name => [name, '']) ?? [])) as Row
}

function blankOf (value: unknown): unknown {
  if (typeof value === 'number' || value instanceof ExactNumber) return 0
  if (typeof value !== 'object') return typeof value === 'string' ? '' : false
  if (Array.isArray(value)) return []
  return value && Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, blankOf(inner)]))
}

/** Converts the editor's input into the `row` and `typed` fields of a put or insert. */
function fieldsOf ({ row, typed }: Draft, stored: Row): object {
  return { row: roundedAgainst(row, stored), ...typed.length > 0 && { typed } }
}

function breadcrumb ({ params }: View, table: ListedTable, key: readonly unknown[]): Content {
  return [
    element('a', { href: searchAddress(params) }, titleOf(table)),
    key.map((part, i) => [i === 0 ? ' › ' : ' / ', element('span', { className: 'whole' }, String(part))])
  ]
}

function rowForm (row: Row, rules: FieldRules, onSubmit: (draft: Draft) => unknown, key?: HTMLInputElement): Content {
  let editor = fieldEditor(row, rules)
  let isJson = false
  const inputs = box('contents', editor.content)
  const toggle = button('Edit as JSON', () => {
    editor = isJson ? fieldEditor(editor.read().row, rules) : jsonEditor(editor.read().row)
    isJson = !isJson
    fill(inputs, editor.content)
    fill(toggle, isJson ? 'Edit as fields' : 'Edit as JSON')
  })
  const content = form('editor card stack', () => onSubmit(editor.read()),
    box('fields', key !== undefined && labelled('(key)', key), inputs),
    box('buttons', submit('Review changes'), toggle))
  const initial = draftText(editor)
  protectEdit(content, () => Boolean(key?.value) || draftText(editor) !== initial)
  return content
}

/** The edited row as JSON; undefined while an input is invalid. */
function draftText (editor: Editor): string | undefined {
  try {
    return stringifyExact(editor.read().row)
  } catch {
    return undefined
  }
}

async function save (view: View, table: ListedTable, operation: object): Promise<void> {
  const { key, changes = [], checked, warnings = [] } = await dryRun<RowResult & { key: unknown[] }>(operation)
  if (changes.length === 0) return showMessage('No changes to save.')
  const hasDeclaredType = (path: string): boolean =>
    checked !== undefined && table.fields?.find(({ name }) => name === path)?.types !== undefined
  const side = (value: unknown, className: string): Content => value === undefined
    ? element('td', { className: 'soft' }, 'absent')
    : element('td', {}, element('pre', { className }, stringifyExact(value, 2) as string))
  const isConfirmed = await confirmed(`Save ${key.join(' / ')} in ${titleOf(table)}?`, 'Save',
    box('grid card changes', element('table', {},
      element('thead', {}, element('tr', {}, ['Field', 'Before', 'After'].map(name => element('th', {}, name)))),
      element('tbody', {}, changes.map(({ path, before, after }) =>
        element('tr', {}, element('td', {}, path), side(before, 'bad'), side(after, 'good')))))),
    changes.map(({ path, types }) => types !== undefined && !hasDeclaredType(path) &&
      note(`▲ "${path}" changes its type from ${types[0]} to ${types[1]}.`, 'fair')),
    warnings.map(({ message }) => note(`▲ ${message}`, 'fair')),
    note(checked === undefined ? UNCHECKED : CHECKED))
  if (!isConfirmed) return
  await write(operation)
  await view.show({ address: rowAddress(view.params, key), message: 'Saved.' })
}
