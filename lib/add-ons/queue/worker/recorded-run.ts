/**
 * A recorded run is one execution of a function, whose writes a later transaction commits. That transaction repeats the
 * reads, and adopts the writes only if nothing changed. It can therefore retry without calling the function again. See
 * `spec/queues.md`, "Results".
 */
import { joined, splitLike } from '../../../base/batcher.ts'
import { compareBytes } from '../../../base/bytes.ts'
import { assert, codes, ReplicatorError } from '../../../base/errors.ts'
import { mergeWatcher } from '../../../base/merge-watcher.ts'
import { joinRanges } from '../../../core/model/read-set.ts'
import { mapKeyOf, Overlay } from '../../../database/overlay.ts'
import { ReadTracker } from '../../../database/read-tracker.ts'
import { transactedKeysOf } from '../../../database/transacted-keys.ts'
import type { TransactionView } from '../../../database/transaction-view.ts'
import type { CallResult } from '../../../replicator/transactions/run.ts'
import { Transaction } from '../../../replicator/transactions/transaction.ts'
import type { Storage } from '../storage.ts'

/**
 * The outcome of committing a recorded run:
 *
 * - `committed`: the writes were adopted.
 * - `lost`: the job's claim is gone.
 * - `conflict`: the reads are stale or cannot be checked, so the function must run again.
 * - `apart`: the run may still be valid, but needs its own transaction.
 */
export type Verdict = 'committed' | 'lost' | 'conflict' | 'apart'

/** The values, the deadlines of TTLs, and the entries of ranges that a run has read, in a fixed order. */
type Observation = ReadonlyArray<Uint8Array | number | null | undefined>

/** The most keys, or range entries, that a run may read and still be recorded. Ranges also have a byte limit. */
const RECORDED_ITEMS_MAX = 10_000
const RECORDED_RANGE_BYTES_MAX = 8 * 2 ** 20
/** A client takes a round trip to repeat each range, so thousands would outlast the transaction. */
const RECORDED_RANGES_MAX = 64
/** The most keys that a run may read and still be batched. */
const SMALL_KEYS_MAX = 64
const SMALL_BYTES_MAX = 16 * 1024

/** A `ReadTracker` that keeps the keys themselves, not only their hashes, so that the reads can be repeated. */
class KeyRecorder extends ReadTracker {
  readonly keys = new Map<string, Uint8Array>()
  readonly ttlKeys = new Map<string, Uint8Array>()

  override onKey (key: Uint8Array): void {
    super.onKey(key)
    // The caller may change its buffer.
    if (this.keys.size <= RECORDED_ITEMS_MAX) this.keys.set(mapKeyOf(key), new Uint8Array(key))
  }

  override onTtl (key: Uint8Array): void {
    if (this.keys.size <= RECORDED_ITEMS_MAX) this.ttlKeys.set(mapKeyOf(key), new Uint8Array(key))
  }
}

/** Whether a result function may be small enough to batch: it read few keys and no range, and wrote little. */
export function isSmall ({ reads, bytes }: TransactionView): boolean {
  return reads.size === reads.hashes.size && reads.size <= SMALL_KEYS_MAX && bytes <= SMALL_BYTES_MAX
}

export class RecordedRun {
  /** The database key of the running job whose results these are. */
  readonly key: string
  /** Null until the function has returned or thrown. */
  result: CallResult | null = null
  readonly #reads = new KeyRecorder()
  readonly #tx: Transaction
  readonly #view: TransactionView
  #observed: Observation | null = null
  #observedBytes = 0
  #isSettled = false
  #controller: AbortController | null = null

  /** The result function will read from the transaction `reading`, while its writes are buffered here. */
  constructor (key: string, reading: Transaction) {
    this.key = key
    this.#tx = Transaction.nestedIn(reading, this.#reads, this)
    this.#view = Transaction.viewOf(this.#tx)
  }

  /** The result function's `tx.signal`, created lazily because few functions use it. */
  get signal (): AbortSignal { return (this.#controller ??= new AbortController()).signal }

  /** Whether the values that the function read were captured, so that a later transaction can validate them. */
  get isRecorded (): boolean { return this.#observed !== null }

  /**
   * Whether the result function called a write that depends on reads, such as an increment, even if it changed nothing.
   * A plain `put()` does not count.
   */
  get isWrite (): boolean { return this.#view.isWrite || this.#view.isEnsuring }

  /** The size of the run's reads and writes. */
  get bytes (): number { return this.#view.bytes + this.#observedBytes }

  get isSmall (): boolean { return isSmall(this.#view) && this.bytes <= SMALL_BYTES_MAX }

  /** Runs the result function `fn`, and tries to record the values that it read from `reading`. */
  async execute (storage: Storage, reading: Transaction, fn: (tx: Transaction) => Promise<unknown>): Promise<void> {
    try {
      const value = await fn(this.#tx)
      const finishing = this.#tx.finish()
      if (finishing !== null) await finishing
      this.result = { value }
    } catch (error) {
      this.result = { error }
    }
    this.#view.end()
    const closing = this.#tx.close()
    if (closing !== null) await closing
    if (this.#reads.size === 0) this.#observed = []
    else if ('value' in this.result && this.#reads.keys.size <= RECORDED_ITEMS_MAX) {
      // If these reads fail, the run stays unrecorded. The function then reruns in its own transaction, which reports
      // the error if it persists.
      const [observed] = await Promise.allSettled([observe(storage, reading, [this.#reads])])
      if (observed.status === 'fulfilled') this.#observed = observed.value[0] ?? null
      else mergeWatcher()?.onDropped(observed.reason, [storage])
      for (const item of this.#observed ?? []) if (isBytes(item)) this.#observedBytes += item.length
    }
  }

  /** Discards the run, and aborts its signal. */
  interrupt (error: unknown): void {
    this.#view.end()
    this.discard(error)
    ;(this.#controller ??= new AbortController()).abort(error)
  }

  /** Drops the run's writes without emitting events. Does nothing once discarded or committed. */
  discard (error?: unknown): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#view.settle({
      error: error ?? new ReplicatorError(codes.conflict, 'The transaction runs again', { outcome: 'aborted' })
    })
  }

  /** Marks the run as committed. Resolves once the database has emitted the events for its writes. */
  onCommitted (): Promise<void> {
    this.#isSettled = true
    this.#view.settle({ value: undefined })
    return this.#tx.settled()
  }

  /**
   * Copies the writes of `runs` into `tx`, in order. Skips a run whose claim is gone, whose reads are stale, or that
   * writes the same key as an adopted run. The verdicts hold only if `tx` commits.
   */
  static async adopt (
    storage: Storage, tx: Transaction, runs: readonly RecordedRun[], isBatch: boolean
  ): Promise<Verdict[]> {
    const view = Transaction.viewOf(tx)
    assert(view.writes.size === 0, 'runs are checked before their transaction writes')
    const [areHeld, observations] = await Promise.all([
      storage.has(tx, runs.map(({ key }) => key)), observe(storage, tx, runs.map(run => run.#reads))
    ])
    const writes = new Overlay()
    const isWritten = (key: Uint8Array): boolean => writes.get(key) !== undefined
    const verdicts = runs.map((run, i): Verdict => {
      const observed = run.#observed
      assert(observed !== null && !run.#isSettled, 'only a recorded run commits, and at most once')
      assert(run.result !== null && 'value' in run.result, 'only a function that has returned commits')
      assert(isBatch ? run.isSmall : runs.length === 1, 'a run that is large or has read a range commits alone')
      if (areHeld[i] !== true) return 'lost'
      const now = observations[i] ?? null
      if (now === null || !areSame(observed, now) || [...run.#reads.keys.values()].some(isWritten)) return 'conflict'
      // Two writes to one key need separate commits, so that feeds show both.
      if ([...run.#view.writes.operations].some(({ key }) => isWritten(key))) return 'apart'
      writes.take(run.#view.writes)
      return 'committed'
    })
    view.write(writes.operations, 0, false)
    // Emit these writes' events before those of later writes. Ignore a rejection: the transaction's caller gets it.
    view.settled.then(() => {
      runs.forEach((run, i) => { if (verdicts[i] === 'committed') void run.onCommitted() })
    }, () => {})
    return verdicts
  }
}

/**
 * Reads from `tx` the keys and ranges that each result function has read. Returns the values for each function, or null
 * if its ranges hold too much.
 */
async function observe (
  storage: Storage, tx: Transaction, reads: readonly KeyRecorder[]
): Promise<Array<Observation | null>> {
  if (reads.every(({ size }) => size === 0)) return reads.map(() => [])
  const [stored, view] = [transactedKeysOf(storage.handle.db), Transaction.viewOf(tx)]
  const keys = reads.map(({ keys }) => [...keys.values()])
  const ttlKeys = reads.map(({ ttlKeys }) => [...ttlKeys.values()])
  const [values, ttls, ...entries] = await Promise.all([
    stored.liveValues(view, joined(keys)),
    stored.ttls(view, joined(ttlKeys)),
    ...reads.map(read => read.size === read.hashes.size ? [] : observeRanges(storage, tx, read))
  ])
  // A TTL from a pending commit has no deadline yet. NaN makes it compare unequal.
  const deadlines = splitLike(ttlKeys, ttls.map(ttl => ttl === null ? null : ttl.deadline ?? NaN))
  return splitLike(keys, values).map((values, i) =>
    entries[i] == null ? null : [...values, ...deadlines[i] ?? [], ...entries[i]])
}

async function observeRanges (storage: Storage, tx: Transaction, reads: KeyRecorder): Promise<Observation | null> {
  const ranges = joinRanges(reads.ranges)
  if (ranges.length > RECORDED_RANGES_MAX) return null
  const items: Uint8Array[] = []
  let bytes = 0
  for (const [gte, lt] of ranges) {
    const options = { db: storage.handle.db, gte, lt, keyEncoding: 'view', valueEncoding: 'view' }
    for await (const [key, value] of tx.iterator<Uint8Array, Uint8Array>(options)) {
      bytes += key.length + value.length
      if (items.push(key, value) > 2 * RECORDED_ITEMS_MAX || bytes > RECORDED_RANGE_BYTES_MAX) return null
    }
  }
  return items
}

function areSame (a: Observation, b: Observation): boolean {
  return a.length === b.length && a.every((item, i) => {
    const other = b[i]
    return isBytes(item) && isBytes(other) ? compareBytes(item, other) === 0 : item === other
  })
}

function isBytes (item: Observation[number]): item is Uint8Array {
  return typeof item === 'object' && item !== null
}
