import type { Persist } from '../core/model/effects.ts'
import { groupBytes } from '../core/model/entry.ts'
import type { Group, EntryId } from '../core/model/entry.ts'
import type { Operation } from '../wire/operations.ts'
import type { Applier } from './apply.ts'
import type { ByteRange } from './keys.ts'
import {
  acceptedKey,
  appliedKey,
  copyKey,
  encodeApplied,
  encodeCopy,
  encodeKeyRow,
  encodeLineage,
  encodeRow,
  encodeUnconfirmed,
  encodeView,
  encodePromise,
  keyedEnd,
  keyedKey,
  keyedStart,
  lineageKey,
  numberOf,
  originKey,
  originsEnd,
  originsStart,
  unconfirmedKey,
  viewKey,
  promiseKey
} from './layout.ts'
import type { LogMedium } from './log-medium.ts'
import type { Store } from './store.ts'
import type { StoreGuard } from './store-guard.ts'

type Reset = NonNullable<Persist['reset']>

interface PersistRequest {
  readonly id: number
  readonly persist: Persist
}

/**
 * Carries out the core's persist requests in order. Those that arrive during a write form the next one (group commit),
 * and share its sync. Truncated records are deleted in small batches between writes, so that no write waits long.
 */
export class LogWriter {
  readonly #store: Store
  readonly #log: LogMedium
  readonly #applier: Applier
  readonly #sync: boolean
  readonly #onPersisted: (id: number, applied: number) => void
  readonly #onError: (error: unknown) => void
  readonly #guard: StoreGuard | undefined
  #requests: PersistRequest[] = []
  #jobs: Array<() => Promise<void>> = []
  #writing = false
  #stopped = false
  #failed = false
  #idle: Array<() => void> = []
  /**
   * The bytes of groups written since the last sync, and their limit. Without an occasional sync, the log could never
   * be truncated.
   */
  #unsynced = 0
  readonly #unsyncedMax: number

  /**
   * `sync`: whether groups are synced. Promises, views, cuts and resets always are. `onPersisted` also gets the
   * position up to which the log is applied durably.
   */
  constructor (
    store: Store,
    log: LogMedium,
    applier: Applier,
    sync: boolean,
    unsyncedMax: number,
    onPersisted: (id: number, applied: number) => void,
    onError: (error: unknown) => void,
    guard?: StoreGuard
  ) {
    this.#guard = guard
    this.#store = store
    this.#log = log
    this.#sync = sync
    this.#unsyncedMax = unsyncedMax
    this.#applier = applier
    this.#onPersisted = onPersisted
    this.#onError = onError
  }

  add (id: number, persist: Persist): void {
    if (this.#failed) return
    this.#requests.push({ id, persist })
    if (!this.#writing) void this.#run()
  }

  /** Runs `job` between two writes, after the next batch of requests. A stop or failure drops it. */
  between (job: () => Promise<void>): void {
    if (this.#failed || this.#stopped) return
    this.#jobs.push(job)
    if (!this.#writing) void this.#run()
  }

  /** Drops the queued requests, and waits for the write in flight. */
  async stop (): Promise<void> {
    this.#stopped = true
    this.#jobs = []
    this.#requests = []
    if (this.#writing) {
      await new Promise<void>(resolve => {
        this.#idle.push(resolve)
      })
    }
  }

  async #run (): Promise<void> {
    this.#writing = true
    try {
      while (this.#requests.length + this.#jobs.length > 0 || (this.#log.needsCleanup && !this.#stopped)) {
        if (this.#requests.length > 0) await this.#write(this.#take())
        if (this.#jobs.length > 0) await this.#jobs.shift()?.()
        if (this.#log.needsCleanup && !this.#stopped) await this.#log.cleanUp()
      }
    } catch (error) {
      // The disk's state is unknown, so no later request may be written.
      this.#requests = []
      this.#failed = true
      this.#onError(error)
    } finally {
      this.#writing = false
      for (const resolve of this.#idle.splice(0)) resolve()
    }
  }

  /**
   * Takes the requests that can share one write. A cut or reset reads the disk, so it must begin a write. A non-atomic
   * medium writes groups before metadata records, so a group after a record begins one too.
   */
  #take (): PersistRequest[] {
    let records = false
    const isNext = ({ persist }: PersistRequest, i: number): boolean => {
      const { reset, cut, vow, accepted, view, copied, groups } = persist
      const isFirst = i > 0 && (cut !== null || reset !== null || (records && groups.length > 0 && !this.#log.atomic))
      records ||= reset !== null || vow !== null || accepted !== null || view !== null || copied
      return isFirst
    }
    const end = this.#requests.findIndex(isNext)
    return this.#requests.splice(0, end === -1 ? this.#requests.length : end)
  }

  async #write (requests: readonly PersistRequest[]): Promise<void> {
    const operations: Operation[] = []
    const appended: Group[] = []
    let sync = false
    let truncated: EntryId | null = null

    for (const { persist } of requests) {
      const { reset, vow, accepted, view, truncate, groups, copied, unconfirmed } = persist
      if (reset !== null) {
        // Flush first: a power cut could undo an unsynced deletion, which the snapshot transfer would not repeat.
        if (this.#sync && this.#store.flushes) await this.#store.flush()
        await this.#reset(reset, operations)
      }
      if (vow !== null) operations.push({ type: 'put', key: promiseKey, value: encodePromise(vow) })
      if (accepted !== null) operations.push({ type: 'put', key: acceptedKey, value: encodeView(accepted) })
      if (view !== null) operations.push({ type: 'put', key: viewKey, value: encodeView(view) })
      if (copied) {
        // The snapshot is not in the replicator's log, and LevelDB silently skips damaged parts of its own log.
        if (this.#guard !== undefined && this.#store.flushes) await this.#store.flush()
        operations.push({ type: 'del', key: copyKey })
      }
      if (unconfirmed === null) operations.push({ type: 'del', key: unconfirmedKey })
      else if (unconfirmed !== undefined) {
        operations.push({ type: 'put', key: unconfirmedKey, value: encodeUnconfirmed(unconfirmed) })
      }
      if (truncate !== null) truncated = truncate
      appended.push(...groups)
      for (const group of groups) this.#unsynced += groupBytes(group)

      // A truncation is synced for the sake of its new base. Losing its deletions would do no harm.
      sync ||=
        this.#unsynced > this.#unsyncedMax ||
        operations.length > 0 ||
        persist.cut !== null ||
        (this.#sync && (groups.length > 0 || truncate !== null))
    }

    const { reset = null, cut = null } = requests[0]?.persist ?? {}
    const { position } = this.#applier
    await this.#log.write({ begin: reset?.base ?? null, cut, groups: appended, operations, truncate: truncated, sync })
    if (sync) {
      this.#applier.onSynced(position)
      this.#unsynced = 0
    }
    if (operations.length > 0) for (const { persist } of requests) this.#guard?.onDurable(persist)
    if (reset !== null) this.#applier.reset(reset.base, reset.seeded, reset.lineage.stamp)
    if (requests.some(({ persist }) => persist.copied)) this.#applier.copying = false
    this.#onPersisted((requests[requests.length - 1] as PersistRequest).id, this.#applier.durable)
  }

  /** Adds the operations that store a snapshot's replication state, except for the part that the log keeps. */
  async #reset ({ base, seeded, rows, keys, lineage }: Reset, operations: Operation[]): Promise<void> {
    await this.#deleteAllBut(rows, { gt: originsStart, lt: originsEnd }, operations)
    await this.#deleteAllBut(keys, { gt: keyedStart, lt: keyedEnd }, operations)
    operations.push({
      type: 'put',
      key: appliedKey,
      value: encodeApplied({
        ...base,
        seeded,
        durable: base.position,
        ...lineage.lines.length === 0 ? {} : { stamp: lineage.stamp }
      })
    })
    operations.push(
      lineage.lines.length > 0
        ? { type: 'put', key: lineageKey, value: encodeLineage(lineage) }
        : { type: 'del', key: lineageKey }
    )
    for (const [id, row] of rows) operations.push({ type: 'put', key: originKey(id), value: encodeRow(row) })
    for (const [position, row] of keys) {
      operations.push({ type: 'put', key: keyedKey(position), value: encodeKeyRow(row) })
    }
    operations.push({ type: 'put', key: copyKey, value: encodeCopy({ after: new Uint8Array(0), high: base.position }) })
  }

  async #deleteAllBut (
    rows: ReadonlyArray<readonly [number, unknown]>,
    range: ByteRange,
    operations: Operation[]
  ): Promise<void> {
    const kept = new Set(rows.map(([number]) => number))
    for await (const keys of this.#store.keys(range)) {
      for (const key of keys) if (!kept.has(numberOf(key))) operations.push({ type: 'del', key })
    }
  }
}
