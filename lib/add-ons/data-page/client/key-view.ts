/** Lists plain keys by prefix, and shows one value. It only reads, and the node confines it to the token's sublevel. */
import type { Bytes, Entry } from '../../http-api/protocol.ts'
import { counted, duration, size } from '../../monitor/format.ts'
import { call } from './api.ts'
import { byteLength, escapeBytes, escapeKey, escapePreview, hexDump, parseBytes, startOf } from './byte-text.ts'
import type { Content } from './dom.ts'
import { box, button, element, fill, form, grid, heading, labelled, note, submit, textInput } from './dom.ts'
import { indentJson } from './indent-json.ts'
import { shortenKeys } from './shorten-keys.ts'
import { sublevelsWith } from './sublevel-search.ts'
import type { View } from './view.ts'
import { CELL_CHARS, cellOf, PAGE_SIZE, pager } from './view.ts'

/** A page of large entries ends after this many bytes of the reply. */
const PAGE_BYTES = 2 ** 20
/** The most characters or bytes shown of one value. */
const VALUE_LENGTH = 2 ** 16

function keysAddress (prefix: string, more: Record<string, string> = {}): string {
  return `#${new URLSearchParams({ keys: prefix, ...more })}`
}

/** The parameter that selects a later page of the list. A value's address keeps it, for the way back. */
function pageOf (params: URLSearchParams): Record<string, string> {
  const after = params.get('after')
  return after === null ? {} : { after }
}

function previewOf (bytes: Bytes): ReturnType<typeof cellOf> {
  return cellOf(escapePreview(startOf(bytes, 2 * CELL_CHARS)))
}

export async function keysView (view: View): Promise<Content> {
  const [prefix, after] = [view.params.get('keys') ?? '', view.params.get('after')]
  const range = { prefix: parseBytes(prefix), ...after !== null && { gt: parseBytes(after) } }
  const { lines, end } = await call<Entry, { isCut?: true, warning?: string }>(
    'scan', { ...range, limit: PAGE_SIZE + 1 }, view.signal, PAGE_BYTES)
  const entries = lines.slice(0, PAGE_SIZE)
  const cursor = end.isCut === true || lines.length > PAGE_SIZE ? escapeBytes(entries.at(-1)!.key) : null
  const keys = entries.map(({ key }) => escapeKey(key))
  const labels = shortenKeys(keys)
  const rows = entries.map(({ value }, i) => [
    element('a', { href: keysAddress(prefix, { ...pageOf(view.params), key: keys[i]! }) }, labels[i] || '""'),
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
    rows.length === 0 && after === null && prefix !== '' && offers(prefix, view.signal),
    pager(view, `${counted(rows.length, 'key')} on this page`, cursor)
  ]
}

/** An element that gets a link for each sublevel in which the prefix has keys. */
function offers (prefix: string, signal: AbortSignal): Content {
  const links = box('stack')
  const status = box('contents', note('Searching the sublevels…'))
  const onProgress = (count: number): void => { fill(status, note(`Searching: ${counted(count, 'sublevel')} so far…`)) }
  async function search (): Promise<Content> {
    for await (const sublevel of sublevelsWith(prefix, signal, onProgress)) {
      if (sublevel === null) return note('Further sublevels were not searched.')
      if (links.childElementCount === 0) links.append(note('Found in a sublevel:'))
      links.append(element('a', { className: 'key', href: keysAddress(sublevel + prefix) }, sublevel + prefix))
    }
    return false
  }
  void search().catch(({ message }: Error) => note(`The sublevels could not be searched: ${message}`))
    .then(content => { fill(status, content) })
  return [links, status]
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
    element('a', {
      href: keysAddress(prefix, { ...pageOf(params), key, as }), ariaCurrent: as === format ? 'page' : null
    }, label)
  const back = element('a', { href: keysAddress(prefix, pageOf(params)) }, 'Keys')
  return [
    heading([back, ' › ', element('span', { className: 'key' }, key === '' ? '""' : key)], button('Refresh', show)),
    note(counted(total, 'byte') + (end.ttlMs === undefined ? '' : ` · expires in ${duration(end.ttlMs)}`)),
    box('tabs', json !== null && tab('json', 'JSON'), tab('text', 'Text'), tab('bytes', 'Bytes')),
    shownBytes < total &&
      note(`Showing the first ${counted(shownBytes, 'byte')}. For the whole value, use quorum-level get.`, 'fair'),
    format === 'bytes'
      ? element('pre', { className: 'card value dump' }, hexDump(shown))
      : element('pre', { className: 'card value' }, format === 'json' ? json ?? text : text)
  ]
}
