import type { ArchiveFile, Point } from './names.ts'
import { readName } from './names.ts'

/** How many file names are parsed before yielding to the event loop. */
const NAMES_PER_TURN = 10_000

/** A log's ancestry: maps each history id (`line`) to its last position in this history. */
export type History = ReadonlyMap<string, number>

/** A snapshot whose parts are all in the folder. */
export interface ArchivedSnapshot {
  readonly parts: readonly ArchiveFile[]
  readonly time: number
  readonly end: Point
}

/** A snapshot and the log files after it, up to the first gap. */
export interface BackupChain {
  readonly state: ArchivedSnapshot
  /** Computed on each call, because many snapshots may each have many log files. */
  logs (): ArchiveFile[]
  /** The last log file, or the snapshot's last part if there is none. */
  readonly last: ArchiveFile
}

/** An index of an archive, built from file names. It tolerates late, overlapping and missing files. */
export class Catalog {
  readonly files: readonly ArchiveFile[]
  /** These three maps are keyed by history id. For `#proofs`, see `provenBy()`. */
  readonly #logs = new Map<string, ArchiveFile[]>()
  readonly #snapshots = new Map<string, ArchivedSnapshot[]>()
  readonly #proofs = new Map<string, ArchiveFile[]>()
  /** By history id, the files that connect it to an earlier id. */
  readonly #beginnings = new Map<string, ArchiveFile[]>()
  /** Links inferred from file contents: see `implied-links.ts`. */
  readonly #implied: readonly ArchiveFile[]

  constructor (files: Iterable<string | ArchiveFile>, implied: readonly ArchiveFile[] = []) {
    this.#implied = implied
    this.files = [...new Set(files)]
      .map(file => typeof file === 'string' ? readName(file) : file)
      .filter(file => file !== null)
    const states = new Map<string, ArchiveFile[]>()
    for (const file of this.files) {
      const { kind, after, end } = file
      if (kind === 'log') put(this.#logs, end.line, file)
      if (kind === 'state') put(states, file.id, file)
      if (kind !== 'origin' && after.line !== end.line) put(this.#beginnings, end.line, file)
      const point = provenBy(file)
      if (point !== null) put(this.#proofs, point.line, file)
    }
    for (const link of implied) put(this.#beginnings, link.end.line, link)
    for (const parts of states.values()) {
      parts.sort((a, b) => a.part - b.part)
      const { isLast, part, time, end } = parts[parts.length - 1] as ArchiveFile
      if (isLast && part === parts.length - 1) put(this.#snapshots, end.line, { parts, time, end })
    }
  }

  /**
   * Builds a catalog, yielding to the event loop: an archive may have millions of files, and the node must keep
   * answering its peers.
   */
  static async of (names: Iterable<string>): Promise<Catalog> {
    const all = [...new Set(names)]
    const files: ArchiveFile[] = []
    for (let i = 0; i < all.length; i += NAMES_PER_TURN) {
      if (i > 0) await new Promise<void>(resolve => { setImmediate(resolve) })
      for (const name of all.slice(i, i + NAMES_PER_TURN)) {
        const file = readName(name)
        if (file !== null) files.push(file)
      }
    }
    return new Catalog(files)
  }

  without (names: ReadonlySet<string>): Catalog {
    return new Catalog(this.files.filter(({ name }) => !names.has(name)), this.#implied)
  }

  withLink (link: ArchiveFile): Catalog { return new Catalog(this.files, [...this.#implied, link]) }

  /** The catalog from file names alone, as writers and older releases see it. */
  get withoutImpliedLinks (): Catalog { return this.#implied.length === 0 ? this : new Catalog(this.files) }

  /** The end of each history that no other continues, counting unfinished snapshots. The writer links these ends. */
  get heads (): Point[] {
    return this.#headsBy(file => file.kind === 'state' ? file.end : provenBy(file))
  }

  /** Like `heads`, but ignoring unfinished snapshots. There are several after `recover()`, or if a file is missing. */
  get provenHeads (): Point[] {
    return this.#headsBy(provenBy)
  }

  #headsBy (pointOf: (file: ArchiveFile) => Point | null): Point[] {
    const reached = new Map<string, number>()
    const continued = new Map<string, number>()
    const raise = (map: Map<string, number>, line: string, number: number): void => {
      map.set(line, Math.max(map.get(line) ?? 0, number))
    }
    for (const file of this.files) {
      const point = pointOf(file)
      if (point !== null) raise(reached, point.line, point.number)
    }
    for (const { after, until } of [...this.#beginnings.values()].flat()) raise(continued, after.line, until)
    return [...reached]
      .filter(([line, number]) => number > (continued.get(line) ?? -1))
      .map(([line, number]) => ({ line, number }))
  }

  /** Returns the history whose newest id is `head`. */
  historyOf (head: string): History {
    const history = new Map([[head, Infinity]])
    // The loop also visits the history ids that it adds.
    for (const line of history.keys()) {
      for (const { after, until } of this.#beginnings.get(line) ?? []) {
        if (!history.has(after.line)) history.set(after.line, until)
      }
    }
    return history
  }

  /** Returns the files whose `provenBy()` point lies in this history, regardless of gaps. */
  proofsIn (history: History): ArchiveFile[] {
    return within(history, this.#proofs, file => provenBy(file) as Point)
  }

  /**
   * Returns the file after which archiving should resume, and the newest snapshot. Prefers the file before a gap if the
   * node's log, which begins at `logStart`, can still fill that gap.
   */
  endOf (
    history: History, logStart: number
  ): { readonly state: ArchivedSnapshot | null, readonly last: ArchiveFile | null } {
    const chains = this.chains(history)
    const ends = chains.map(({ last }) => last)
    if (ends.length === 0) ends.push(...newest(within(history, this.#logs, ({ end }) => end)))
    const last = ends.find(({ end }) => end.number + 1 >= logStart) ?? ends.at(-1) ?? null
    return { state: chains.at(-1)?.state ?? null, last }
  }

  /**
   * Returns a chain for each snapshot of a history, oldest first. Files that extend past a fork into another history
   * are ignored, because this history's writer resumed before them.
   */
  chains (history: History): BackupChain[] {
    const logs = within(history, this.#logs, ({ end }) => end).sort((a, b) => a.after.number - b.after.number)
    const runs = gaplessRanges(logs)
    return within(history, this.#snapshots, ({ end }) => end).sort((a, b) => a.end.number - b.end.number).map(state => {
      const { number } = state.end
      const run = runs.find(({ first, last }) => first <= number && number < last.end.number)
      return {
        state,
        logs: () => logsAfter(number, logs),
        last: run?.last ?? state.parts[state.parts.length - 1] as ArchiveFile
      }
    })
  }
}

export function isIn (history: History, { line, number }: Point): boolean {
  return number <= (history.get(line) ?? -1)
}

/**
 * Returns the log point that the database must have reached for this file to exist. Null for prune lists, and for a
 * snapshot's non-final parts, whose writer may have died.
 */
export function provenBy ({ kind, isLast, after, end }: ArchiveFile): Point | null {
  if (kind === 'gone' || (kind === 'state' && !isLast)) return null
  // An origin file is written before the snapshot at its `end`, so it proves only `after`.
  return kind === 'origin' ? after : end
}

function within<Item> (history: History, byLine: ReadonlyMap<string, Item[]>, pointOf: (item: Item) => Point): Item[] {
  return [...history.keys()].flatMap(line => byLine.get(line) ?? []).filter(item => isIn(history, pointOf(item)))
}

/** Returns the log file that ends last, in an array of at most one. */
function newest (logs: readonly ArchiveFile[]): ArchiveFile[] {
  return [...logs].sort((a, b) => a.end.number - b.end.number).slice(-1)
}

/** Merges log files, sorted by start position, into ranges without gaps. */
function gaplessRanges (logs: readonly ArchiveFile[]): Array<{ readonly first: number, last: ArchiveFile }> {
  const runs: Array<{ readonly first: number, last: ArchiveFile }> = []
  for (const log of logs) {
    const run = runs[runs.length - 1]
    if (run === undefined || log.after.number > run.last.end.number) runs.push({ first: log.after.number, last: log })
    else if (log.end.number > run.last.end.number) run.last = log
  }
  return runs
}

/**
 * Picks the fewest log files that continue from position `number` without a gap. `logs` must be sorted by start
 * position.
 */
function logsAfter (number: number, logs: readonly ArchiveFile[]): ArchiveFile[] {
  const followed: ArchiveFile[] = []
  let best: ArchiveFile | null = null
  for (const log of logs) {
    if (log.after.number > number) {
      if (best === null) break
      followed.push(best)
      number = best.end.number
      best = null
      if (log.after.number > number) return followed
    }
    if (log.end.number > (best?.end.number ?? number)) best = log
  }
  return best === null ? followed : [...followed, best]
}

export function put<K, V> (lists: Map<K, V[]>, key: K, value: V): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [value])
  else list.push(value)
}
