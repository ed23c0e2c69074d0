/**
 * `putMany()` and `delMany()`. Without `tx`, they commit batches ("pieces") in order, so a failure leaves a committed
 * prefix.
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
import type { BulkOptions } from './types.ts'
import type { RowWriter } from './writer.ts'

const FIRST_ROWS = 64
const PIECE_ROWS = 1024
/** The target size of one transaction, in characters of rows and index entries. An observer can write at most 1 MiB. */
const PIECE_SIZE = 512 * 1024
/** The row limit with `tx`, where all writes are held in memory. */
const ATOMIC_ROWS_MAX = 100_000

/** The errors that a single row can cause. Retrying with half the rows isolates that row, or avoids the error. */
const rowErrors = new Set<unknown>([
  codes.condition, codes.invalidRow, codes.tooLarge, codes.conflict, 'LEVEL_HOOK_ERROR'
])

type RowSource<Input> = Iterable<Input> | AsyncIterable<Input>

/** The length and hash of a row's JSON, which `delMany()` keeps in place of the row. */
interface FoundRow {
  readonly size: number
  readonly hash: number
}

/** One call of `putMany()` or `delMany()`. Each of its methods resolves with the number of rows. */
export class BulkWrite {
  readonly #storage: TableStorage
  readonly #writer: RowWriter
  readonly #options: BulkOptions
  /** The number of rows that are committed. */
  #done = 0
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
          const { count } = await this.#commit(async (_, limit) => ({ writes: writes.slice(0, limit) }), ttlMs)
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

  /**
   * Deletes each row that matches from the start of the call until its piece's transaction tests it. If updates can
   * move rows within the range, a cursor could miss them, so the keys are listed from one snapshot instead.
   */
  async del (selection: Selection, most: number): Promise<number> {
    try {
      while (this.#done < most) {
        const { last, rejected } = await this.#commit(async (tx, limit) => {
          const { matches, rejected, last } = await selection.piece(tx, Math.min(limit, most - this.#done), limit)
          return { last, rejected, writes: deletionsOf(matches.map(({ key }) => key)) }
        })
        if (last === undefined || this.#done === most) break
        if (selection.range.canRowsMove) {
          const delListed = (): Promise<number> => this.#delListed(selection, most, new Set(rejected))
          return await withListingSlot(this.#storage.handle, this.#options.signal, delListed)
        }
        selection.range.continueAfter(last)
      }
      return this.#done
    } catch (error) {
      throw withProgress(error, this.#done)
    }
  }

  /** Skips the rows that the first piece `rejected`, because a stateful filter must not see a row twice. */
  async #delListed (selection: Selection, most: number, rejected: ReadonlySet<string>): Promise<number> {
    for await (const listed of selection.rowKeys(PIECE_ROWS)) {
      const keys = listed.filter(key => !rejected.has(key))
      while (keys.length > 0) {
        const { examined } = await this.#commit(async (tx, limit) => {
          const { matching, examined } = await selection.matchKeys(tx, keys.slice(0, limit), most - this.#done)
          return { examined, writes: deletionsOf(matching) }
        })
        if (this.#done === most) return most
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

  async delIn (tx: Transaction, selection: Selection, most: number): Promise<number> {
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
    // Queues all deletions immediately, but reads only `READ_BYTES` of rows at a time.
    const delAll = (rows: Map<string, FoundRow>): Promise<boolean[]> => {
      let after: Promise<unknown> | null = null
      let bytes = 0
      return Promise.all([...rows].map(([key, { size, hash }]) => {
        if (bytes >= READ_BYTES) [after, bytes] = [calls.earlier, 0]
        bytes += size
        // Test again if the row has changed: an earlier, suspended call may have written it since.
        return this.#writer.del({ tx }, key, text => hashOf(text) === hash || selection.includes(tx, key, text), after)
      }))
    }
    try {
      const deleted = await calls.select(find, delAll)
      return this.#advance(deleted.filter(Boolean).length)
    } catch (error) {
      throw this.#storage.fail(tx, withProgress(error, 0))
    }
  }

  /**
   * Commits one piece from `next`: all its deletions, or its first `count` puts. The signal does not interrupt a piece,
   * so that `#done` stays exact.
   */
  async #commit<Piece extends { readonly writes: readonly RowWrite[] }> (
    next: (tx: Transaction, limit: number) => Promise<Piece>, ttlMs?: number
  ): Promise<Piece & { count: number }> {
    for (let toClean: Index[] = []; ;) {
      this.#assertNotAborted()
      // The row count of the last attempt, used only for error recovery. Attempts share no other result.
      let tried = this.#limit
      const committed = await this.#storage.transaction(async tx => {
        if (this.#isFirst) declareWrite(tx)
        if (tx.attempt > 1) this.#limit = Math.ceil(this.#limit / 4)
        assert(this.#limit >= 1, 'a piece has room for a row')
        const piece = await next(tx, this.#limit)
        tried = piece.writes.length
        if (tried === 0) return { piece, count: 0, size: 0 }
        return { piece, ...await this.#writer.writeAll(tx, piece.writes, ttlMs, toClean) }
      }, { timeoutMs: this.#options.timeoutMs }).catch((error: ReplicatorError | undefined) => {
        if (!rowErrors.has(error?.code) || error?.outcome === 'unknown') throw error
        toClean = tried === 1 && toClean.length === 0 ? this.#writer.indexesToCleanAfter(error) : []
        if (tried <= 1 && toClean.length === 0) throw error
      })
      if (committed === undefined) {
        this.#limit = Math.ceil(tried / 2)
        continue
      }
      this.#isFirst = false
      const { piece, count, size } = committed
      this.#limit = Math.min(PIECE_ROWS, 2 * this.#limit, size === 0 ? Infinity : Math.ceil(count * PIECE_SIZE / size))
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

function deletionsOf (keys: readonly string[]): RowWrite[] {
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
