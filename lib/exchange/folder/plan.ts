/** What to read from a folder, write to it and delete from it. Pure. See `spec/exchange-folder.md`. */
import type { Vector } from '../model/vector.ts'
import { countBeyond, covers, EMPTY, intersection } from '../model/vector.ts'

/** A delta takes a site that has `since` to `vector`. */
export interface Span {
  readonly since: Vector
  readonly vector: Vector
}

export interface Delta extends Span {
  /** Before compression. */
  readonly bytes: number
}

/** A site compacts when its vector covers this many deltas. */
export const DELTAS_MAX = 200
/** Fewer if vectors are long, because every node keeps all headers in memory. */
const CACHED_WRITERS_MAX = 500_000
const DELTAS_MIN = 20
/** It starts from nothing when they have this many times the bytes of its state, and some more. */
const WASTE_FACTOR = 4
const WASTE_BYTES = 2 ** 20
/** In the three vectors of a header. */
const BYTES_PER_WRITER = 36

/** The vector that an empty site would reach. */
export function reachOf (deltas: readonly Span[]): Vector {
  const reach = new Map<string, number>()
  // In this order, one pass nearly always does it.
  let left = sortedBy(deltas, ({ since }) => countBeyond(since, EMPTY))
  for (let count = Infinity; left.length < count;) {
    count = left.length
    left = left.filter(({ since, vector }) => {
      if (!covers(reach, since)) return true
      for (const [writer, counter] of vector) if (counter > (reach.get(writer) ?? 0)) reach.set(writer, counter)
      return false
    })
  }
  return reach
}

/** The deltas that a site with this vector can apply and gains from; first those with the fewest bytes per new dot. */
export function importsFor<Item extends Delta> (vector: Vector, deltas: readonly Item[]): Item[] {
  const useful = deltas.filter(delta => !covers(vector, delta.vector) && covers(vector, delta.since))
  return sortedBy(useful, delta => delta.bytes / countBeyond(delta.vector, vector))
}

/**
 * Whether every site that can apply `old` can apply `next` instead, and gets no less. This depends on no third file,
 * which another site might be deleting.
 */
export function replaces (next: Span, old: Span): boolean {
  return covers(old.since, next.since) && covers(next.vector, old.vector)
}

export interface Situation {
  /** Of the site. */
  readonly vector: Vector
  /** About the size of a delta from nothing. */
  readonly bytes: number
  /** The folder's vector. */
  readonly reach: Vector
  /** All that the site may delete. */
  readonly deltas: readonly Delta[]
  /** Those of them that some site has found damaged. */
  readonly damaged: readonly Delta[]
}

/** The `since` of the delta that a site should write now; null if none. */
export function nextExport ({ vector, bytes, reach, deltas, damaged }: Situation): Vector | null {
  const known = deltas.filter(delta => covers(vector, delta.vector))
  const wasteful = WASTE_FACTOR * (bytes + BYTES_PER_WRITER * vector.size) + WASTE_BYTES
  if (bytesOf(known) > wasteful) return EMPTY
  const limit = Math.max(DELTAS_MIN, Math.min(DELTAS_MAX, Math.floor(CACHED_WRITERS_MAX / vector.size)))
  const merged = known.length >= limit ? newestTier(known, limit) : []
  if (merged.length === 0 && covers(reach, vector)) return null
  const resent = damaged.filter(delta => covers(vector, delta.vector) && !covers(reach, delta.vector))
  return [...merged, ...resent].reduce((since, delta) => intersection(since, delta.since), reach)
}

/**
 * All but a prefix that ends with a delta larger than all later ones together. So a byte is written again only when
 * the size of its delta doubles. A few small deltas before a much larger one stay too: they are not worth its bytes.
 */
function newestTier (deltas: readonly Delta[], limit: number): Delta[] {
  const sorted = sortedBy(deltas, ({ vector }) => countBeyond(vector, EMPTY))
  let [kept, passed, later] = [0, 0, bytesOf(sorted)]
  for (const [i, { bytes }] of sorted.slice(0, limit / 2).entries()) {
    later -= bytes
    if (bytes > later + 2 * passed && (passed === 0 || i < limit / 4)) [kept, passed] = [i + 1, 0]
    else passed += bytes
  }
  return sorted.slice(kept)
}

function bytesOf (deltas: readonly Delta[]): number {
  return deltas.reduce((sum, { bytes }) => sum + bytes, 0)
}

function sortedBy<Item> (items: readonly Item[], rankOf: (item: Item) => number): Item[] {
  return items.map(item => ({ item, rank: rankOf(item) })).sort((a, b) => a.rank - b.rank).map(({ item }) => item)
}
