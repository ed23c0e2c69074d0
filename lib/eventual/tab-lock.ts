import type { AnyLevel } from '../base/any-level.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Directory } from '../store/files.ts'

/** After a reload, the browser may take a moment to release the locks of the page before. */
const WAIT_MS = 2000

/**
 * Null unless this is a database in IndexedDB, and there are Web Locks. All tabs of a site share such a database, and
 * two nodes on it would overwrite each other's log. In a cluster the peers notice that; here nobody would.
 */
export function tabLockOf (db: AnyLevel, env: Environment): Directory | null {
  const { db: parent, prefix } = db as { db?: unknown, prefix?: unknown }
  const isSublevel = typeof prefix === 'string'
  const { type, namePrefix, location } = (isSublevel ? parent : db) as Record<string, unknown>
  const locks = globalThis.navigator?.locks
  if (type !== 'browser-level' || locks === undefined) return null
  return new TabLock(locks, `${String(namePrefix)}${String(location)}${isSublevel ? prefix : ''}`, env)
}

class TabLock implements Directory {
  readonly #locks: LockManager
  readonly #name: string
  readonly #env: Environment
  /** Resolves with the function that releases the lock. */
  #held: Promise<() => void> | null = null

  constructor (locks: LockManager, name: string, env: Environment) {
    this.#locks = locks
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
    const late = new AbortController()
    const timer = this.#env.setTimer(() => { late.abort(takenError(this.#name)) }, WAIT_MS)
    return new Promise<() => void>((resolve, reject) => {
      const hold = (): Promise<void> => new Promise(_resolve => { resolve(_resolve) })
      this.#locks.request(`quorum-level ${this.#name}`, { signal: late.signal }, hold).catch(reject)
    }).finally(() => { timer.cancel() })
  }
}

function takenError (name: string): ReplicatorError {
  return new ReplicatorError(
    codes.alreadyWrapped,
    `Another tab or worker has a replicator on the database ${JSON.stringify(name)}: ` +
      'close that one first, or give each tab a database of its own'
  )
}
