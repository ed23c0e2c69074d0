import type { ReplicatorError } from '../base/errors.ts'
import { codes } from '../base/errors.ts'
import { lastPosition } from '../core/model/entry.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { Store } from '../store/store.ts'
import { corruptionIn, damageError, storeError } from '../store/store-error.ts'
import type { Throttle, StoreGuard, TableCheck } from '../store/store-guard.ts'
import { WireError } from '../wire/bytes.ts'
import type { NodeInfo } from './node-info.ts'

const LOG_READ_BYTES = 128 * 1024

interface IntegrityHost {
  readonly info: NodeInfo
  readonly stopped: boolean
  readonly stopError: ReplicatorError
  fail (error: ReplicatorError): void
}

interface CheckOptions {
  readonly signal?: AbortSignal | undefined
  readonly pace?: Throttle | undefined
}

/**
 * Checks a node's files, for a scrub and before data leave the node. Damage fails the node, and the check rejects with
 * that error. A check that could not be done rejects with LEVEL_STORE_FAILED.
 */
export class IntegrityChecker {
  /** Compares a range (null: all data) with other members, and rejects unless this node's data can be trusted. */
  compare: ((range: KeyRange | null, signal: AbortSignal) => Promise<void>) | null = null
  readonly #host: IntegrityHost
  readonly #store: Store
  readonly #guard: StoreGuard | undefined

  constructor (host: IntegrityHost, store: Store, guard: StoreGuard | undefined) {
    this.#host = host
    this.#store = store
    this.#guard = guard
  }

  /**
   * Checks all table files, point reads from them, and the log files. Returns null if the store's files cannot be
   * checked.
   */
  checkTables (options: CheckOptions = {}): Promise<TableCheck | null> {
    return this.#check(options, async (guard, pace) => {
      const result = await guard.checkTables(this.#store, null, pace)
      await this.#store.checkReads?.(pace)
      await this.#checkLog(pace)
      return result
    })
  }

  /** Checks the table files that overlap these ranges (null: all), unthrottled. */
  async checkRanges (ranges: readonly KeyRange[] | null, signal: AbortSignal): Promise<void> {
    await this.#check({ signal }, (guard, pace) => guard.checkTables(this.#store, ranges, pace))
  }

  /** Checks a range's files and compares it with peers, before it leaves the cluster. Null means all data. */
  async verify (range: KeyRange | null, signal: AbortSignal): Promise<void> {
    await this.checkRanges(range === null ? null : [range], signal)
    await this.compare?.(range, signal)
  }

  /** Fails the node if a read error indicates corruption. */
  onReadError (error: unknown): void {
    if (corruptionIn(error) !== null && !this.#host.stopped) this.#host.fail(storeError('A read has failed', error))
  }

  /** Checks the log files. Waiting for the next restart to find damage would risk losing another replica meanwhile. */
  async #checkLog (pace: Throttle): Promise<void> {
    const { disk, core } = this.#host.info
    if (disk?.logLocation !== 'files' || core === null) return
    for (let from = 1, { end } = core; from <= end;) {
      const groups = await disk.readLog(from, LOG_READ_BYTES).catch((error: Error & { code?: unknown }) => {
        throw error instanceof WireError || error.code === 'ENOENT' ? damageError(error) : error
      })
      const last = groups.at(-1)
      if (last === undefined) return
      from = lastPosition(last) + 1
      await pace(groups.reduce((bytes, { record }) => bytes + (record?.length ?? 0), 0))
    }
  }

  async #check (
    { signal, pace }: CheckOptions, check: (guard: StoreGuard, pace: Throttle) => Promise<TableCheck | null>
  ): Promise<TableCheck | null> {
    const host = this.#host
    const assertWanted = (): void => {
      signal?.throwIfAborted()
      if (host.stopped) throw host.stopError
    }
    assertWanted()
    if (this.#guard === undefined) return null
    try {
      return await check(this.#guard, async bytes => {
        await pace?.(bytes)
        assertWanted()
      })
    } catch (cause) {
      const { code, syscall } = (cause ?? {}) as { code?: unknown, syscall?: unknown }
      const isDamage = code === codes.corruption || code === codes.logCorrupt
      if (!isDamage && syscall === undefined) throw cause
      // LevelDB maps its tables into memory, so one that the disk cannot read would kill the process.
      const stops = isDamage || code === 'EIO'
      const error = isDamage ? cause as ReplicatorError : storeError('The files could not be checked', cause, stops)
      if (stops && !host.stopped) host.fail(error)
      throw error
    }
  }
}
