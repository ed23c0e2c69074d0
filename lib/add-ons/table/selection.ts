import { currentMeter } from '../../base/meter.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Row } from './keys.ts'
import { parseRow } from './keys.ts'
import type { Match } from './matches.ts'
import type { QueryRange } from './query.ts'
import type { Found, RowReader } from './reader.ts'
import type { SnapshotReads } from './snapshot-reads.ts'

/** The bounds of a filtered query's read size. The maximum still fits one round trip. */
const SCAN_ROWS_MIN = 100
const SCAN_ROWS_MAX = 1000

export interface Selected {
  readonly matches: Match[]
  /** The position of the last row that was examined; undefined if the range has no more. */
  readonly last: string | undefined
}

export interface SelectedPiece extends Selected {
  readonly rejected: string[]
  /** Whether the read stopped at the byte limit. It is then unknown whether any row follows `last`. */
  readonly isCut: boolean
}

export interface RowCallbacks {
  /** Adds the schema's defaults to a row. */
  readonly complete: ((row: Row) => void | Promise<void>) | undefined
  readonly filter: ((row: any) => unknown) | undefined
}

/** The rows of one query: those of its range that pass its filter. */
export class Selection {
  readonly range: QueryRange
  readonly #reader: RowReader
  readonly #callbacks: RowCallbacks

  constructor (reader: RowReader, range: QueryRange, steps: RowCallbacks) {
    this.range = range
    this.#reader = reader
    this.#callbacks = steps
  }

  /** Up to `limit` matches among at most `scanned` rows, from one read. It does not advance the range. */
  async piece (tx: Transaction | undefined, limit: number, scanned: number): Promise<SelectedPiece> {
    const size = this.#callbacks.filter === undefined ? limit : scanned
    return await this.#select(await this.#reader.find(tx, this.range, size + 1, false), limit, size)
  }

  /** Up to `limit` matches among the first `size` rows of a read. */
  async #select ({ matches: found, isCut }: Found, limit: number, size: number): Promise<SelectedPiece> {
    const { complete } = this.#callbacks
    const matches: Match[] = []
    const rejected: string[] = []
    let completed = 0
    for (const [i, match] of found.entries()) {
      const isFull = i === size || matches.length === limit
      if (isFull) return { matches, rejected, last: found[i - 1]?.position, isCut: false }
      if (complete !== undefined && i === completed) {
        // Complete only the rows that are certain to be examined, since that parses them.
        completed = Math.min(size, i + limit - matches.length)
        await Promise.all(found.slice(i, completed).map(({ row }) => complete(row)))
      }
      if (this.#passes(match.row)) matches.push(match)
      else rejected.push(match.key)
    }
    return { matches, rejected, last: isCut ? found.at(-1)?.position : undefined, isCut }
  }

  /**
   * Reads until it has `limit` matches, or has scanned `scanLimit` rows. The first batch must be consistent, so if the
   * byte limit cuts it short, the page is read from a snapshot.
   */
  async page (tx: SnapshotReads | undefined, limit: number, scanLimit: number): Promise<Selected> {
    if (this.#callbacks.filter === undefined) {
      return await this.#select(await this.#reader.find(tx, this.range, limit + 1, true), limit, limit)
    }
    const matches: Match[] = []
    for (let scanned = 0; ;) {
      const size = Math.min(Math.max(SCAN_ROWS_MIN, limit, scanned), SCAN_ROWS_MAX, scanLimit - scanned)
      const found = await this.#reader.find(tx, this.range, size + 1, false)
      if (found.isCut && scanned === 0 && tx === undefined) {
        const page = await this.#pageInSnapshot(limit, scanLimit)
        if (page !== undefined) return page
      }
      const piece = await this.#select(found, limit - matches.length, size)
      const { last } = piece
      matches.push(...piece.matches)
      scanned += piece.matches.length + piece.rejected.length
      const isFull = matches.length === limit || scanned === scanLimit
      if (last === undefined || (isFull && !piece.isCut)) return { matches, last }
      this.range.continueAfter(last)
      if (!isFull) continue
      const next = await this.#reader.find(tx, this.range, 1, false)
      return { matches, last: next.matches.length === 0 ? undefined : last }
    }
  }

  #pageInSnapshot (limit: number, scanLimit: number): Promise<Selected | undefined> {
    const { gte, lt } = this.range
    return this.#reader.inSnapshot(state =>
      this.page(state, limit, scanLimit).finally(() => Object.assign(this.range, { gte, lt })))
  }

  /**
   * Up to `limit` matches, read in pieces of up to `size` rows. Each row is tested when the caller asks for the next.
   * `onSuspend` is called before each wait for an asynchronous schema.
   */
  async * all (
    tx: Transaction | undefined, limit: number, size = SCAN_ROWS_MIN, onSuspend?: () => void
  ): AsyncGenerator<Match, void> {
    const { complete, filter } = this.#callbacks
    for (let left = limit; left > 0;) {
      const wanted = filter === undefined ? Math.min(left, size) : size
      const { matches: found, isCut } = await this.#reader.find(tx, this.range, wanted, false)
      for (const match of found) {
        const completing = complete?.(match.row)
        if (completing !== undefined) {
          onSuspend?.()
          await completing
        }
        if (!this.#passes(match.row)) continue
        yield match
        if (--left === 0) return
      }
      if (found.length < size && !isCut) return
      this.range.continueAfter((found.at(-1) as Match).position)
    }
  }

  /** Yields the range's row keys from a snapshot, `size` at a time. Keys may repeat. */
  rowKeys (size: number): AsyncGenerator<string[], void> {
    return this.#reader.rowKeys(this.range, size)
  }

  /** Returns up to `limit` keys whose rows match now, and how many keys were read. */
  async matchKeys (
    tx: Transaction, keys: readonly string[], limit: number
  ): Promise<{ matching: string[], examined: number }> {
    const { complete } = this.#callbacks
    const { found, examined } = await this.#reader.matchKeys(tx, this.range, keys)
    if (complete !== undefined) await Promise.all(found.map(({ row }) => complete(row)))
    const matching: string[] = []
    for (const { key, row } of found) if (matching.length < limit && this.#passes(row)) matching.push(key)
    return { matching, examined }
  }

  /** Whether the query matches this row, ignoring the cursor. */
  async includes (tx: Transaction, key: string, text: string): Promise<boolean> {
    const row = parseRow(text)
    if (row === undefined || !await this.#reader.includes(tx, this.range, key, row)) return false
    await this.#callbacks.complete?.(row)
    return this.#passes(row)
  }

  #passes (row: Row): boolean {
    currentMeter()?.onRow()
    const { filter } = this.#callbacks
    const result = filter === undefined || filter(row)
    // A promise would count as true, and `delMany()` would delete every row.
    if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') return Boolean(result)
    throw new TypeError("The option 'filter' must be a synchronous function")
  }
}
