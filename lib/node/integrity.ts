import { codes } from '../base/errors.ts'
import type { ReplicatorError } from '../base/errors.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { Store } from '../store/store.ts'
import { corruptionIn, storeError } from '../store/store-error.ts'
import type { StoreGuard, TableCheck, TableCheckOptions } from '../store/store-guard.ts'

interface IntegrityHost {
  readonly stopped: boolean
  readonly stopError: ReplicatorError
  fail (error: ReplicatorError): void
}

/** Checks a node's data, for a scrub and before they leave the node. */
export class Integrity {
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
   * Checks the checksums of the store's tables. Null if the store has none that are known. Damage fails the node, and
   * rejects with LEVEL_CORRUPTION. A check that could not be done rejects with LEVEL_STORE_FAILED.
   */
  async checkTables (
    { range, pace, signal }: TableCheckOptions & { signal?: AbortSignal | undefined } = {}
  ): Promise<TableCheck | null> {
    const host = this.#host
    const assertWanted = (): void => {
      signal?.throwIfAborted()
      if (host.stopped) throw host.stopError
    }
    assertWanted()
    try {
      return await this.#guard?.checkTables(this.#store, {
        range,
        async pace (bytes) {
          await pace?.(bytes)
          assertWanted()
        }
      }) ?? null
    } catch (cause) {
      const { code, syscall } = (cause ?? {}) as { code?: unknown, syscall?: unknown }
      if (code !== codes.corruption && syscall === undefined) throw cause
      // LevelDB maps its tables into memory, so a table that the disk cannot read would kill the process.
      const isFatal = code === codes.corruption || code === 'EIO'
      const error = storeError('The tables of the store could not be checked', cause, isFatal)
      if (isFatal && !host.stopped) host.fail(error)
      throw error
    }
  }

  /** A read of the store has failed, for whichever caller. */
  onReadError (error: unknown): void {
    if (corruptionIn(error) !== null && !this.#host.stopped) this.#host.fail(storeError('A read has failed', error))
  }

  /** The gate for data that leave the cluster: resolves when a range (null: all data) has passed every check. */
  async verify (range: KeyRange | null, signal: AbortSignal): Promise<void> {
    await this.checkTables({ range, signal })
    await this.compare?.(range, signal)
  }
}
