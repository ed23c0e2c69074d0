import type { AnyLevel } from '../../base/any-level.ts'
import { privateApi } from '../../database/private-api.ts'
import { CachePool } from '../../replicator/read-cache/pool.ts'
import { NodeReadCache } from '../../replicator/read-cache/read-cache.ts'
import type { SimProcess } from './process.ts'

/** Virtual time stands still within a turn, so the cache's pacer counts each hit as this long. */
const HIT_MS = 1 / 32

/** A simulated node has a read cache only with the option `cacheBytes`, since no run may depend on the heap's size. */
export function simulatedCache (db: AnyLevel, process: SimProcess, bytesMax: number | null): NodeReadCache | undefined {
  if (bytesMax === null || bytesMax === 0) return undefined
  let hits = 0
  return new NodeReadCache(privateApi(db), new CachePool(bytesMax), {
    now: () => HIT_MS * hits++,
    nextTurn: fn => { process.nextTurn(fn) }
  })
}
