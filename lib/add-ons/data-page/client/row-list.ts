/** One page of the rows that match. A text search fills it over several requests, and can be stopped and continued. */
import { ExactNumber } from '../../../base/exact-number.ts'
import type { Warning } from '../../http-api/protocol.ts'
import { counted } from '../../monitor/format.ts'
import type { Find, FoundRow, ListedTable, RouteError } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, element, fill, grid, note } from './dom.ts'
import { tabulate } from './tabulate.ts'
import type { View } from './view.ts'
import { cellOf, PAGE_SIZE, pager, rowAddress, warning } from './view.ts'

const COLUMNS_MAX = 200

export class RowList {
  readonly content = box('stack')
  /** Suggests the fields of the description and of the rows that were found. */
  readonly fieldNames = element('datalist', { id: 'field-names' })
  readonly #view: View
  readonly #table: ListedTable
  readonly #find: Find
  readonly #rows: FoundRow[] = []
  readonly #warnings: Warning[] = []
  #readAs: string | undefined
  #cursor: string | null
  #examined = 0
  #stop = new AbortController()
  #hasFailed = false

  constructor (view: View, table: ListedTable, find: Find) {
    this.#view = view
    this.#table = table
    this.#find = find
    this.#cursor = view.params.get('after')
  }

  /** Reads until the page is full, the rows end, or the person stops it. It never rejects. */
  async read (): Promise<void> {
    this.#stop = new AbortController()
    const signal = AbortSignal.any([this.#view.signal, this.#stop.signal])
    // Reuse these elements while rows arrive, so that the button keeps the focus.
    const status = element('p', { role: 'status' })
    const found = box('stack', this.#found())
    fill(this.content, box('heading', status, button('Stop', () => { this.#stop.abort() })), found)
    try {
      // The node sends its warnings only with the first page.
      if (this.#cursor !== null && this.#examined === 0) this.#warn((await this.#find(null, 1, signal)).end.warnings)
      do {
        fill(status, `Searching: ${this.#progress}`)
        const { lines, end } = await this.#find(this.#cursor, PAGE_SIZE - this.#rows.length, signal)
        this.#rows.push(...lines)
        this.#readAs = end.readAs
        this.#warn(end.warnings)
        this.#examined += end.examined ?? 0
        this.#cursor = end.cursor
        if (this.#cursor === null || this.#rows.length >= PAGE_SIZE) return this.#showPage()
        if (lines.length > 0 || end.warnings !== undefined) fill(found, this.#found())
      } while (true)
    } catch (error) {
      if (!signal.aborted) this.fail(error as RouteError)
      else if (!this.#hasFailed) this.#showStopped()
    }
  }

  /** Replaces the rows, which no longer match the search form, with the error. */
  fail ({ message, typed, choices }: RouteError): void {
    this.#hasFailed = true
    this.#stop.abort()
    if (choices === undefined) {
      return fill(this.content, element('p', { className: 'card bad', role: 'alert' }, message))
    }
    fill(this.content, box('card stack', note(`${typed} is stored with more than one type. Which do you mean?`, ''),
      box('buttons', choices.map(choice => {
        const chosen = [...this.#view.params].map(([name, value]) =>
          [name, value === typed && ['eq', 'gte', 'lte'].includes(name) ? choice : value])
        return element('a', { className: 'button', href: `#${new URLSearchParams(chosen)}` }, choice)
      }))))
  }

  get #progress (): string {
    return `${counted(this.#rows.length, 'match', 'matches')} in ${counted(this.#examined, 'row')}`
  }

  #warn (warnings: readonly Warning[] = []): void {
    this.#warnings.push(...warnings.filter(({ message }) => !this.#warnings.some(known => known.message === message)))
  }

  #showPage (): void {
    const isSearch = this.#view.params.has('contains')
    const advice = isSearch ? '' : ' To find text by its beginning, end it with *.'
    const none = this.#view.params.has('after') ? 'No more rows match.' : `No row matches.${advice}`
    const searched = isSearch ? `, of ${counted(this.#examined, 'row')} searched` : ''
    fill(this.content,
      this.#found(),
      this.#rows.length === 0 && note(none, 'card soft'),
      pager(this.#view, `${counted(this.#rows.length, 'row')} on this page${searched}`, this.#cursor))
  }

  #showStopped (): void {
    const status = note(`Stopped with ${this.#progress}. The other rows were not searched.`, 'fair')
    fill(this.content, box('heading', status, button('Continue', () => this.read())), this.#found())
  }

  #found (): Content {
    const [table, rows] = [this.#table, this.#rows]
    const { columns, records } = tabulate(table, rows)
    const shown = columns.slice(0, COLUMNS_MAX)
    fill(this.fieldNames, shown.slice(table.key === null ? 1 : 0).map(value => element('option', { value })))
    const cells = rows.map(({ key }, i) => records[i]!.slice(0, COLUMNS_MAX).map((value, column) =>
      key !== null && column < key.length
        ? element('a', { ...cellOf(value === '' ? '""' : value), href: rowAddress(this.#view.params, key) })
        : element('span', { ...cellOf(value), className: isContainerOrNull(value) ? 'soft' : '' })))
    return [
      this.#readAs !== undefined && note(this.#readAs),
      this.#warnings.map(({ message, key }) => warning(this.#view, message, [key])),
      rows.length > 0 && grid(shown, cells, 'rows'),
      columns.length > shown.length &&
        note(`Not shown: ${counted(columns.length - shown.length, 'more field')}. Open a row, or download them.`)
    ]
  }
}

function isContainerOrNull (value: unknown): boolean {
  return typeof value === 'object' && !(value instanceof ExactNumber)
}
