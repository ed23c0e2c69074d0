/** Pure decisions on which deltas to import, compact and delete. See `spec/exchange-folder.md`. */
import type { Vector } from '../model/vector.ts'
import { countBeyond, covers, EMPTY, intersection } from '../model/vector.ts'

/** A range of versions: importing the delta advances a site from the vector `since` to `vector`. */
export interface Span {
  readonly since: Vector
  readonly vector: Vector
}

export interface Delta extends Span {
  /** The uncompressed size. */
  readonly bytes: number
}

/** A compaction is due when a site's vector covers this many deltas. */
export const DELTAS_MAX = 200
/** Compaction starts earlier if deltas × writers reaches this, because nodes keep all headers in memory. */
const CACHED_WRITERS_MAX = 500_000
const DELTAS_MIN = 20
/** A full compaction is due when the deltas exceed this multiple of the site's size, plus `WASTE_BYTES`. */
const WASTE_FACTOR = 4
const WASTE_BYTES = 2 ** 20
const ALLOWANCE_FACTOR = 3
/** One writer's size across a header's three vectors. */
const BYTES_PER_WRITER = 36

/** Returns the vector that an empty site would reach by importing these deltas. */
export function reachOf (deltas: readonly Span[]): Vector {
  const reach = new Map<string, number>()
  // Sorted by `since`, one pass nearly always suffices.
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

/** Returns the applicable deltas with new versions, sorted by bytes per new version. */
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
  /** The approximate size of a delta with all the site's data. */
  readonly bytes: number
  /** The usable deltas that no other replaces. */
  readonly deltas: readonly Delta[]
  /** The number of writers in the folder. A push-only site's vector has only its own. */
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
  // The fallback merges only the newest deltas, so small files do not pile up while the allowance is low.
  for (const merged of [newestTier(sorted, limit), sorted.slice(-Math.ceil(limit / 2))]) {
    const since = commonSince(vector, merged)
    if (Math.min(stateBytes, bytesOf(known.filter(delta => !covers(since, delta.vector)))) <= allowance) return since
  }
  return null
}

/** Returns the highest starting vector, at most `vector`, from which a new delta supersedes all of `deltas`. */
export function commonSince (vector: Vector, deltas: readonly Span[]): Vector {
  return deltas.reduce((since, delta) => intersection(since, delta.since), vector)
}

/**
 * Selects deltas for size-tiered compaction: those after a delta larger than all later ones together. So a byte is
 * rewritten only when its delta's size doubles. A few small deltas before a much larger one are skipped too, since
 * merging them is not worth rewriting it.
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
