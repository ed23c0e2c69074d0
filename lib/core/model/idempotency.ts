import type { Entry } from './entry.ts'

/** The record of a write with an idempotency key. */
export interface KeyRow {
  readonly key: string
  /** Distinguishes a retry from a different write with the same key. */
  readonly digest: number
}

/** Retains the idempotency keys of the last `ms` milliseconds, up to `max` in total. */
export interface RecentKeys {
  readonly max: number
  readonly ms: number
}

/** How many of the latest idempotency keys a snapshot includes. */
export const COPIED_KEYS_MAX = 65_536

/** The most evictions per new key, which spreads the cleanup after a burst. */
const EVICTIONS_MAX = 8

interface Row {
  readonly position: number
  readonly digest: number
  /** When the key was added; absent if loaded from disk or a snapshot. */
  readonly at?: number
}

/**
 * The idempotency keys of logged writes, for deduplicating retries. The last `size` keys depend only on the log, so all
 * nodes agree on them. Each node decides how long to keep older ones.
 */
export class IdempotencyTable {
  readonly #size: number
  readonly #recent: RecentKeys
  readonly #parent: IdempotencyTable | undefined
  /** By key, in the order of the log. */
  readonly #rows = new Map<string, Row>()
  /**
   * Iterates over the rows to evict. Reused, because a new iterator would rescan all deleted slots. Created lazily,
   * because an idle iterator keeps deleted rows in memory.
   */
  #evictionCursor: MapIterator<[string, Row]> | null = null
  #next: [string, Row] | null = null
  /** When this process added its first key. Loaded keys count as added then. */
  #since: number | null = null
  /** The positions of loaded rows to delete again. A power cut may have lost their deletion. */
  readonly excess: number[] = []

  /** `rows` must be in log order. Lookups fall back to `before`, which holds earlier keys. */
  constructor (
    size: number,
    rows: Iterable<readonly [number, KeyRow]> = [],
    recent: RecentKeys = { max: size, ms: 0 },
    before?: IdempotencyTable
  ) {
    this.#size = size
    this.#recent = recent
    this.#parent = before
    for (const [position, { key, digest }] of rows) {
      this.#add(key, { position, digest }, this.excess)
      if (this.#rows.size > recent.max) this.#evict(this.#oldest, this.excess)
    }
  }

  get (key: string): Row | undefined {
    return this.#rows.get(key) ?? this.#parent?.get(key)
  }

  * entries (count = Infinity): IterableIterator<[number, KeyRow]> {
    let before = this.#rows.size - count
    for (const [key, { position, digest }] of this.#rows) if (before-- <= 0) yield [position, { key, digest }]
  }

  /** Records the entry's idempotency key, and appends the positions of evicted rows to `gone`. */
  take (position: number, entry: Entry, gone?: number[], now = 0): void {
    const row = keyRowOf(entry)
    if (row === null) return
    gone ??= []
    const since = (this.#since ??= now)
    this.#add(row.key, { position, digest: row.digest, at: now }, gone)
    for (let i = 0; i < EVICTIONS_MAX && this.#rows.size > this.#size; i++) {
      const first = this.#oldest
      if (this.#rows.size <= this.#recent.max && now - (first[1].at ?? since) < this.#recent.ms) break
      this.#evict(first, gone)
    }
  }

  /** Drops the rows through position `last`, which the parent table now holds. */
  drop (last: number): void {
    for (const [key, { position }] of this.#rows) {
      if (position > last) return
      this.#rows.delete(key)
    }
  }

  #add (key: string, row: Row, gone: number[]): void {
    // Evict any leftover row of a reused key first, because `Map.set()` would keep its old order.
    const before = this.#rows.get(key)
    if (before !== undefined) this.#evict([key, before], gone)
    this.#rows.set(key, row)
  }

  /** The table must not be empty. */
  get #oldest (): [string, Row] {
    this.#evictionCursor ??= this.#rows.entries()
    while (this.#next === null || this.#rows.get(this.#next[0]) !== this.#next[1]) {
      this.#next = this.#evictionCursor.next().value as [string, Row]
    }
    return this.#next
  }

  #evict ([key, { position }]: [string, Row], gone: number[]): void {
    this.#rows.delete(key)
    gone.push(position)
  }
}

export function keyRowOf (entry: Entry): KeyRow | null {
  return entry.kind === 'write' && entry.key !== undefined && entry.key !== ''
    ? { key: entry.key, digest: digestOf(entry.body) }
    : null
}

/** FNV-1a, 32 bits: detects accidental differences, but not deliberate collisions. */
export function digestOf (body: Uint8Array): number {
  let digest = 0x811c9dc5
  for (let i = 0; i < body.length; i++) digest = Math.imul(digest ^ (body[i] as number), 0x01000193)
  return digest >>> 0
}
