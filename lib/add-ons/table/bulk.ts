/**
 * `putMany()`, `updateMany()` and `delMany()`. Without `tx`, they commit batches ("pieces") in order, so a failure
 * leaves a committed prefix.
 */
import { abortError } from '../../base/abort-error.ts'
import { READ_BYTES } from '../../base/bounded-reads.ts'
import { assert, codes, ReplicatorError } from '../../base/errors.ts'
import { abortable, Conditions, nextTurnOf } from '../../base/wait.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { declareWrite } from '../handle/declare-write.ts'
import type { RowWrite } from './entry-plan.ts'
import { TableError } from './errors.ts'
import type { Index } from './keys.ts'
import { hashOf } from './known-entries.ts'
import { withListingSlot } from './listing-slots.ts'
import type { Selection } from './selection.ts'
import type { TableStorage } from './storage.ts'
import { callsIn } from './table-calls.ts'
import type { BulkOptions, RefusedRow } from './types.ts'
import type { RowCondition, RowWriter } from './writer.ts'

const FIRST_ROWS = 64
const PIECE_ROWS = 1024
/** The target size of one transaction, in characters of rows and index entries. An observer can write at most 1 MiB. */
const PIECE_SIZE = 512 * 1024
/** The target duration of a piece's updates, as a share of its timeout, or else of the default one. */
const PIECE_TIME_SHARE = 1 / 4
const DEFAULT_TIMEOUT_MS = 10_000
/** The row limit with `tx`, where all writes are held in memory. */
const ATOMIC_ROWS_MAX = 100_000

/** The errors that a single row can cause. Retrying with half the rows isolates that row, or avoids the error. */
const rowErrors = new Set<unknown>([
  codes.condition, codes.invalidRow, codes.tooLarge, codes.conflict, 'LEVEL_HOOK_ERROR'
])

type RowSource<Input> = Iterable<Input> | AsyncIterable<Input>

/** The length and hash of a row's JSON, which a call with `tx` keeps in place of the row. */
interface FoundRow {
  readonly size: number
  readonly hash: number
}

export interface WrittenPiece {
  /** The number of rows that were written. */
  readonly count: number
  /** The approximate length of those rows and their index entries. */
  readonly size: number
  readonly refused?: readonly RefusedRow[]
  /** The time that a row has taken on average, if that depends on the caller's function. */
  readonly msPerRow?: number
}

export interface PieceWriter {
  write (tx: Transaction, writes: readonly RowWrite[], toClean: Index[]): Promise<WrittenPiece>
  /** Records a row that cannot be written, so that the call continues. Without this method, such a row ends it. */
  refuse? (row: RefusedRow): void
}

export interface PieceUpdater extends PieceWriter {
  /** Updates one row within `tx`. Resolves with whether it has written the row. */
  writeIn (tx: Transaction, key: string, condition: RowCondition): Promise<boolean>
  assertNoneRefused (): void
}

/** One call on many rows. Each of its methods resolves with the number of rows that it has written. */
export class BulkWrite {
  readonly #storage: TableStorage
  readonly #writer: RowWriter
  readonly #options: BulkOptions
  /** The number of rows that are committed. */
  #done = 0
  /** The number of rows that the query has matched, whether or not they have changed. */
  #matched = 0
  /**
   * Whether no piece has committed yet. Only the first one needs `declareWrite()`: afterwards, an observer has all
   * writes acknowledged before the call.
   */
  #isFirst = true
  #limit = FIRST_ROWS

  constructor (storage: TableStorage, writer: RowWriter, options: BulkOptions) {
    this.#storage = storage
    this.#writer = writer
    this.#options = options
  }

  /** Reads and validates the next rows while a piece commits. With a slow source, it commits partial pieces. */
  async put<Input> (
    rows: RowSource<Input>, prepare: (given: Input) => Promise<RowWrite>, ttlMs: number | undefined
  ): Promise<number> {
    const { env } = this.#storage.handle
    const writer = this.#plainWriter(ttlMs)
    const changes = new Conditions(env)
    const buffer = { writes: [] as RowWrite[], size: 0, hasEnded: false, isClosed: false }
    const hasRoom = (): boolean => buffer.isClosed || (buffer.writes.length < PIECE_ROWS && buffer.size < PIECE_SIZE)
    const fill = async (): Promise<void> => {
      for await (const given of rows) {
        const write = await prepare(given)
        buffer.size += JSON.stringify(write.row).length
        if (buffer.writes.push(write) === 1) changes.check()
        if (!hasRoom()) await changes.until(hasRoom)
        if (buffer.isClosed) return
      }
    }
    const filled = Promise.allSettled([fill()]).finally(() => {
      buffer.hasEnded = true
      changes.check()
    })
    try {
      do {
        this.#assertNotAborted()
        await changes.until(() => buffer.writes.length > 0 || buffer.hasEnded, { signal: this.#options.signal })
        await nextTurnOf(env)
        const writes = buffer.writes.splice(0)
        buffer.size = 0
        changes.check()
        while (writes.length > 0) {
          const { count } = await this.#commit(async (_, limit) => ({ writes: writes.slice(0, limit) }), writer)
          writes.splice(0, count)
        }
      } while (buffer.writes.length > 0 || !buffer.hasEnded)
      const [source] = await filled
      if (source.status === 'rejected') throw source.reason
      return this.#done
    } catch (error) {
      throw withProgress(error, this.#done, this.#done)
    } finally {
      buffer.isClosed = true
      changes.check()
    }
  }

  del (selection: Selection, most: number): Promise<number> {
    return this.#walk(selection, most, this.#plainWriter(undefined), false).catch((error: unknown) => {
      throw withProgress(error, this.#done)
    })
  }

  async update (selection: Selection, most: number, update: PieceUpdater): Promise<number> {
    try {
      await this.#walk(selection, most, update, true)
      update.assertNoneRefused()
      return this.#done
    } catch (error) {
      throw withProgress(error, this.#done)
    }
  }

  #plainWriter (ttlMs: number | undefined): PieceWriter {
    return { write: (tx, writes, toClean) => this.#writer.writeAll(tx, writes, ttlMs, toClean) }
  }

  /**
   * Writes each row that matches from the start of the call until its piece's transaction tests it. If updates can
   * move rows within the range, a cursor could miss them, so the keys are listed from one snapshot instead.
   * `rowsRemain`: a written row may still match, and must not be written again.
   */
  async #walk (selection: Selection, most: number, writer: PieceWriter, rowsRemain: boolean): Promise<number> {
    while (this.#matched < most) {
      const { last, rejected, writes } = await this.#commit(async (tx, limit) => {
        const { matches, rejected, last } = await selection.piece(tx, Math.min(limit, most - this.#matched), limit)
        return { last, rejected, writes: writesAt(matches.map(({ key }) => key)) }
      }, writer)
      this.#matched += writes.length
      if (last === undefined || this.#matched === most) break
      if (selection.range.canRowsMove) {
        // A stateful filter must not see a rejected row twice.
        const skipped = new Set([...rejected, ...rowsRemain ? writes.map(({ key }) => key) : []])
        const walkListed = (): Promise<number> => this.#walkListed(selection, most, writer, skipped, rowsRemain)
        return await withListingSlot(this.#storage.handle, this.#options.signal, walkListed)
      }
      selection.range.continueAfter(last)
    }
    return this.#done
  }

  /** The listing repeats a key for each element of an array, and starts over if it loses its snapshot. */
  async #walkListed (
    selection: Selection, most: number, writer: PieceWriter, skipped: Set<string>, rowsRemain: boolean
  ): Promise<number> {
    for await (const listed of selection.rowKeys(PIECE_ROWS)) {
      const keys = [...new Set(listed)].filter(key => !skipped.has(key))
      while (keys.length > 0) {
        const { examined, writes } = await this.#commit(async (tx, limit) => {
          const { matching, examined } = await selection.matchKeys(tx, keys.slice(0, limit), most - this.#matched)
          return { examined, writes: writesAt(matching) }
        }, writer)
        this.#matched += writes.length
        if (this.#matched === most) return this.#done
        if (rowsRemain) for (const { key } of writes) skipped.add(key)
        keys.splice(0, examined)
      }
    }
    return this.#done
  }

  /** Puts rows within `tx`. Those of a synchronous source are queued before this returns. */
  async putIn<Input> (
    tx: Transaction, rows: RowSource<Input>, put: (given: Input) => Promise<unknown>
  ): Promise<number> {
    const puts: Array<Promise<unknown>> = []
    let failure: { error: unknown, position: number } | undefined
    const failAt = (position: number) => (error: unknown): void => {
      if (failure === undefined || position < failure.position) failure = { error, position }
    }
    const wasUsed = tx.attempt > 1 && usedSources.has(rows)
    const add = (given: Input): void => {
      // The attempt may end at any row, so mark the source at the first.
      if (puts.length === 0 && !Array.isArray(rows) && !(rows instanceof Set)) usedSources.add(rows)
      if (failure !== undefined) throw failure.error
      this.#assertNotAborted()
      assertAtomic(puts.length + 1)
      puts.push(put(given).catch(failAt(puts.length)))
    }
    const addAll = async (): Promise<void> => {
      if (Symbol.asyncIterator in rows) for await (const given of rows) add(given)
      else for (const given of rows) add(given)
      if (wasUsed && puts.length === 0) throw usedUpError()
    }
    await abortable(addAll(), this.#options.signal).catch((error: unknown) => { failAt(puts.length)(error) })
    await Promise.all(puts)
    if (failure !== undefined) throw this.#storage.fail(tx, withProgress(failure.error, 0, failure.position))
    return this.#advance(puts.length)
  }

  delIn (tx: Transaction, selection: Selection, most: number): Promise<number> {
    return this.#writeIn(tx, selection, most, (key, condition) => this.#writer.del({ tx }, key, condition))
  }

  updateIn (tx: Transaction, selection: Selection, most: number, update: PieceUpdater): Promise<number> {
    const write = (key: string, condition: RowCondition): Promise<boolean> => update.writeIn(tx, key, condition)
    return this.#writeIn(tx, selection, most, write, () => { update.assertNoneRefused() })
  }

  /** Writes the rows of a query within `tx`. `write` resolves with whether it has written its row. */
  async #writeIn (
    tx: Transaction, selection: Selection, most: number,
    write: (key: string, condition: RowCondition) => Promise<boolean>, assertComplete?: () => void
  ): Promise<number> {
    declareWrite(tx)
    const calls = callsIn(tx, this.#storage)
    const find = async (giveWay: () => void): Promise<Map<string, FoundRow>> => {
      const rows = new Map<string, FoundRow>()
      for await (const { key, text } of selection.all(tx, Infinity, Math.min(PIECE_ROWS, most + 1), giveWay)) {
        this.#assertNotAborted()
        if (rows.size === most) break
        assertAtomic(rows.set(key, { size: text.length, hash: hashOf(text) }).size)
      }
      return rows
    }
    // Queues all writes immediately, but reads only `READ_BYTES` of rows at a time.
    const writeAll = (rows: Map<string, FoundRow>): Promise<boolean[]> => {
      let after: Promise<unknown> | null = null
      let bytes = 0
      return Promise.all([...rows].map(([key, { size, hash }]) => {
        if (bytes >= READ_BYTES) [after, bytes] = [calls.earlier, 0]
        bytes += size
        // Test again if the row has changed: an earlier, suspended call may have written it since.
        return write(key, { after, onlyIf: text => hashOf(text) === hash || selection.includes(tx, key, text) })
      }))
    }
    try {
      const written = await calls.select(find, writeAll)
      assertComplete?.()
      return this.#advance(written.filter(Boolean).length)
    } catch (error) {
      throw this.#storage.fail(tx, withProgress(error, 0))
    }
  }

  /**
   * Commits one piece from `next`: all its deletions or updates, or its first `count` puts. The signal does not
   * interrupt a piece, so that `#done` stays exact.
   */
  async #commit<Piece extends { readonly writes: readonly RowWrite[] }> (
    next: (tx: Transaction, limit: number) => Promise<Piece>, writer: PieceWriter
  ): Promise<Piece & { count: number }> {
    for (let toClean: Index[] = []; ;) {
      this.#assertNotAborted()
      // The piece of the last attempt, used only for error recovery. Attempts share no other result.
      let attempted: Piece | undefined
      const firstLimit = this.#limit
      const committed = await this.#storage.transaction<WrittenPiece & { piece: Piece }>(async tx => {
        if (this.#isFirst) declareWrite(tx)
        if (tx.attempt > 1) this.#limit = Math.ceil(this.#limit / 4)
        assert(this.#limit >= 1, 'a piece has room for a row')
        const piece = attempted = await next(tx, this.#limit)
        if (piece.writes.length === 0) return { piece, count: 0, size: 0 }
        return { piece, ...await writer.write(tx, piece.writes, toClean) }
      }, { timeoutMs: this.#options.timeoutMs }).catch((error: ReplicatorError) => {
        if (!rowErrors.has(error?.code) || error.outcome === 'unknown') throw error
        const tried = attempted?.writes.length ?? firstLimit
        toClean = tried === 1 && toClean.length === 0 ? this.#writer.indexesToCleanAfter(error) : []
        if (tried <= 1 && toClean.length === 0) return withRefusedRow(attempted, writer, error)
        this.#limit = Math.ceil(tried / 2)
        return undefined
      })
      if (committed === undefined) continue
      this.#isFirst = false
      const { piece, count, size, refused = [], msPerRow = 0 } = committed
      for (const row of refused) writer.refuse?.(row)
      const rowsBySize = size === 0 ? Infinity : count * PIECE_SIZE / size
      const rowsByTime = PIECE_TIME_SHARE * (this.#options.timeoutMs ?? DEFAULT_TIMEOUT_MS) / msPerRow
      this.#limit = Math.ceil(Math.min(PIECE_ROWS, 2 * this.#limit, rowsBySize, rowsByTime))
      if (count > 0) await this.#writer.afterCommit(toClean)
      this.#advance(count)
      return { ...piece, count }
    }
  }

  #advance (count: number): number {
    this.#done += count
    this.#options.onProgress?.({ rows: this.#done })
    return this.#done
  }

  #assertNotAborted (): void {
    const { signal } = this.#options
    if (signal?.aborted === true) throw abortError('The call was aborted by its signal', signal.reason)
  }
}

/** The result of a piece whose only row has failed its transaction, as by its size. Throws if that ends the call. */
function withRefusedRow<Piece extends { readonly writes: readonly RowWrite[] }> (
  piece: Piece | undefined, writer: PieceWriter, error: ReplicatorError
): WrittenPiece & { piece: Piece } {
  const key = piece?.writes[0]?.key
  if (writer.refuse === undefined || key === undefined || error.code === codes.conflict) throw error
  return { piece: piece as Piece, count: 0, size: 0, refused: [{ key, error }] }
}

/** The writes of a piece that a query has selected. They have no rows: the `PieceWriter` decides what happens. */
function writesAt (keys: readonly string[]): RowWrite[] {
  return [...new Set(keys)].map(key => ({ key, row: undefined }))
}

/** The sources of `putMany()` that have given rows to a transaction, other than arrays and sets. */
const usedSources = new WeakSet<object>()

/** The error for a retry whose iterator is exhausted, and which would otherwise commit no rows. */
function usedUpError (): TableError {
  const message = 'The transaction runs again, and its earlier run has used up the rows of putMany(): ' +
    'pass an array, or make the iterator within the function'
  return new TableError(codes.notSupported, message)
}

function assertAtomic (rows: number): void {
  if (rows <= ATOMIC_ROWS_MAX) return
  throw new TableError(codes.tooLarge, `A call with 'tx' takes at most ${ATOMIC_ROWS_MAX} rows: call it without`)
}

/** Adds `done` and `position` to an error. A `ReplicatorError` is copied, because other calls may share it. */
function withProgress (error: unknown, done: number, position?: number): unknown {
  const progress = position === undefined ? { done } : { done, position }
  if (!(error instanceof ReplicatorError)) {
    return Object.isExtensible(error) ? Object.assign(error as object, progress) : error
  }
  const place = position === undefined ? '' : `at position ${position} of the input; `
  const message = `${error.message} (${place}rows done: ${done})`
  const copy = error instanceof TableError
    ? new TableError(error.code, message)
    : new ReplicatorError(error.code, message, { cause: error })
  return Object.assign(copy, error, progress)
}
