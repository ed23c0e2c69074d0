import type { ArchiveFile, Point } from './names.ts'
import { readName } from './names.ts'

/** So many names are read in one turn. */
const NAMES_PER_TURN = 10_000

/** A history: which names the log has in it, each up to which number. */
export type History = ReadonlyMap<string, number>

/** All that there was at a point, in files that are all there. */
export interface ArchivedSnapshot {
  readonly parts: readonly ArchiveFile[]
  readonly time: number
  readonly end: Point
}

/** A state, and the log files after it, up to the first gap. */
export interface BackupChain {
  readonly state: ArchivedSnapshot
  /** Looked up with each call: there may be many of them behind each of many states. */
  logs (): ArchiveFile[]
  /** Of these logs, or of the state. */
  readonly last: ArchiveFile
}

/**
 * What the names of the files in a folder tell. Files that come late, overlap, or are missing are normal: what is there
 * counts.
 */
export class Catalog {
  readonly files: readonly ArchiveFile[]
  /** The logs, the complete states, and all files that prove a point, by the line of that point. */
  readonly #logs = new Map<string, ArchiveFile[]>()
  readonly #snapshots = new Map<string, ArchivedSnapshot[]>()
  readonly #proofs = new Map<string, ArchiveFile[]>()
  /** The files that begin a line, by its name. */
  readonly #beginnings = new Map<string, ArchiveFile[]>()
  /** Links that are no files: see `implied-links.ts`. */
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

  /** The same in pieces: after a year, there may be millions of names, and a node has to answer others meanwhile. */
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

  /** Without files that turned out to be damaged. */
  without (names: ReadonlySet<string>): Catalog {
    return new Catalog(this.files.filter(({ name }) => !names.has(name)), this.#implied)
  }

  withLink (link: ArchiveFile): Catalog { return new Catalog(this.files, [...this.#implied, link]) }

  /** What the names alone tell, as writers and older releases see the folder. */
  get withoutImpliedLinks (): Catalog { return this.#implied.length === 0 ? this : new Catalog(this.files) }

  /** The end of each history that none of the others goes on, for a writer to link: also of an unfinished state. */
  get heads (): Point[] {
    return this.#headsBy(file => file.kind === 'state' ? file.end : provenBy(file))
  }

  /** The same, as far as a file proves it. There are several after `recover()`, or where a file is missing. */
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

  /** The history that has this name at its end. */
  historyOf (head: string): History {
    const history = new Map([[head, Infinity]])
    // The loop also visits the lines that it adds.
    for (const line of history.keys()) {
      for (const { after, until } of this.#beginnings.get(line) ?? []) {
        if (!history.has(after.line)) history.set(after.line, until)
      }
    }
    return history
  }

  /** The files that prove a point of this history, whatever is missing between them. */
  proofsIn (history: History): ArchiveFile[] {
    return within(history, this.#proofs, file => provenBy(file) as Point)
  }

  /**
   * The file after which to continue a history whose log begins there, and its last state, if there
   * is one yet. If the log still has what is missing, that is the file before the gap.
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
   * All states of a history, each with what follows it; the oldest first. Files that go on where the history has left
   * another do not count: the writer of the history began again before them.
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
 * The point that the database is known to have reached because this file is there. Null for the first parts of a state:
 * their writer may have died before the last.
 */
export function provenBy ({ kind, isLast, after, end }: ArchiveFile): Point | null {
  if (kind === 'gone' || (kind === 'state' && !isLast)) return null
  // It is written before the state at its end.
  return kind === 'origin' ? after : end
}

function within<Item> (history: History, byLine: ReadonlyMap<string, Item[]>, pointOf: (item: Item) => Point): Item[] {
  return [...history.keys()].flatMap(line => byLine.get(line) ?? []).filter(item => isIn(history, pointOf(item)))
}

/** Those that end last: one, or none if there are none. */
function newest (logs: readonly ArchiveFile[]): ArchiveFile[] {
  return [...logs].sort((a, b) => a.end.number - b.end.number).slice(-1)
}

/** Each stretch of logs without a gap: from where on it leads to which. In the order of what they follow, as `logs`. */
function gaplessRanges (logs: readonly ArchiveFile[]): Array<{ readonly first: number, last: ArchiveFile }> {
  const runs: Array<{ readonly first: number, last: ArchiveFile }> = []
  for (const log of logs) {
    const run = runs[runs.length - 1]
    if (run === undefined || log.after.number > run.last.end.number) runs.push({ first: log.after.number, last: log })
    else if (log.end.number > run.last.end.number) run.last = log
  }
  return runs
}

/** Those that lead on from a number without a gap, and as few as possible. `logs`: in the order of what they follow. */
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
