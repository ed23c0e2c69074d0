import type { AnyLevel } from '../base/any-level.ts'
import type { Environment } from '../base/env.ts'
import { isLevelDb, privateApi } from './private-api.ts'

const KEYS_PER_TURN = 8
/** A read that takes longer has probably waited for the disk. */
const SLOW_MS = 1
/** After a slow read, none is synchronous for this multiple of its time, up to the maximum. */
const [PAUSE_FACTOR, PAUSE_MS_MAX] = [100, 60_000]

/**
 * Lets a few small reads block the event loop. From memory, they cost a fraction of a trip to the thread pool. A lone
 * transaction then submits in the turn in which the last one has ended, and its PREPARE replaces a COMMIT.
 */
export class SyncReader {
  readonly #env: Pick<Environment, 'now' | 'nextTurn'>
  #keysInTurn = 0
  #pausedUntil = -Infinity

  constructor (env: Pick<Environment, 'now' | 'nextTurn'>) {
    this.#env = env
  }

  /** The result of `read`, which reads `count` keys. Null if the caller has to read them asynchronously. */
  attempt<Result>(count: number, read: () => Result): Result | null {
    if (count === 0 || this.#keysInTurn + count > KEYS_PER_TURN) return null
    const started = this.#env.now()
    if (started < this.#pausedUntil) return null
    if (this.#keysInTurn === 0) this.#env.nextTurn(() => { this.#keysInTurn = 0 })
    this.#keysInTurn += count
    try {
      return read()
    } catch {
      // The asynchronous read reports the error, or waits until the store can answer.
      return null
    } finally {
      const ms = this.#env.now() - started
      if (ms > SLOW_MS) this.#pausedUntil = started + ms + Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * ms)
    }
  }
}

/** Null unless `db` is LevelDB with its own reads: a subclass may change `_get()`, and leave `_getSync()` as it is. */
export function syncReaderOf (db: AnyLevel, env: Environment): SyncReader | null {
  const hasGetSync = (db.supports as { getSync?: boolean } | undefined)?.getSync === true
  if (!hasGetSync || !isLevelDb(db) || privateApi(db).parent != null) return null
  const names = ['_get', '_getMany', '_getSync']
  let owner: object | null = db
  const owns = (name: string): boolean => owner !== null && Object.hasOwn(owner, name)
  while (owner !== null && !names.some(owns)) owner = Object.getPrototypeOf(owner)
  return names.every(owns) ? new SyncReader(env) : null
}
