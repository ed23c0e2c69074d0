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

/** A compaction is due when a site's vector covers this many deltas. */
export const DELTAS_MAX = 200
/** Fewer if vectors are long, because every node keeps all headers in memory. */
const CACHED_WRITERS_MAX = 500_000
const DELTAS_MIN = 20
/** A compaction from nothing is due when the deltas have this many times the bytes of the state, and some more. */
const WASTE_FACTOR = 4
const WASTE_BYTES = 2 ** 20
const ALLOWANCE_FACTOR = 3
/** In the three vectors of a header. */
const BYTES_PER_WRITER = 36

/** The vector that an empty site would reach. */
export function reachOf (deltas: readonly Span[]): Vector {
  const reach = new Map<string, number>()
  // In this order, one pass nearly always does it.
  let left = sortedBy(deltas, ({ since }) => dotCount(since))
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

export interface CompactionInput {
  /** The site's vector. */
  readonly vector: Vector
  /** About the size of a delta from nothing. */
  readonly bytes: number
  /** The usable deltas that no other replaces. */
  readonly deltas: readonly Delta[]
  /** How many writers the folder has, if the site's vector lacks some: a site that only pushes has only its own. */
  readonly writers?: number
}

/**
 * The most that a site may spend on a compaction after it has written `bytes` of new data. `chance` is uniform in
 * (0, 1], so a compaction of size C is affordable with a probability of 3 × bytes / C. On average it costs three times
 * the new data, however many sites see that it is due, and however late they see each other's compactions.
 */
export function allowanceFor (bytes: number, chance: number): number {
  return ALLOWANCE_FACTOR * bytes / chance
}

/** The `since` of the widest compaction that is due and costs at most `allowance` bytes; null if there is none. */
export function nextCompaction (situation: CompactionInput, allowance: number): Vector | null {
  const { vector, bytes, deltas, writers = vector.size } = situation
  const known = deltas.filter(delta => covers(vector, delta.vector))
  const stateBytes = bytes + BYTES_PER_WRITER * vector.size
  if (bytesOf(known) > WASTE_FACTOR * stateBytes + WASTE_BYTES && stateBytes <= allowance) return EMPTY
  const limit = Math.max(DELTAS_MIN, Math.min(DELTAS_MAX, Math.floor(CACHED_WRITERS_MAX / writers)))
  if (known.length < limit) return null
  const sorted = sortedBy(known, ({ vector }) => dotCount(vector))
  // The second choice keeps small files from piling up while small writes cannot afford to merge large deltas.
  for (const merged of [newestTier(sorted, limit), sorted.slice(-Math.ceil(limit / 2))]) {
    const since = commonSince(vector, merged)
    if (Math.min(stateBytes, bytesOf(known.filter(delta => !covers(since, delta.vector)))) <= allowance) return since
  }
  return null
}

/** The highest `since`, up to `vector`, with which a new delta replaces all of these. */
export function commonSince (vector: Vector, deltas: readonly Span[]): Vector {
  return deltas.reduce((since, delta) => intersection(since, delta.since), vector)
}

/**
 * All but a prefix that ends with a delta larger than all later ones together. So a byte is written again only when
 * the size of its delta doubles. A few small deltas before a much larger one stay too: they are not worth its bytes.
 */
function newestTier (sorted: readonly Delta[], limit: number): Delta[] {
  let [kept, passed, later] = [0, 0, bytesOf(sorted)]
  for (const [i, { bytes }] of sorted.slice(0, limit / 2).entries()) {
    later -= bytes
    if (bytes > later + 2 * passed && (passed === 0 || i < limit / 4)) [kept, passed] = [i + 1, 0]
    else passed += bytes
  }
  return sorted.slice(kept)
}

const dotCounts = new WeakMap<Vector, number>()

/** How many dots a vector has. */
export function dotCount (vector: Vector): number {
  if (!dotCounts.has(vector)) dotCounts.set(vector, countBeyond(vector, EMPTY))
  return dotCounts.get(vector) as number
}

function bytesOf (deltas: readonly Delta[]): number {
  return deltas.reduce((sum, { bytes }) => sum + bytes, 0)
}

function sortedBy<Item> (items: readonly Item[], rankOf: (item: Item) => number): Item[] {
  return items.map(item => ({ item, rank: rankOf(item) })).sort((a, b) => a.rank - b.rank).map(({ item }) => item)
}
