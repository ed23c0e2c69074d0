import { REJECTED_NUMBERS, REJECTED_RUNS_MAX } from './constants.ts'
import type { Entry, MemberId } from './entry.ts'

/** What the log says of one origin. */
export interface OriginRow {
  readonly node: MemberId
  readonly start: number
  /** It was no member when it registered. */
  readonly observer?: true
  /** The highest number that has an entry. */
  readonly highest: number
  /** The position of its last entry, the REGISTER one included. */
  readonly last: number
  /** Which numbers up to the highest have not taken effect; absent if all have. */
  readonly rejected?: Rejected
  /** It owns keys: for so long, in milliseconds, it may be silent. */
  readonly sessionMs?: number
  /** It owns nothing any more, and nothing of it enters the log. */
  readonly ended?: true
}

type Writable<Shape> = { -readonly [Name in keyof Shape]: Shape[Name] }

export interface Rejected {
  /** The first and the last number of each run of them, rising. */
  readonly runs: readonly number[]
  /** The outcomes of the numbers up to here are forgotten; 0 if none are. */
  readonly forgotten: number
}

/**
 * What became of a write. `pending`: it has not entered the log, and may yet; `forgotten`: the table says nothing of it
 * (any more).
 */
export type LoggedOutcome = 'committed' | 'aborted' | 'pending' | 'forgotten'

/**
 * The table of origins: which numbers have entered the log, so that a write enters it once. A pure function of the log
 * up to some position, the same on every node. Holds at most `size` origins of members, and as many of observers, so
 * that tabs that come and go do not make members forget; the one of its kind with the oldest last entry leaves, or the
 * one that is named.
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

  /** The id under which this start of this node writes. */
  find (node: MemberId, start: number): number | undefined {
    for (const [id, row] of this.#rows) if (row.node === node && row.start === start && row.ended !== true) return id
    return undefined
  }

  /** A later start of that node has an id, or had one not long ago. */
  hasLater (node: MemberId, start: number): boolean {
    for (const row of this.#rows.values()) if (row.node === node && row.start > start) return true
    return false
  }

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

  /** One more of its kind may own keys. */
  hasRoomForOwner ({ observer }: OriginRow): boolean {
    let owners = 0
    for (const row of this.#rows.values()) if (row.observer === observer && owns(row)) owners++
    return owners < this.#size / 2
  }

  /**
   * How many rows for observers are free, and which others may make room, those first that have not written for
   * longest. Owners stay.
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

  /**
   * Takes in the next entry, of a log at this level. Rows that it changes are set in `changed`, null for one that left.
   */
  take (position: number, entry: Entry, changed?: Map<number, OriginRow | null>, level = 1): void {
    if (entry.kind === 'register') {
      const { node, start, observer, instead } = entry
      // The keys of its earlier starts go.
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
    // Its id left the table between its submission and this position: nothing to keep.
    if (row === undefined) return
    if (entry.kind === 'end') return this.#set(entry.origin, { ...row, ended: true }, changed)
    const { highest } = row
    const { origin, number } = entry
    let { rejected } = row
    // A number that was passed over can never enter the log.
    if (number > highest + 1) rejected = reject(rejected, highest + 1, number - 1, level)
    // No coordinator makes one that is not above all before it; if one did, the runs would not rise, and could not be
    // read.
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

/** Some keys may be its. */
export function owns ({ sessionMs, ended }: Pick<OriginRow, 'sessionMs' | 'ended'>): boolean {
  return sessionMs !== undefined && ended !== true
}

/** With one more run, after all others. */
function reject (
  { runs, forgotten }: Rejected = { runs: [], forgotten: 0 },
  first: number,
  last: number,
  level: number
): Rejected {
  const end = runs[runs.length - 1]
  if (end === first - 1) return { runs: [...runs.slice(0, -1), last], forgotten }
  const all = [...runs, first, last]
  // Conflicting transactions are rejected one after the other, and each caller may still ask for its outcome.
  if (all.length <= 2 * REJECTED_RUNS_MAX || (level > 1 && (all[1] as number) > last - REJECTED_NUMBERS)) {
    return { runs: all, forgotten }
  }
  return { runs: all.slice(2), forgotten: all[1] as number }
}
