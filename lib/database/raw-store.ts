import { AbstractIterator } from 'abstract-level'
import type { AbstractLevel } from 'abstract-level'
import { realEnvironment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { nextTurnOf } from '../base/wait.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { Operation } from '../wire/operations.ts'
import type { NativeFormat } from './formats.ts'
import type { WriteFence } from '../store/files.ts'
import type { ByteRange } from '../store/keys.ts'
import type { ChunkIterator, Format, PrivateIterator, PrivateLevel, PrivateRangeOptions } from './private-api.ts'
import { isLevelDb } from './private-api.ts'
import type { Store } from '../store/store.ts'
import type { Throttle } from '../store/store-guard.ts'
import { RESERVED } from '../store/keys.ts'
import type { SharedWriteState } from './batches.ts'
import { writeStateOf } from './batches.ts'
import { extended } from './copy-options.ts'
import { UNGATED } from './file-methods.ts'
import { concat } from './formats.ts'
import { IndexedIterator } from './indexed-iterator.ts'
import type { IndexChanges } from './key-index.ts'
import { KeyIndex } from './key-index.ts'
import { rootRange } from './ranges.ts'
import type { ReadErrors } from './read-errors.ts'
import { StatusProbe } from './read-errors.ts'
import { halfOpen } from './read-tracker.ts'
import { ChainedBatchPool, StoreBatch } from './store-batch.ts'
import { assertNoHoles } from './assert-no-holes.ts'

/** The methods of the root database as they were before the interception. */
export type RawApi = Pick<
  PrivateLevel,
  '_get' | '_getSync' | '_getMany' | '_batch' | '_chainedBatch' | '_iterator' | '_keys' | '_values'
>

// Where abstract-level's iterators look for the encodings with which they decode. Not in its public types.
const { keyEncoding, valueEncoding } = AbstractIterator as unknown as { keyEncoding: symbol, valueEncoding: symbol }

// A hint for stores that read ahead in bytes, without which classic-level gives few entries at a time.
const highWaterMarkBytes = 256 * 1024
/** See `isInPieces`. */
const INDEXED_NEXTV_MAX = 16

/** Behind all keys, also those of a database in which this one is a sublevel. */
const AFTER_ALL_KEYS = new Uint8Array(64).fill(0xff)

/** A batch that changes nothing: no record has this key. Stores do nothing for an empty one. */
const NO_CHANGE: readonly Operation[] = [{ type: 'del', key: RESERVED }]

/** The storage is given so many operations in one turn of the event loop, if it takes them in pieces. */
const OPERATIONS_PER_TURN = 5000

/** Called after each sync of a storage: what that covers is durable when the promise resolves; null: it is already. */
export type Settle = () => Promise<void> | null

export interface RawRangeOptions {
  reverse?: boolean
  limit?: number
  snapshot?: object | null
  /** Few entries will be read, so the key index may serve them. */
  isShort?: boolean
  /** The reader may stop at a size, which the key index cannot tell in advance, so that gets few values at once. */
  isInPieces?: boolean
  /** See `Store.keys()`. */
  within?: KeyRange
  /** With 'utf8', which the storage must have, `iterate()` may give text. */
  keyEncoding?: Format | undefined
  valueEncoding?: Format | undefined
}

/**
 * Reaches the storage of the root database through its private methods. A sublevel could forward to its parent, but
 * only through the public methods, which refuse while the parent closes (just when the log has to be finished), and
 * run the hooks of users on keys that are not theirs.
 */
export class RawStore implements Store {
  readonly #root: PrivateLevel
  readonly #raw: RawApi
  readonly #prefix: Uint8Array
  readonly #native: NativeFormat
  readonly #writeState: SharedWriteState
  readonly #pool: ChainedBatchPool
  readonly #settle: Settle
  readonly #formats: { keyEncoding: 'buffer' | 'view', valueEncoding: 'buffer' | 'view' }
  readonly snapshots: boolean
  readonly flushes: boolean
  readonly hasForeignFiles: boolean
  isShared: boolean
  /** Null unless the storage can report corruption. */
  readErrors: ReadErrors | null = null
  /** Hears of each value before it is stored. */
  onPut: ((key: Uint8Array, bytes: number) => void) | undefined
  /** See `Directory`. */
  fence: (() => WriteFence) | undefined
  /** `'released'`: nobody tells any more when the storage opens and closes. */
  #state: 'closed' | 'open' | 'released' = 'closed'
  /** The iterators that abstract-level will not close before the storage. */
  readonly #iterators = new Set<ChunkIterator>()
  /** The batches that have begun and not ended. */
  #batchesInFlight = 0
  /** While this is set, reads and writes wait for it. */
  #held: Promise<void> | null = null
  /** How often `hold()` has succeeded. */
  #holdCount = 0
  readonly #index = new KeyIndex(([gte, lt]) => this.keys({ gte, lt }), () => nextTurnOf(realEnvironment))

  constructor (root: PrivateLevel, raw: RawApi, prefix: Uint8Array, native: NativeFormat, settle: Settle = () => null) {
    this.#root = root
    this.#raw = raw
    this.#prefix = prefix
    this.#native = native
    this.#settle = settle
    this.#writeState = writeStateOf(root)
    this.snapshots = (root as unknown as AbstractLevel<unknown>).supports.implicitSnapshots
    this.flushes = isLevelDb(root)
    this.hasForeignFiles = !this.flushes && (root as unknown as AbstractLevel<unknown>).supports.permanence
    this.isShared = prefix.length > 0
    this.#pool = new ChainedBatchPool(root, raw, native.format, this.flushes)
    this.#formats = Object.freeze({ keyEncoding: native.format, valueEncoding: native.format })
  }

  /**
   * LevelDB goes on after a batch that failed, but it may not find what it writes then when it is opened again, synced
   * or not. So nothing is written after one until the root is opened again, and none that was under way at the same
   * time is believed: which of them came first in the log file of the store is unknown. They all reject with the first
   * error.
   */
  async batch (operations: Iterable<Operation>, { sync }: { sync: boolean }): Promise<void> {
    if (this.#held !== null) await this.#held
    this.assertUsable()
    this.#batchesInFlight++
    const changes = this.#index.begin()
    let written: IndexChanges | null = null
    try {
      await this.#write(operations, sync, changes)
      written = changes
    } finally {
      this.#batchesInFlight--
      this.#index.end(written)
    }
  }

  async #write (operations: Iterable<Operation>, sync: boolean, changes: IndexChanges | null): Promise<void> {
    const batch = new StoreBatch(this.#pool)
    const { keep } = this.#native
    for (const op of operations) {
      if (changes !== null) this.#index.note(changes, op)
      if (op.type === 'put') this.onPut?.(op.key, op.value.length)
      batch.add(keep(this.#rootKey(op.key)), op.type === 'put' ? keep(op.value) : null)
      if (batch.count % OPERATIONS_PER_TURN === 0 && batch.chain()) await nextTurnOf(realEnvironment)
    }
    // Some stores cannot take an empty batch; none syncs for one.
    if (batch.count === 0) return
    const { inFlight, guard } = this.#writeState
    while (guard?.heldUntil) await guard.heldUntil
    this.assertUsable()
    this.#assertNoWriteFailed()

    const fence = this.fence?.()
    const submit = (): Promise<void> => batch.write({ sync })
    const write = fence?.write(submit) ?? guard?.write(submit) ?? submit()
    inFlight.add(write)
    try {
      await write
      const settled = sync ? this.#settle() : null
      if (settled !== null) await settled
    } catch (error) {
      // A write that fails after the page has lost its lock is no sign of a broken store, so the store is not failed.
      if (fence?.isHeld() === false) throw error
      throw this.#writeState.fail(error)
    } finally {
      inFlight.delete(write)
    }
    batch.release()
    if (inFlight.size > 0) await Promise.allSettled(inFlight)
    this.#assertNoWriteFailed()
  }

  /**
   * LevelDB's sync covers its newest log file only, and it does not say that it could not write a table. So:
   *
   * 1. A synced write makes its newest log file durable.
   * 2. `compactRange()`, of a range behind all keys, waits until the log file before that one is in a table, synced.
   *    Mostly it begins a new one, and waits for the newest, too; but not if another write takes it along.
   * 3. After a table that could not be written, LevelDB takes no writes. So one that succeeds shows that all were.
   *
   * (`DBImpl::TEST_CompactMemTable`, `MakeRoomForWrite` and `BuildBatchGroup`, db/db_impl.cc.)
   */
  async flush (): Promise<boolean> {
    const root = this.#root as unknown as AbstractLevel<unknown> & {
      compactRange: (start: Uint8Array, end: Uint8Array, options: object) => Promise<void>
    }
    if (root.status !== 'open') return false
    await this.batch(NO_CHANGE, { sync: true })
    // Unlike the methods around it, this one refuses as soon as the store begins to close.
    if (root.status !== 'open') return false
    await root.compactRange(AFTER_ALL_KEYS, AFTER_ALL_KEYS, { keyEncoding: this.#native.format, [UNGATED]: true })
    await this.batch(NO_CHANGE, { sync: false })
    await this.#settle()
    return true
  }

  async get (key: Uint8Array): Promise<Uint8Array | undefined> {
    if (this.#held !== null) await this.#held
    this.assertUsable()
    const value = await this.#watch(this.#raw._get(this.#rootKey(key), this.#formats))
    return value as Uint8Array | undefined
  }

  /** Undefined also if the storage cannot be read synchronously, or not now. */
  peek (key: Uint8Array): Uint8Array | undefined {
    const { getSync } = (this.#root as unknown as { supports: { getSync?: boolean } }).supports
    if (getSync !== true || !this.usable || this.#held !== null) return undefined
    return this.#raw._getSync(this.#rootKey(key), this.#formats) as Uint8Array | undefined
  }

  async getMany (keys: readonly Uint8Array[], snapshot: object | null = null): Promise<Array<Uint8Array | undefined>> {
    if (this.#held !== null) await this.#held
    this.assertUsable()
    const options = snapshot === null ? this.#formats : { snapshot, ...this.#formats }
    const values = await this.#watch(this.#raw._getMany(keys.map(key => this.#rootKey(key)), options))
    return assertNoHoles(values) as Array<Uint8Array | undefined>
  }

  /** A check takes too long to keep the storage from being reopened, so it then begins again. */
  async checkReads (pace: Throttle): Promise<void> {
    if (this.#held !== null) await this.#held
    const holds = this.#holdCount
    try {
      await this.#writeState.guard?.checkReads(this.#prefix, pace)
    } catch (error) {
      if (holds === this.#holdCount) throw error
      await this.checkReads(pace)
    }
  }

  async sizeAfter (key: Uint8Array): Promise<number> {
    this.assertUsable()
    // An addition of some stores, of which LevelDB's is one; not part of abstract-level.
    const { approximateSize } = this.#root as {
      approximateSize?: (start: Uint8Array, end: Uint8Array, options: object) => Promise<number>
    }
    if (typeof approximateSize !== 'function') return 0
    const size = approximateSize.call(this.#root, this.#rootKey(key), this.#rootKey(RESERVED), {
      keyEncoding: this.#native.format,
      [UNGATED]: true
    })
    // It is for people only: nothing shall fail for it.
    return await size.catch(() => 0)
  }

  /** The snapshot is taken in the turn in which iterating begins. */
  async * entries (
    range: ByteRange, size = 1000, options: RawRangeOptions = {}
  ): AsyncGenerator<Array<[key: Uint8Array, value: Uint8Array]>> {
    const length = this.#prefix.length
    for await (const chunk of this.#chunks(range, options, true, size)) {
      if (length > 0) for (const entry of chunk) entry[0] = entry[0].subarray(length)
      yield chunk
    }
  }

  /** Only the keys. */
  async * keys (range: ByteRange, options: RawRangeOptions = {}, size = 1000): AsyncGenerator<Uint8Array[]> {
    const length = this.#prefix.length
    for await (const chunk of this.#chunks(range, options, false, size)) {
      yield chunk.map(([key]) => key.subarray(length))
    }
  }

  /**
   * The node reads until it has stopped, so `db.close()` must not end this. It would wait for a user's snapshot. If
   * LevelDB has skipped a block, this throws at the latest when its caller leaves the loop.
   */
  async * #chunks (
    range: ByteRange, options: RawRangeOptions, values: boolean, size: number
  ): AsyncGenerator<Array<[key: Uint8Array, value: Uint8Array]>> {
    if (this.#held !== null) await this.#held
    const { signals } = (this.#root as unknown as AbstractLevel<unknown>).supports
    const probe = this.flushes && signals?.iterators === true ? new StatusProbe() : null
    const iterator = this.iterate(range, options, values, probe)
    const { limit = -1 } = options
    // False once the iterator has ended or failed, and so has given its status.
    let mayHideError = false
    if (this.#state === 'open' && options.snapshot == null) {
      this.#root.detachResource(iterator)
      this.#iterators.add(iterator)
    }
    try {
      for (let left = limit < 0 ? Infinity : limit; left > 0;) {
        mayHideError = false
        const chunk = await nextOf(iterator, Math.min(size, left))
        if (chunk.length === 0) break
        left -= chunk.length
        mayHideError = !(iterator instanceof IndexedIterator)
        yield chunk as Array<[Uint8Array, Uint8Array]>
      }
    } finally {
      try {
        if (mayHideError && probe !== null) await probe.ask(() => nextOf(iterator, 1))
      } finally {
        await iterator.close()
        this.#iterators.delete(iterator)
      }
    }
  }

  /**
   * Opens an iterator of the root as it is, with bounds in the key space of the root. Its items are in the formats that
   * `options` names, not decoded.
   */
  open (kind: '_iterator' | '_keys' | '_values', options: PrivateRangeOptions): PrivateIterator {
    this.assertUsable()
    const iterator = this.#raw[kind](extended(options, {
      [keyEncoding]: this.#root.keyEncoding(options.keyEncoding as string),
      [valueEncoding]: this.#root.valueEncoding(options.valueEncoding as string)
    }))
    if (this.#root.status === 'closing') this.#iterators.add(iterator)
    return this.readErrors?.watchIterator(iterator) ?? iterator
  }

  get prefix (): Uint8Array { return this.#prefix }

  /** Whether the storage is open. Native stores crash the process if they are used when it is not. */
  get usable (): boolean {
    return this.#state === 'open' || (this.#state === 'released' && this.#root.status === 'open')
  }

  /**
   * Makes batches and reads wait until `released` resolves, so that the storage can be reopened beneath its node.
   * Returns false, and does nothing, while a batch or a scan is under way.
   */
  hold (released: Promise<void>): boolean {
    if (this.#batchesInFlight + this.#iterators.size > 0) return false
    this.#holdCount++
    this.#held = released.then(() => { this.#held = null })
    return true
  }

  /** The storage is open. Returns whether that is news. */
  begin (): boolean {
    if (this.#state !== 'closed') return false
    this.#state = 'open'
    return true
  }

  /** The storage closes next. */
  async end (): Promise<void> {
    if (this.#state === 'open') this.#state = 'closed'
    this.#index.clear()
    this.#pool.spare = null
    await Promise.allSettled([...this.#iterators].map(iterator => iterator.close()))
    this.#iterators.clear()
  }

  /** The interception ends: from now on, the database closes all iterators itself. */
  release (): void {
    this.#state = 'released'
    this.#index.clear()
    if (this.#root.status !== 'open') void this.end()
    else for (const iterator of this.#iterators) this.#root.attachResource(iterator)
  }

  /** A snapshot of the storage was taken in this turn. */
  onSnapshot (snapshot: object): void {
    this.#index.onSnapshot(snapshot)
  }

  assertUsable (): void {
    if (!this.usable) throw new ReplicatorError(codes.closed, 'The database is not open')
  }

  #assertNoWriteFailed (): void {
    const { failure } = this.#writeState
    if (failure !== null) throw failure.error
  }

  /** Its items are bytes, and the keys those of the root. With a `probe`, the caller must keep the limit. */
  iterate (
    range: ByteRange, options: RawRangeOptions, values = true, probe: StatusProbe | null = null
  ): ChunkIterator {
    const { reverse = false, limit = -1, snapshot = null, within, isShort = within !== undefined } = options
    // Only a store that compacts keeps deleted keys.
    if (isShort && this.flushes && this.#state === 'open') {
      const keys = halfOpen(range)
      const candidates = this.#index.read(keys, snapshot, within)
      if (candidates !== null) {
        const getMany: RawStore['getMany'] = keys => this.getMany(keys, snapshot)
        const nextvMax = options.isInPieces === true ? INDEXED_NEXTV_MAX : Infinity
        return new IndexedIterator({ candidates, range: keys, reverse, limit, nextvMax, prefix: this.#prefix, getMany })
      }
    }
    const { format } = this.#native
    return this.open('_iterator', Object.assign(rootRange(this.#prefix, range), {
      keyEncoding: options.keyEncoding === 'utf8' ? 'utf8' : format,
      valueEncoding: options.valueEncoding === 'utf8' ? 'utf8' : format,
      reverse,
      limit: probe === null ? limit : -1,
      keys: true,
      values,
      highWaterMarkBytes
    }, snapshot && { snapshot }, probe && { signal: probe as unknown as AbortSignal }) as PrivateRangeOptions)
  }

  #watch<Result> (read: Promise<Result>): Promise<Result> {
    return this.readErrors?.watch(read) ?? read
  }

  #rootKey (key: Uint8Array): Uint8Array {
    return this.#prefix.length === 0 ? key : concat(this.#prefix, key)
  }
}

/** Whatever reads the whole storage ends with the same error, wherever it was when the database closed. */
async function nextOf (iterator: ChunkIterator, size: number): Promise<unknown[]> {
  try {
    return await iterator.nextv(size)
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'LEVEL_ITERATOR_NOT_OPEN') throw error
    throw new ReplicatorError(codes.closed, 'The database is closed', { cause: error })
  }
}
