/** A view's address is in the URL's fragment, which a browser sends to no server. */
import { stringifyExact } from '../../../base/exact-number.ts'
import type { Warning } from '../../http-api/protocol.ts'
import type { Named } from './api.ts'
import type { Content } from './dom.ts'
import { box, element, note } from './dom.ts'

export const PAGE_SIZE = 50
export const CELL_CHARS = 200
/** A cell with more characters may end in an ellipsis. */
const NARROW_CELL_CHARS = 12

export interface View {
  readonly params: URLSearchParams
  readonly canWrite: boolean
  /** Aborts when another view is about to replace this one. */
  readonly signal: AbortSignal
  /** Loads the view at `address`, or this one again, and then shows the message. */
  readonly show: (options?: { address?: string, message?: string | Error }) => Promise<void>
}

export function addressOf (kind: 'table' | 'queue', { name, sublevel = [] }: Named, ...more: string[][]): string {
  return `#${new URLSearchParams([[kind, name], ...sublevel.map(part => ['in', part]), ...more])}`
}

export function titleOf ({ name, sublevel = [] }: Named): string {
  return [...sublevel, name].join(' › ')
}

export function textOf (value: unknown, indent = 0): string {
  return typeof value === 'string' ? value : stringifyExact(value, indent) ?? ''
}

/** The properties of an element that shows a value in a cell of a grid. Its tooltip has what the cell may cut off. */
export function cellOf (value: unknown): { textContent: string, title?: string } {
  const whole = textOf(value)
  const text = whole.length > CELL_CHARS ? `${whole.slice(0, CELL_CHARS)}…` : whole
  return { textContent: text, ...text.length > NARROW_CELL_CHARS && { title: text } }
}

/** The address of the table's search from which a view was opened. A row's address keeps it, for the way back. */
export function searchAddress (params: URLSearchParams, ...more: string[][]): string {
  const search = [...params].filter(([name]) => name !== 'key' && name !== 'new')
  return `#${new URLSearchParams([...search, ...more])}`
}

export function rowAddress (params: URLSearchParams, key: readonly unknown[]): string {
  return searchAddress(params, ['key', JSON.stringify(key)])
}

/** A warning, with a link to each row that has caused it. */
export function warning (
  { params }: View, message: string, keys: ReadonlyArray<Warning['key']>, color = 'fair'
): Content {
  const links = keys.map((key, i) => {
    const text = keys.length === 2 ? `Open the ${i === 0 ? 'first' : 'second'} row.` : 'Open the row.'
    return Array.isArray(key) && [' ', element('a', { className: 'whole', href: rowAddress(params, key) }, text)]
  })
  return element('p', { className: `card ${color}` }, `▲ ${message}`, links)
}

export function pager ({ params }: View, summary: string, cursor: string | null): Content {
  const link = (text: string, ...after: string[][]): Content => {
    const href = `#${new URLSearchParams([...[...params].filter(([name]) => name !== 'after'), ...after])}`
    return element('a', { className: 'button', href }, text)
  }
  return box('heading', note(summary),
    box('buttons', params.has('after') && link('First page'), cursor !== null && link('Next page', ['after', cursor])))
}
