/**
 * The spans of one store: the parts of its key space whose keys are all known. All bounds here are ids.
 *
 * Invariants:
 * - Spans never overlap, so a write of a key changes at most one.
 * - Any `pool.add()` or `pool.resize()` may drop any span, so a span enters the list before the pool.
 */
import type { RangeQuery } from '../../database/store-cache.ts'
import type { Changes, ItemTable } from './item.ts'
import { VALUE_LENGTH_MAX } from './item.ts'
import { hashOfId } from './keys.ts'
import type { CachePool } from './pool.ts'
import { SpanList } from './span-list.ts'
import type { Extent } from './span.ts'
import { Entry, indexIn, isCacheableKey, sizeOf, Span } from './span.ts'

/** Bounds the steps of a read over many short spans. */
const SPANS_MAX = 2 ** 15
/** A load makes spans of up to this size, and merges neighbours up to it. A span of twice the size is split. */
const SPAN_ENTRIES = 128
const SPAN_BYTES = 64 * 1024
/** A span is dropped at this many writes in a row, since each costs time and no read gains from it. */
const UNREAD_WRITES_MAX = 128
/** Sorts after every character of an id. */
const AFTER_ALL_BYTES = '\u0100'

/** Gets the part of one span's entries that lies in a range. Returns whether the next span is needed too. */
type Visitor = (entries: readonly Entry[], from: number, to: number) => boolean

export class SpanTable implements ItemTable {
  bytes = 0
  readonly #pool: CachePool
  readonly #list = new SpanList()

  constructor (pool: CachePool) {
    this.#pool = pool
  }

  get isEmpty (): boolean { return this.#list.size === 0 }
  get isFull (): boolean { return this.#list.size >= SPANS_MAX }

  // Reads.

  /** The entries of a query at this version of the store; undefined unless all keys are known. */
  find (query: RangeQuery, version: number): Entry[] | undefined {
    const { reverse, limit } = query
    const found: Entry[] = []
    const isKnown = this.#walk(query, version, (entries, from, to) => {
      const count = Math.min(to - from, limit - found.length)
      for (let i = 0; i < count; i++) found.push(entries[reverse ? to - 1 - i : from + i] as Entry)
      return found.length < limit
    })
    return isKnown ? found : undefined
  }

  /** The number of a query's keys that lack the prefix `except`; undefined unless all are known. */
  count (query: RangeQuery, except: string, version: number): number | undefined {
    let count = 0
    const exceptEnd = except + AFTER_ALL_BYTES
    const isKnown = this.#walk(query, version, (entries, from, to) => {
      count += to - from
      if (from < to && (entries[from] as Entry).id < exceptEnd) {
        count -= Math.max(0, Math.min(to, indexIn(entries, exceptEnd)) - Math.max(from, indexIn(entries, except)))
      }
      return count < query.limit
    })
    return isKnown ? Math.min(count, query.limit) : undefined
  }

  /** Whether a span ends strictly between these bounds. */
  hasEndWithin (gte: string, lt: string): boolean {
    const last = this.#list.before(lt)
    return last !== undefined && gte < last.lt && last.lt < lt
  }

  /** Visits the spans of a range in its direction. Returns false at a gap, or at a span that the version cannot use. */
  #walk ({ gte, lt, reverse }: RangeQuery, version: number, visit: Visitor): boolean {
    // The range is known up to here.
    let edge = reverse ? lt : gte
    for (;;) {
      const span = reverse ? this.#list.before(edge) : this.#list.from(edge)
      if (span === undefined || !span.isValidAt(version)) return false
      const hasGap = reverse ? span.lt < edge : span.gte > edge
      if (hasGap) return false
      span.isUsed = true
      span.unreadWrites = 0
      const { entries } = span
      const from = span.gte >= gte ? 0 : indexIn(entries, gte)
      const to = span.lt <= lt ? entries.length : indexIn(entries, lt)
      if (!visit(entries, from, to)) return true
      edge = reverse ? span.gte : span.lt
      if (reverse ? edge <= gte : edge >= lt) return true
    }
  }

  // Loads.

  /**
   * Makes spans where there are none, and gives the others the values that they lack. `known` must be true of the store
   * at `version`, which is the current one, and no write in flight may have announced a key within it. It stops
   * after adding `spansMax` spans, and returns how many it has added.
   */
  cover (known: Extent, version: number, spansMax = Infinity): number {
    const { entries, lt, wantsValues } = known
    let { gte } = known
    let added = 0
    while (gte < lt && added < spansMax) {
      const next = this.#list.from(gte)
      const from = indexIn(entries, gte)
      if (next !== undefined && next.gte <= gte) {
        gte = next.lt
        if (wantsValues) this.#fill(next, entries.slice(from, indexIn(entries, gte < lt ? gte : lt)))
        continue
      }
      const gapEnd = next !== undefined && next.gte < lt ? next.gte : lt
      const gapTo = indexIn(entries, gapEnd)
      const to = endOfSpan(entries, from, gapTo)
      const end = to < gapTo ? (entries[to] as Entry).id : gapEnd
      this.#add({ gte, lt: end, entries: entries.slice(from, to), wantsValues }, version)
      added++
      gte = end
    }
    return added
  }

  /** Gives a span the values of consecutive entries that a load has read. */
  #fill (span: Span, loaded: readonly Entry[]): void {
    if (span.awaits !== null) return
    const start = loaded[0] === undefined ? 0 : indexIn(span.entries, loaded[0].id)
    for (const [i, { id, value }] of loaded.entries()) {
      const entry = span.entries[start + i]
      // The two differ only if something has changed the store's files.
      if (entry?.id !== id) return this.drop(span)
      entry.fill(value)
    }
    span.wantsValues = true
    this.#resize(span, sizeOf(span))
  }

  /** Adds a span in a gap, merged with the neighbours that it touches. */
  #add (extent: Extent, version: number): void {
    const before = this.#list.before(extent.gte)
    const after = this.#list.from(extent.gte)
    let isUsed = false
    if (after?.gte === extent.lt && canMerge(after, extent)) {
      extent = merged(extent, after)
      isUsed ||= after.isUsed
      this.drop(after)
    }
    if (before?.lt === extent.gte && canMerge(before, extent)) {
      extent = merged(before, extent)
      isUsed ||= before.isUsed
      this.drop(before)
    }
    const span = new Span(this, version, extent)
    span.isUsed = isUsed
    this.#insert(span)
  }

  // Writes.

  onWrite (changes: Changes, id: string, key: Uint8Array, value: Uint8Array | null): void {
    const span = this.#list.from(id)
    if (span === undefined || id < span.gte) return
    if (++span.unreadWrites >= UNREAD_WRITES_MAX || !span.claim(changes)) return this.drop(span)
    const { entries } = span
    const at = indexIn(entries, id)
    const old = entries[at]?.id === id ? entries[at] : undefined
    const otherBytes = span.bytes - (old?.bytes ?? 0)
    if (value === null) {
      if (old !== undefined) entries.splice(at, 1)
      return this.#resize(span, otherBytes)
    }
    const text = old?.key ?? textOf(key)
    if (!isCacheableKey(text)) return this.drop(span)
    const entry = new Entry(text)
    if (span.wantsValues && value.length <= VALUE_LENGTH_MAX) entry.fill(textOf(value))
    if (old === undefined) entries.splice(at, 0, entry)
    else entries[at] = entry
    this.#resize(span, otherBytes + entry.bytes)
  }

  // The list.

  drop (span: Span): void {
    if (span.isDropped) return
    this.#list.delete(span)
    this.#pool.remove(span)
    // A write in flight may still list the span.
    span.entries = []
  }

  clear (): void {
    for (const span of this.#list.takeAll()) this.#pool.remove(span)
  }

  #insert (span: Span): void {
    this.#list.add(span)
    this.#pool.add(span, sizeOf(span), 1 + span.entries.length)
    if (this.#list.size > SPANS_MAX) this.drop(this.#list.pick(hashOfId(span.gte)))
  }

  /** Charges a changed span to the pool, and splits it if it has grown too large. */
  #resize (span: Span, bytes: number): void {
    const { entries, lt, wantsValues } = span
    const isTooLarge = entries.length > 2 * SPAN_ENTRIES || bytes > 2 * SPAN_BYTES
    if (!isTooLarge || entries.length < 2) return this.#pool.resize(span, bytes, 1 + entries.length)
    const half = entries.length >> 1
    const middle = (entries[half] as Entry).id
    const upper = new Span(this, span.since, { gte: middle, lt, entries: entries.slice(half), wantsValues })
    upper.isUsed = span.isUsed
    upper.unreadWrites = span.unreadWrites
    // Either half may hold changes of the write in flight.
    if (Array.isArray(span.awaits)) upper.claim(span.awaits)
    span.entries = entries.slice(0, half)
    span.lt = middle
    this.#resize(span, sizeOf(span))
    this.#insert(upper)
    if (!upper.isDropped) this.#resize(upper, upper.bytes)
  }
}

/** The index at which a new span that begins at `from` is full; at most `to`. */
function endOfSpan (entries: readonly Entry[], from: number, to: number): number {
  const last = Math.min(to, from + SPAN_ENTRIES)
  let end = from
  for (let bytes = 0; end < last && bytes < SPAN_BYTES; end++) bytes += (entries[end] as Entry).bytes
  return end
}

/** A span that a write hides cannot be merged, since the merged one would show its changes early. */
function canMerge (span: Span, extent: Extent): boolean {
  if (span.awaits !== null) return false
  return span.entries.length + extent.entries.length <= SPAN_ENTRIES && span.bytes + sizeOf(extent) <= SPAN_BYTES
}

function merged (lower: Extent, upper: Extent): Extent {
  return {
    gte: lower.gte,
    lt: upper.lt,
    entries: lower.entries.concat(upper.entries),
    wantsValues: lower.wantsValues || upper.wantsValues
  }
}

function textOf (bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()
}
