import { setImmediate } from 'node:timers'
import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { privateApi } from '../../database/private-api.ts'
import { hasPlainStorage } from '../image-store.ts'
import { basePrototypeOf } from '../split-keys/native-store.ts'
import { heapLimit } from '../transactions/heap-budget.ts'
import type { Turns } from './pacer.ts'
import { CachePool } from './pool.ts'
import { NodeReadCache } from './read-cache.ts'

/** The shares of the heap's limit that caches take by default, and that one may be given. */
const DEFAULT_SHARE = 1 / 16
const SHARE_MAX = 1 / 2
/** With twice as many items, the garbage collector's pauses have outlasted a lease. */
const DEFAULT_ITEMS_MAX = 2 ** 19
/** The limit that is assumed where the runtime reports none. */
const ASSUMED_HEAP_BYTES = 2 ** 30

/** Bound at load time: a read of the store needs no timer, so a hit must not depend on a test's fake ones. */
export const realTurns: Turns = {
  now: performance.now.bind(performance),
  nextTurn: setImmediate.bind(null)
}

/** The pool of all caches of this thread that have no size of their own. */
let sharedPool: CachePool | undefined

/** Creates the cache of a database; undefined if it must have none. `bytesMax` is the option `cacheBytes`. */
export function createReadCache (db: AnyLevel, bytesMax: number | null): NodeReadCache | undefined {
  if (bytesMax !== null) assertFits(bytesMax)
  if (bytesMax === 0 || !isPlainClassicLevel(db)) return undefined
  const pool = bytesMax === null
    ? sharedPool ??= new CachePool(defaultBytes(), DEFAULT_ITEMS_MAX)
    : new CachePool(bytesMax)
  return new NodeReadCache(privateApi(db), pool, realTurns)
}

/** The maximum of the option `cacheBytes` in this thread. */
export function cacheBytesMax (): number {
  return Math.floor(SHARE_MAX * heapLimit())
}

function defaultBytes (): number {
  const limit = heapLimit()
  return Math.floor(DEFAULT_SHARE * (limit === Infinity ? ASSUMED_HEAP_BYTES : limit))
}

function assertFits (bytes: number): void {
  const most = cacheBytesMax()
  if (bytes <= most) return
  throw new TypeError(
    `The option 'cacheBytes' must be at most ${most}, half of the heap's limit: lower it, or raise --max-old-space-size`
  )
}

/** A subclass or a patch may write by itself, or change what a read returns. */
function isPlainClassicLevel (db: AnyLevel): boolean {
  if (!(db instanceof AbstractLevel)) return false
  const isBaseClass = Object.getPrototypeOf(db) === basePrototypeOf(db)
  return isBaseClass && db.constructor.name === 'ClassicLevel' && hasPlainStorage(db)
}
