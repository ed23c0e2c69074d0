import { codes, ReplicatorError } from '../../base/errors.ts'
import { requestIndexedDbLock } from '../../base/page/indexeddb-lock.ts'
import type { PageLock } from '../../base/page/lock.ts'
import { acquirePageLock, writeUnder } from '../../base/page/lock.ts'
import { requestNodeLock } from '../../base/page/node-lock.ts'
import type { BrowserStore, KeyGuard } from '../../base/page/shared-store.ts'
import { guardKeys } from '../../base/page/shared-store.ts'
import { PAGE_WAIT_MS } from '../../base/page/suspension.ts'
import { toBytes } from '../../base/text.ts'
import { onAbort } from '../../base/wait.ts'
import type { Directory, WriteFence } from '../../store/files.ts'
import { fenceKey } from '../../store/layout.ts'

/** How long to wait for the database's lock. After a reload, the browser may be slow to release the previous page's. */
const WAIT_MS = 2000

/**
 * Keeps other nodes out of a database in IndexedDB. All tabs of a site share such a database, and two nodes on it would
 * overwrite each other's log.
 */
export class PageDirectory implements Directory {
  readonly #keys: KeyGuard
  readonly #name: string
  readonly #key: Uint8Array<ArrayBuffer>
  readonly #onLost: () => void
  /** The lock that this page last acquired on the database. It may have been lost or released since. */
  #lock: PageLock | undefined
  #acquiring: Promise<PageLock> | undefined

  /**
   * `prefix` is the key prefix of the replicated sublevel. `onLost` is called if the lock is lost after a node began
   * using the store.
   */
  constructor (store: BrowserStore, prefix: string, onLost: () => void) {
    this.#keys = guardKeys(store, [prefix])
    this.#name = store.namePrefix + store.location + prefix
    this.#key = Uint8Array.of(...toBytes(prefix), ...fenceKey)
    this.#onLost = onLost
  }

  get isLost (): boolean { return this.#lock?.isLost === true }

  fence (): WriteFence {
    const held = this.#lock?.held
    return { write: write => writeUnder(held, write), isHeld: () => held?.aborted === false }
  }

  async take (): Promise<void> {
    await this.#acquire(undefined, WAIT_MS).catch((error: { code?: unknown }) => {
      throw error.code === codes.timeout ? takenError(this.#name) : error
    })
  }

  /** Reacquires the lost lock, waiting for as long as another page holds it or keeps the store busy. */
  async regain (signal: AbortSignal): Promise<void> {
    do await (await this.#acquire(signal)).claim(this.#keys, this.#key)
    while (this.isLost)
  }

  /** Claims the store with a fencing token. Returns null, since a page has no log files. */
  async files (): Promise<null> {
    do {
      await this.take()
      await this.#lock?.claim(this.#keys, this.#key, PAGE_WAIT_MS).catch((error: Error & { code?: unknown }) => {
        throw error.code === codes.timeout ? new ReplicatorError(codes.timeout, error.message) : error
      })
    } while (this.isLost)
    const lock = this.#lock as PageLock
    onAbort(lock.held, () => { if (lock.isLost) this.#onLost() })
    return null
  }

  settle (): null { return null }

  async release (): Promise<void> {
    // The caller of `take()` gets any error.
    await Promise.allSettled([this.#acquiring])
    this.#lock?.release()
  }

  async #acquire (signal: AbortSignal | undefined, waitMs?: number): Promise<PageLock> {
    if (this.#lock?.held.aborted === false) return this.#lock
    // Only secure contexts have Web Locks. All tabs of a site make the same choice.
    const request = globalThis.navigator?.locks == null ? requestIndexedDbLock : requestNodeLock
    this.#acquiring ??= acquirePageLock(request, `quorum-level ${this.#name}`, signal, waitMs)
      .then(lock => (this.#lock = lock))
      .finally(() => { this.#acquiring = undefined })
    return await this.#acquiring
  }
}

function takenError (name: string): ReplicatorError {
  return new ReplicatorError(
    codes.alreadyWrapped,
    `Another tab or worker has a replicator on the database ${JSON.stringify(name)}: ` +
      'close that one first, or give each tab a database of its own'
  )
}
