import { REJECTED_NUMBERS, REJECTED_RUNS_MAX } from './constants.ts'
import type { Entry, MemberId } from './entry.ts'

/** The logged state of an origin: one incarnation of a writing node. */
export interface OriginRow {
  readonly node: MemberId
  readonly start: number
  /** Whether the node registered as an observer. */
  readonly observer?: true
  /** The origin's highest write number in the log. */
  readonly highest: number
  /** The position of the origin's last entry, including its REGISTER. */
  readonly last: number
  /** The write numbers up to `highest` that were aborted; absent if none. */
  readonly rejected?: Rejected
  /** The session timeout, if the origin owns ephemeral keys. */
  readonly sessionMs?: number
  /** Whether the origin has lost its ephemeral keys, and can no longer write. */
  readonly ended?: true
}

type Writable<Shape> = { -readonly [Name in keyof Shape]: Shape[Name] }

export interface Rejected {
  /** Inclusive ranges of write numbers, as ascending pairs of first and last. */
  readonly runs: readonly number[]
  /** The highest write number whose outcome is no longer stored; 0 if none. */
  readonly forgotten: number
}

/** A write's outcome. `pending`: it may still enter the log. `forgotten`: the table has no record. */
export type LoggedOutcome = 'committed' | 'aborted' | 'pending' | 'forgotten'

/**
 * Tracks each origin's logged write numbers, so that no write is logged twice. It depends only on the log, so all nodes
 * agree. Members and observers get `size` rows each, so that short-lived tabs cannot evict members. The least recently
 * used row is evicted, unless REGISTER names another.
 */
export class OriginTable {
  readonly #rows: Map<number, OriginRow>
  readonly #size: number

  constructor (size: number, rows: Iterable<readonly [number, OriginRow]> = []) {
    this.#size = size
    this.#rows = new Map(rows)
  }

  get (id: number): OriginRow | undefined {
    return this.#rows.get(id)
  }

  /** The active origin id of this incarnation. */
  find (node: MemberId, start: number): number | undefined {
    for (const [id, row] of this.#rows) if (row.node === node && row.start === start && row.ended !== true) return id
    return undefined
  }

  /** Whether the table has a later incarnation of the node. */
  hasLater (node: MemberId, start: number): boolean {
    for (const row of this.#rows.values()) if (row.node === node && row.start > start) return true
    return false
  }

  /** The outcome of write `number` of origin `id`. */
  fate (id: number, number: number): LoggedOutcome {
    const row = this.#rows.get(id)
    if (row === undefined) return 'forgotten'
    if (number > row.highest) return row.ended === true ? 'aborted' : 'pending'
    const { runs = [], forgotten = 0 } = row.rejected ?? {}
    if (number <= forgotten) return 'forgotten'
    return runs.some((first, i) => i % 2 === 0 && first <= number && number <= (runs[i + 1] as number))
      ? 'aborted'
      : 'committed'
  }

  /** Owners of ephemeral keys may fill half of the members' or observers' rows. */
  hasRoomForOwner ({ observer }: OriginRow): boolean {
    let owners = 0
    for (const row of this.#rows.values()) if (row.observer === observer && owns(row)) owners++
    return owners < this.#size / 2
  }

  /**
   * Counts the free observer rows, and lists evictable ones, least recently used first. Owners of ephemeral keys stay.
   */
  roomForObservers (mayLeave: (id: number, last: number) => boolean): { free: number, leaving: number[] } {
    const rows = [...this.#rows].filter(([, { observer }]) => observer === true)
    const leaving = rows
      .filter(([id, row]) => !owns(row) && mayLeave(id, row.last))
      .sort(([, a], [, b]) => a.last - b.last)
    return { free: Math.max(0, this.#size - rows.length), leaving: leaving.map(([id]) => id) }
  }

  entries (): IterableIterator<[number, OriginRow]> {
    return this.#rows.entries()
  }

  clone (): OriginTable {
    return new OriginTable(this.#size, this.#rows)
  }

  /** Applies the next entry. Records changed rows in `changed`, with null for an eviction. */
  take (position: number, entry: Entry, changed?: Map<number, OriginRow | null>, level = 1): void {
    if (entry.kind === 'register') {
      const { node, start, observer, instead } = entry
      // A new registration ends the node's earlier ephemeral keys.
      for (const [id, row] of this.#rows) {
        if (row.node === node && owns(row)) this.#set(id, { ...row, ended: true }, changed)
      }
      this.#set(
        position,
        { node, start, ...observer === true ? { observer } : {}, highest: 0, last: position },
        changed
      )
      const alike = [...this.#rows].filter(([, row]) => row.observer === observer)
      if (alike.length > this.#size) {
        // An origin that owns keys stays.
        const others = alike.filter(([, row]) => !owns(row))
        const [leaving] =
          others.find(([id]) => id === instead) ?? others.reduce((a, b) => (b[1].last < a[1].last ? b : a))
        this.#rows.delete(leaving)
        changed?.set(leaving, null)
      }
      return
    }

    if (entry.kind === 'line') return
    const row = this.#rows.get(entry.origin)
    // The origin was evicted after it submitted this entry.
    if (row === undefined) return
    if (entry.kind === 'end') return this.#set(entry.origin, { ...row, ended: true }, changed)
    const { highest } = row
    const { origin, number } = entry
    let { rejected } = row
    // A number that was passed over can never enter the log.
    if (number > highest + 1) rejected = reject(rejected, highest + 1, number - 1, level)
    // `number > highest` is defensive: ranges out of order could not be decoded.
    if (entry.kind === 'skip' && entry.reason !== 'repeated' && number > highest) {
      rejected = reject(rejected, number, number, level)
    }
    const sessionMs = (entry.kind === 'write' ? entry.sessionMs : undefined) ?? row.sessionMs
    // Field by field: spreading takes several times as long, and this runs for each entry.
    const next: Writable<OriginRow> = {
      node: row.node, start: row.start, highest: Math.max(highest, number), last: position
    }
    if (row.observer === true) next.observer = true
    if (row.ended === true) next.ended = true
    if (sessionMs !== undefined) next.sessionMs = sessionMs
    if (rejected !== undefined) next.rejected = rejected
    this.#set(origin, next, changed)
  }

  #set (id: number, row: OriginRow, changed?: Map<number, OriginRow | null>): void {
    this.#rows.set(id, row)
    changed?.set(id, row)
  }
}

/** Whether the origin may currently own ephemeral keys. */
export function owns ({ sessionMs, ended }: Pick<OriginRow, 'sessionMs' | 'ended'>): boolean {
  return sessionMs !== undefined && ended !== true
}

/** Appends a range of rejected write numbers. */
function reject (
  { runs, forgotten }: Rejected = { runs: [], forgotten: 0 },
  first: number,
  last: number,
  level: number
): Rejected {
  const end = runs[runs.length - 1]
  if (end === first - 1) return { runs: [...runs.slice(0, -1), last], forgotten }
  const all = [...runs, first, last]
  // Keep recent ranges beyond the limit: conflicts produce many, and their callers may still ask for outcomes.
  if (all.length <= 2 * REJECTED_RUNS_MAX || (level > 1 && (all[1] as number) > last - REJECTED_NUMBERS)) {
    return { runs: all, forgotten }
  }
  return { runs: all.slice(2), forgotten: all[1] as number }
}
