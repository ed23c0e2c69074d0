/** Counts the keys of a range for a client, in pieces that are bounded in memory and in time. */
import type { AbstractIterator } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { readPiece } from '../../base/bounded-reads.ts'
import { beginsWith } from '../../base/bytes.ts'
import type { CachedRanges, CountQuery } from '../../database/store-cache.ts'
import { PIECE_BYTES } from './cursor.ts'

/** The most keys that are in memory at a time, and those of the first read, whose sizes are unknown. */
export const COUNT_STEP_KEYS = 1024
const FIRST_STEP_KEYS = 256
/** The most keys of one call. */
const KEYS_MAX = 64 * COUNT_STEP_KEYS
/** A call begins no further step after this long. A store may have to read large values to get their keys. */
const STEPS_MS = 100
/** Each count that the cache makes has this many times the limit of the one before it. */
const GROWTH = 8
/** The heap that a key may take while the cache loads it. */
const CACHED_KEY_BYTES = 256

/** Runs `read` once the read budget has room for a step, and for `bytes` more. */
type Reserve = <Result>(bytes: number, read: () => Promise<Result>) => Promise<Result>

export interface Counted {
  readonly count: number
  /** Whether the count has reached its limit, or the end of its range. */
  readonly isEnd: boolean
  /** The last key that an iterator has read, if more may follow it. */
  readonly last?: Uint8Array | undefined
}

/** Counts the keys without the prefix `except`, up to `limit` or to the end of a piece. Closes the iterator. */
export async function countPiece (
  iterator: AbstractIterator<AnyLevel, Uint8Array, unknown>, except: Uint8Array, limit: number, now: () => number
): Promise<Counted> {
  const endsAt = now() + STEPS_MS
  const source = {
    firstStep: FIRST_STEP_KEYS,
    next: (size: number) => iterator.nextv(size),
    sizeOf: ([key]: [Uint8Array, unknown]) => key.length
  }
  let count = 0
  try {
    for (let read = 0; ;) {
      const size = Math.min(COUNT_STEP_KEYS, limit - count)
      const { items, surplus, isCut } = await readPiece(source, size, PIECE_BYTES)
      const entries = items.concat(surplus)
      for (const [key] of entries) if (!beginsWith(key, except)) count++
      if (count >= limit || (items.length < size && !isCut)) return { count, isEnd: true }
      read += entries.length
      if (read >= KEYS_MAX || now() >= endsAt) return { count, isEnd: false, last: entries.at(-1)?.[0] }
    }
  } finally {
    await iterator.close()
  }
}

/**
 * Counts a range through the read cache. Resolves with undefined if the cache does not serve it. A miss cannot be
 * stopped before its limit, so the limit starts small. Each count starts over, and the last one alone is the result,
 * which thus shows one state.
 */
export async function countCached (
  cache: CachedRanges, query: CountQuery, reserve: Reserve, now: () => number
): Promise<Counted | undefined> {
  // Waiting for the budget does not count: it would send the counts of a busy node the costlier way.
  let spentMs = 0
  for (let size = COUNT_STEP_KEYS; size <= KEYS_MAX && spentMs < STEPS_MS; size *= GROWTH) {
    const limit = Math.min(query.limit, size)
    const count = await reserve(CACHED_KEY_BYTES * limit, async () => {
      const begun = now()
      const count = await cache.count({ ...query, limit })
      spentMs += now() - begun
      return count
    })
    if (count === undefined) return undefined
    if (count < limit || limit === query.limit) return { count, isEnd: true }
  }
  return { count: 0, isEnd: false }
}
