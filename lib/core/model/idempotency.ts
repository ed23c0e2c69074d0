import type { Entry } from './entry.ts'

/** A write that was called under a key. */
export interface KeyRow {
  readonly key: string
  /** Tells a repetition from another write under the same key. */
  readonly digest: number
}

/** Which keys are remembered beside the last ones: those of the last `ms` milliseconds, up to `max` keys altogether. */
export interface RecentKeys {
  readonly max: number
  readonly ms: number
}

/** A copy of the data includes this many keys, the last ones. */
export const COPIED_KEYS_MAX = 65_536

/** Each new key removes at most this many old ones: after a rush, no write has to delete all of them. */
const EVICTIONS_MAX = 8

interface Row {
  readonly position: number
  readonly digest: number
  /** When it came; absent: before this process, or with a copy. */
  readonly at?: number
}

/**
 * The keys under which writes have entered the log: so a write that is called again under its key is not made again.
 * The last `size` of them are a pure function of the log up to some position, the same on every node. For how long
 * others are remembered is up to each node.
 */
export class IdempotencyTable {
  readonly #size: number
  readonly #recent: RecentKeys
  readonly #parent: IdempotencyTable | undefined
  /** By key, in the order of the log. */
  readonly #rows = new Map<string, Row>()
  /**
   * Goes through them once: another iterator would first pass over all that have left, each time. Null before the first
   * has to leave: a map keeps all that have left behind an iterator that does not go on.
   */
  #evictionCursor: MapIterator<[string, Row]> | null = null
  #next: [string, Row] | null = null
  /** When this process took its first key: keys from before count as equally old. */
  #since: number | null = null
  /** Positions of rows that were given, and had left before: a power cut may have taken their deletions. */
  readonly excess: number[] = []

  /** `rows`: in the order of their positions. `before`: has the keys of the log before those of this one. */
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

  /** The last `count` of them. */
  * entries (count = Infinity): IterableIterator<[number, KeyRow]> {
    let before = this.#rows.size - count
    for (const [key, { position, digest }] of this.#rows) if (before-- <= 0) yield [position, { key, digest }]
  }

  /** Takes in the next entry, at this time. The positions of rows that leave are added to `gone`. */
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

  /** Those up to here leave: `before` has them now. */
  drop (last: number): void {
    for (const [key, { position }] of this.#rows) {
      if (position > last) return
      this.#rows.delete(key)
    }
  }

  #add (key: string, row: Row, gone: number[]): void {
    // A key that has left may come again, and its first row be left over: a row keeps its place in a map, so that one
    // goes before.
    const before = this.#rows.get(key)
    if (before !== undefined) this.#evict([key, before], gone)
    this.#rows.set(key, row)
  }

  /** There has to be one. */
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

/** What the table holds of this entry; null if nothing. */
export function keyRowOf (entry: Entry): KeyRow | null {
  return entry.kind === 'write' && entry.key !== undefined && entry.key !== ''
    ? { key: entry.key, digest: digestOf(entry.body) }
    : null
}

/** FNV-1a, 32 bits: against accidents, not against malice. */
export function digestOf (body: Uint8Array): number {
  let digest = 0x811c9dc5
  for (let i = 0; i < body.length; i++) digest = Math.imul(digest ^ (body[i] as number), 0x01000193)
  return digest >>> 0
}
