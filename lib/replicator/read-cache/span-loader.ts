/**
 * Reads the ranges that the spans cannot answer from the store, and decides which results become spans.
 *
 * Invariant: a load covers only keys that no write has announced since the load took its snapshot, or had announced
 * and not ended by then. Each other key becomes a hole between two spans, which a later load fills.
 */
import type { BoundedEntries, TextEntry } from '../../base/bounded-reads.ts'
import { STEP_ENTRIES } from '../../base/bounded-reads.ts'
import { isReservedAt } from '../../database/ranges.ts'
import type { RawStore } from '../../database/raw-store.ts'
import type { ByteLimit, RangeQuery, TextIterator } from '../../database/store-cache.ts'
import { RESERVED } from '../../store/keys.ts'
import { check } from './checked-iterator.ts'
import type { Changes } from './item.ts'
import { boundsOf, copyId, hashOfId, idOf, KEY_LENGTH_MAX, keyOfId } from './keys.ts'
import type { CachePool } from './pool.ts'
import type { SpanTable } from './span-table.ts'
import type { Extent } from './span.ts'
import { Entry, ENTRY_OVERHEAD_BYTES, isCacheableKey } from './span.ts'
import type { CacheState } from './state.ts'
import { WrittenKeys } from './written-keys.ts'

/** A longer result must miss twice, since it may be a piece of one long scan. */
const FIRST_MISS_ENTRIES_MAX = 64
/** One load may fill this share of the pool. All running counts together may hold as much beside it. */
const LOAD_SHARE_MAX = 1 / 4
/** The keys of a larger count are not kept, since they become spans in one step. */
const COUNTED_BYTES_MAX = 2 ** 16 * ENTRY_OVERHEAD_BYTES
/** One load adds its spans in one step. If its range has more gaps, later loads fill those. */
const LOAD_SPANS_MAX = 2048
/** classic-level wraps a larger limit. */
const LIMIT_MAX = 2 ** 31 - 1

/** The keys of a range: all that were read, and those among them with the prefix `except`. */
export interface KeyCounts {
  readonly all: number
  readonly excepted: number
}

/** The keys that a running count holds, and their share of the pool's `collectedBytes`. */
interface Collected {
  readonly entries: Entry[]
  bytes: number
}

/** All queries here have ids as their bounds. */
export class SpanLoader {
  readonly #state: CacheState
  readonly #pool: CachePool
  readonly #spans: SpanTable
  readonly #written = new WrittenKeys()

  constructor (state: CacheState, pool: CachePool, spans: SpanTable) {
    this.#state = state
    this.#pool = pool
    this.#spans = spans
  }

  get #store (): RawStore { return this.#state.host.store }
  get #bytesMax (): number { return LOAD_SHARE_MAX * this.#pool.bytesMax }

  // Writes.

  onWrite (changes: Changes, key: Uint8Array, value: Uint8Array | null): void {
    // No span reaches into the node's own keys.
    if (isReservedAt(key, 0)) return
    // A store without range reads does not pay for the id.
    if (this.#spans.isEmpty && !this.#written.isWatched) return this.#written.add(changes, null)
    const id = idOf(key)
    this.#written.add(changes, id)
    this.#spans.onWrite(changes, id, key, value)
  }

  endWrite (changes: Changes): void {
    this.#written.end(changes)
  }

  reset (): void {
    this.#spans.clear()
    this.#written.forget()
  }

  // Loads. Each opens its iterator within the call.

  /** A `snapshot` must have the current version: the writes that it may lack are then all in flight, or yet to come. */
  async read (query: RangeQuery, byteLimit: ByteLimit | undefined, snapshot?: object): Promise<BoundedEntries> {
    const mark = this.#written.mark()
    const iterator = this.#iterate(query, true, snapshot)
    const progress = check(iterator)
    const result = byteLimit === undefined
      ? { entries: await iterator.all(), isCut: false }
      : await byteLimit.read(iterator)
    const { entries } = result
    const isWhole = progress.isComplete && entries.length === progress.count
    if (isWhole && this.#admits(query, entries)) {
      const loaded: Entry[] = []
      if (this.#collect(loaded, entries, this.#bytesMax) >= 0) await this.#keep(query, loaded, true, mark)
    }
    return result
  }

  async count (query: RangeQuery, except: string): Promise<KeyCounts> {
    const mark = this.#written.mark()
    const iterator = this.#iterate(query, false)
    const progress = check(iterator)
    const collected: Collected = { entries: [], bytes: 0 }
    let excepted = 0
    let mayKeep: boolean
    try {
      let piece = await iterator.nextv(STEP_ENTRIES)
      mayKeep = this.#admits(query, piece)
      for (; piece.length > 0; piece = await iterator.nextv(STEP_ENTRIES)) {
        for (const [key] of piece) if (key.startsWith(except)) excepted++
        mayKeep &&= this.#collectCounted(collected, piece)
      }
    } finally {
      await iterator.close().finally(() => { this.#pool.collectedBytes -= collected.bytes })
    }
    if (progress.isComplete && mayKeep) await this.#keep(query, collected.entries, false, mark)
    return { all: progress.count, excepted }
  }

  /** Returns false if a count's next keys find no room. It then frees the earlier ones, so other counts can go on. */
  #collectCounted (collected: Collected, piece: readonly TextEntry[]): boolean {
    const room = Math.min(COUNTED_BYTES_MAX - collected.bytes, this.#bytesMax - this.#pool.collectedBytes)
    const left = this.#collect(collected.entries, piece, room)
    const added = left < 0 ? -collected.bytes : room - left
    collected.bytes += added
    this.#pool.collectedBytes += added
    if (left < 0) collected.entries.length = 0
    return left >= 0
  }

  #iterate (query: RangeQuery, hasValues: boolean, snapshot: object | null = null): TextIterator {
    const { reverse } = query
    const limit = query.limit > LIMIT_MAX ? -1 : query.limit
    const options = { reverse, limit, snapshot, keyEncoding: 'utf8', valueEncoding: 'utf8' } as const
    return this.#store.iterate(boundsOf(query), options, hasValues) as TextIterator
  }

  /** Whether to keep a result that begins with these entries. A miss is known by its first key: bounds may move. */
  #admits ({ gte }: RangeQuery, entries: readonly TextEntry[]): boolean {
    const hasRoom = !this.#pool.isFull && !this.#spans.isFull
    if (hasRoom && entries.length <= FIRST_MISS_ENTRIES_MAX) return true
    // Inverting a bit keeps this miss apart from that of a `get()` of the key.
    const hash = hashOfId(entries[0]?.[0] ?? gte) ^ 1
    return this.#pool.isRepeatedMiss(hash, entries.length * ENTRY_OVERHEAD_BYTES)
  }

  /** Appends entries to `loaded`, and returns the room that is left. If that is negative, the load cannot be kept. */
  #collect (loaded: Entry[], entries: readonly TextEntry[], room: number): number {
    for (const [key, value] of entries) {
      if (!isCacheableKey(key)) return -1
      const entry = new Entry(key)
      entry.fill(value)
      room -= entry.bytes
      if (room < 0) break
      loaded.push(entry)
    }
    return room
  }

  /** Keeps the complete result of a query. `entries` are in the query's order. */
  #keep (query: RangeQuery, entries: Entry[], wantsValues: boolean, mark: number): Promise<void> | undefined {
    const { reverse } = query
    // A result that has reached its limit says nothing about the keys after its last.
    const last = entries.length === query.limit ? entries.at(-1) : undefined
    const gte = last !== undefined && reverse ? last.id : copyId(query.gte)
    const lt = last !== undefined && !reverse ? successorOf(last.id) : copyId(query.lt)
    if (reverse) entries.reverse()
    const hasBoundRisen = lt === query.lt && this.#spans.hasEndWithin(gte, lt)
    const isCovered = this.#cover({ gte, lt, entries, wantsValues }, mark)
    return isCovered && hasBoundRisen ? this.#reachBeyond(lt) : undefined
  }

  /** Covers what a load has read, except for the holes. Returns false if those are unknown. */
  #cover ({ gte, lt, entries, wantsValues }: Extent, mark: number): boolean {
    const holes = this.#written.since(mark, gte, lt)
    if (holes === null) return false
    const { version } = this.#state
    let spansLeft = LOAD_SPANS_MAX
    for (const hole of holes) {
      spansLeft -= this.#spans.cover({ gte, lt: hole, entries, wantsValues }, version, spansLeft)
      gte = successorOf(hole)
    }
    this.#spans.cover({ gte, lt, entries, wantsValues }, version, spansLeft)
    return true
  }

  /** Learns that no key lies between a rising upper bound and the next key, so that "up to now" hits from then on. */
  async #reachBeyond (gte: string): Promise<void> {
    if (!this.#state.servesRanges) return
    const mark = this.#written.mark()
    const iterator = this.#store.iterate({ gte: keyOfId(gte), lt: RESERVED }, { limit: 1 }, false) as TextIterator
    const progress = check(iterator)
    // The query has its result, and must not fail for keys outside its range. The store reports a failed read itself.
    const [read] = await Promise.allSettled([iterator.all()])
    if (read.status === 'rejected' || !progress.isComplete) return
    const next = idOf(read.value[0]?.[0] ?? RESERVED)
    this.#cover({ gte, lt: copyId(next.slice(0, KEY_LENGTH_MAX)), entries: [], wantsValues: false }, mark)
  }
}

/** The first id after this one. */
function successorOf (id: string): string {
  return copyId(`${id}\0`)
}
