import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { withSignal } from '../../base/wait.ts'
import type { Directory } from '../../store/files.ts'
import { lockWithIndexedDb } from './indexeddb-lock.ts'

/** After a reload, the browser may take a moment to release the locks of the page before. */
const WAIT_MS = 2000

/**
 * Null unless this is a database in IndexedDB. All tabs of a site share such a database, and two nodes on it would
 * overwrite each other's log. In a cluster the peers notice that; here nobody would.
 */
export function tabLockOf (db: AnyLevel, env: Environment): Directory | null {
  const { db: parent, prefix } = db as { db?: unknown, prefix?: unknown }
  const isSublevel = typeof prefix === 'string'
  const { type, namePrefix, location } = (isSublevel ? parent : db) as Record<string, unknown>
  if (type !== 'browser-level') return null
  return new TabLock(`${String(namePrefix)}${String(location)}${isSublevel ? prefix : ''}`, env)
}

class TabLock implements Directory {
  readonly #name: string
  readonly #env: Environment
  /** Resolves with the function that releases the lock. */
  #held: Promise<() => void> | null = null

  constructor (name: string, env: Environment) {
    this.#name = name
    this.#env = env
  }

  async take (): Promise<void> {
    await (this.#held ??= this.#request().catch((error: unknown) => {
      this.#held = null
      throw error
    }))
  }

  /** The log is in the store. */
  async files (): Promise<null> {
    await this.take()
    return null
  }

  settle (): null { return null }

  async release (): Promise<void> {
    const held = this.#held
    this.#held = null
    // The caller of take() has been told of a failure.
    await held?.then(release => { release() }, () => {})
  }

  #request (): Promise<() => void> {
    const name = `quorum-level ${this.#name}`
    // Only secure contexts have Web Locks, and all tabs of a site are of the same kind.
    const locks = globalThis.navigator?.locks
    return withSignal([], signal => locks === undefined
      ? lockWithIndexedDb(name, signal)
      : new Promise((resolve, reject) => {
        const hold = (): Promise<void> => new Promise(_resolve => { resolve(_resolve) })
        locks.request(name, { signal }, hold).catch(reject)
      }), { env: this.#env, ms: WAIT_MS, error: () => takenError(this.#name) })
  }
}

function takenError (name: string): ReplicatorError {
  return new ReplicatorError(
    codes.alreadyWrapped,
    `Another tab or worker has a replicator on the database ${JSON.stringify(name)}: ` +
      'close that one first, or give each tab a database of its own'
  )
}
