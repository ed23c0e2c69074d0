/** Reads the rows that the command `rows` lists or searches, and prints them with their stored digits. */
import { membersOf } from '../../../add-ons/archive/json-members.ts'
import { inexactNumberOf, parseExact } from '../../../add-ons/http-api/json-numbers.ts'
import type { FoundRow, Replies, Warning } from '../../../add-ons/http-api/protocol.ts'
import { adminLimits } from '../../../add-ons/http-api/protocol.ts'
import { counted, decimal } from '../../../add-ons/monitor/format.ts'
import { isDeeperThan, stringifyDeep } from '../../../base/deep-json.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson, printableJsonText } from '../printable.ts'
import type { Row, RowFormat } from '../rows-output.ts'
import { printRows } from '../rows-output.ts'
import type { AdminClient } from './client.ts'

/** In a table without key fields, a listed row gets this field. */
const KEY_FIELD = '(key)'
/** Deeper fields are passed as text, because the cell formatter is recursive. */
const CELL_LEVELS_MAX = 500

type Pages = AsyncIterable<readonly FoundRow[]> | Iterable<readonly FoundRow[]>

/** Fetches the rows of a query, or of a text search that takes several requests. */
export class RowListing {
  /** The next page's cursor; null at the end. */
  cursor: string | null = null
  /** The number of rows searched. */
  examined = 0
  /** The node's interpretation of the query, if it converted a value. */
  readAs: string | undefined
  readonly warnings: Warning[] = []
  readonly #client: AdminClient
  readonly #query: object

  /** `query`: the fields of the route `find`, without `limit` and `all`. */
  constructor (client: AdminClient, query: object) {
    this.#client = client
    this.#query = query
  }

  list (limit: number): AsyncGenerator<FoundRow[]> {
    return this.#request(limit === Infinity ? { all: true } : { limit })
  }

  /** Repeats the search request until `limit` rows have matched or `stop` aborts. */
  async * search (limit: number, output: Output, stop: AbortSignal): AsyncGenerator<FoundRow[]> {
    let found = 0
    do {
      const step = { limit: Math.min(limit - found, adminLimits.searchRows), ...this.cursor && { after: this.cursor } }
      for await (const page of this.#request(step)) {
        found += page.length
        yield page
      }
      output.count(() => `Searched ${counted(this.examined, 'row')}, found ${decimal(found)}. Ctrl-C stops.`)
    } while (this.cursor !== null && found < limit && !stop.aborted)
  }

  async * #request (fields: object): AsyncGenerator<FoundRow[]> {
    const end: Replies['find'][1] = yield * this.#client.stream('find', { ...this.#query, ...fields })
    this.cursor = end.cursor
    this.examined += end.examined ?? 0
    this.readAs ??= end.readAs
    this.warnings.push(...end.warnings ?? [])
  }
}

export function printReadAs (output: Output, readAs: string | undefined): void {
  if (readAs !== undefined) output.note(printableInLine(readAs))
}

export function printWarnings (output: Output, warnings: readonly Warning[]): void {
  for (const warning of warnings) output.note(describeWarning(warning))
}

export function describeWarning ({ message }: Warning): string {
  return `Warning: ${printableInLine(message)}`
}

/** Returns the row count. Numbers beyond double precision keep their stored digits. */
export async function printFoundRows (
  output: Output, format: RowFormat, pages: Pages, showsKey: boolean
): Promise<number> {
  const withKey = ({ key }: FoundRow, row: Row): Row => showsKey ? { [KEY_FIELD]: key?.[0], ...row } : row
  if (format === 'json') {
    const jsonOf = (found: FoundRow): string => {
      const { exactJson, row } = found
      if (exactJson === undefined) return printableJson(withKey(found, row))
      const start = showsKey ? `{"${KEY_FIELD}":${JSON.stringify(found.key?.[0])},` : '{'
      return printableJsonText(start + exactJson.trim().slice(1))
    }
    let count = 0
    for await (const page of pages) {
      await output.write(page.map(found => `${jsonOf(found)}\n`).join(''))
      count += page.length
    }
    return count
  }
  let inexact: FoundRow | undefined
  async function * rows (): AsyncGenerator<Row[]> {
    for await (const page of pages) {
      inexact ??= page.find(({ exactJson }) => exactJson !== undefined)
      yield page.map(found => withKey(found, cellsOf(found)))
    }
  }
  const count = await printRows(output, format, rows())
  if (inexact?.exactJson !== undefined && format !== 'table') {
    const message = `The row ${inexact.key?.map(printableJson).join(' ')} has the number ` +
      `${inexactNumberOf(inexact.exactJson)?.slice(0, 64)}, which a spreadsheet rounds. Import its column as text.`
    printWarnings(output, [{ message }])
  }
  return count
}

function cellsOf ({ row, exactJson }: FoundRow): Row {
  if (!isDeeperThan(CELL_LEVELS_MAX + 1, row)) return exactJson === undefined ? row : parseExact(exactJson) as Row
  const members = membersOf(exactJson ?? stringifyDeep(row), Object.keys(row))
  return Object.fromEntries(members.entries().map(([name, { json }]) =>
    [name, isDeeperThan(CELL_LEVELS_MAX, row[name]) ? json : parseExact(json)]))
}
