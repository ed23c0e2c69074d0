/** Lists plain keys by prefix, and shows one value. It only reads, and the node confines it to the token's sublevel. */
import type { Bytes, Entry } from '../../http-api/protocol.ts'
import { counted, duration, size } from '../../monitor/format.ts'
import { call } from './api.ts'
import { byteLength, escapeBytes, hexDump, parseBytes, startOf } from './byte-text.ts'
import type { Content } from './dom.ts'
import { box, button, element, form, grid, heading, labelled, note, submit, textInput } from './dom.ts'
import { indentJson } from './indent-json.ts'
import type { View } from './view.ts'
import { CELL_CHARS, cellOf, PAGE_SIZE, pager } from './view.ts'

/** A page of large entries ends after this many bytes of the reply. */
const PAGE_BYTES = 2 ** 20
/** The most characters or bytes shown of one value. */
const VALUE_LENGTH = 2 ** 16

function keysAddress (prefix: string, more: Record<string, string> = {}): string {
  return `#${new URLSearchParams({ keys: prefix, ...more })}`
}

function previewOf (bytes: Bytes): ReturnType<typeof cellOf> {
  return cellOf(escapeBytes(startOf(bytes, 2 * CELL_CHARS)))
}

export async function keysView (view: View): Promise<Content> {
  const [prefix, after] = [view.params.get('keys') ?? '', view.params.get('after')]
  const range = { prefix: parseBytes(prefix), ...after !== null && { gt: parseBytes(after) } }
  const { lines, end } = await call<Entry, { isCut?: true, warning?: string }>(
    'scan', { ...range, limit: PAGE_SIZE + 1 }, view.signal, PAGE_BYTES)
  const entries = lines.slice(0, PAGE_SIZE)
  const cursor = end.isCut === true || lines.length > PAGE_SIZE ? escapeBytes(entries.at(-1)!.key) : null
  const rows = entries.map(({ key, value }) => [
    element('a', { ...previewOf(key === '' ? '""' : key), href: keysAddress(prefix, { key: escapeBytes(key) }) }),
    element('span', previewOf(value)),
    size(byteLength(value))
  ])
  const input = textInput(prefix)
  const search = (): Promise<void> => {
    // An invalid prefix throws here, so the form stays.
    parseBytes(input.value)
    return view.show({ address: keysAddress(input.value) })
  }
  const none = after !== null ? 'No more keys.' : prefix === '' ? 'No keys.' : 'No key has this prefix.'
  return [
    heading('Keys', button('Refresh', view.show)),
    form('stack card', search,
      box('search', labelled('Prefix', input), submit('Find')),
      note('The keys of a sublevel begin with !name!. Write a byte like \\xff, and a backslash as \\\\.')),
    end.warning !== undefined && note(`▲ ${end.warning}`, 'card fair'),
    rows.length === 0 ? note(none, 'card soft') : grid(['Key', 'Value', 'Size'], rows, 'keys'),
    pager(view, `${counted(rows.length, 'key')} on this page`, cursor)
  ]
}

export async function valueView ({ params, signal, show }: View): Promise<Content> {
  const [prefix, key] = [params.get('keys') ?? '', params.get('key') ?? '']
  const { lines, end } = await call<{ value: Bytes | null }, { ttlMs?: number, warning?: string }>(
    'get', { keys: [parseBytes(key)], ttl: true }, signal)
  const value = lines[0]?.value ?? null
  if (value === null) throw new Error(end.warning ?? 'This key does not exist. It may have been deleted.')
  const shown = startOf(value, VALUE_LENGTH)
  const [total, shownBytes] = [byteLength(value), byteLength(shown)]
  const isText = typeof shown === 'string' && !/(?![\t\n\r])\p{Cc}/u.test(shown)
  const text = isText ? shown : escapeBytes(shown)
  const json = isText && shownBytes === total ? indentJson(shown) : null
  const format = params.get('as') ?? (json !== null ? 'json' : isText ? 'text' : 'bytes')
  const tab = (as: string, label: string): Content =>
    element('a', { href: keysAddress(prefix, { key, as }), ariaCurrent: as === format ? 'page' : null }, label)
  return [
    heading([element('a', { href: keysAddress(prefix) }, 'Keys'), ' › ', key], button('Refresh', show)),
    note(counted(total, 'byte') + (end.ttlMs === undefined ? '' : ` · expires in ${duration(end.ttlMs)}`)),
    box('tabs', json !== null && tab('json', 'JSON'), tab('text', 'Text'), tab('bytes', 'Bytes')),
    shownBytes < total &&
      note(`Showing the first ${counted(shownBytes, 'byte')}. For the whole value, use quorum-level get.`, 'fair'),
    format === 'bytes'
      ? element('pre', { className: 'card value dump' }, hexDump(shown))
      : element('pre', { className: 'card value' }, format === 'json' ? json ?? text : text)
  ]
}
