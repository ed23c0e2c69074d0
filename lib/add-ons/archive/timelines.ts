import type { Catalog, History } from './catalog.ts'
import { isIn, provenBy, put } from './catalog.ts'
import type { ArchiveFile, Point } from './names.ts'

/** One history as derived from file names, whether or not it can be restored. */
export interface Timeline {
  /** The newest history id, which names the branch. */
  readonly branch: string
  readonly history: History
  /** The log files and final snapshot parts, sorted by position. */
  readonly files: readonly ArchiveFile[]
  /** The end position of the first of `files`. `newest` is the last position that any file proves. */
  readonly oldest: number
  readonly newest: number
  readonly firstTime: number
  readonly lastTime: number
  /** The histories that replaced this one through a restore. Without any, this one is *current*. */
  readonly successors: Timeline[]
  readonly predecessors: Timeline[]
}

const known = new WeakMap<Catalog, readonly Timeline[]>()

/**
 * Returns the histories, roughly by end time. A replaced history precedes its successors, whatever their clocks said.
 */
export function timelinesOf (catalog: Catalog): readonly Timeline[] {
  const timelines = known.get(catalog) ?? find(catalog)
  known.set(catalog, timelines)
  return timelines
}

export function isCurrent ({ successors }: Timeline): boolean {
  return successors.length === 0
}

/** Returns the last position that two histories share; 0 if unrelated. */
export function sharedUntil (a: Timeline, b: Timeline): number {
  return Math.max(0, ...[...a.history].map(([line, until]) => Math.min(until, b.history.get(line) ?? 0)))
}

/** Returns the ends of the current histories that a database restored from `branch` supersedes. */
export function replacedBy (linked: Catalog, branch: string): Point[] {
  const catalog = linked.withoutImpliedLinks
  const timelines = timelinesOf(catalog)
  const origins = new Map<string, ArchiveFile[]>()
  for (const file of catalog.files) if (file.kind === 'origin') put(origins, file.end.line, file)
  const ancestry = (head: string): Set<string> => {
    const lines = new Set(catalog.historyOf(head).keys())
    // The loop also visits the history ids that it adds.
    for (const line of lines) {
      for (const { after } of origins.get(line) ?? []) {
        for (const earlier of catalog.historyOf(after.line).keys()) lines.add(earlier)
      }
    }
    return lines
  }
  const own = ancestry(branch)
  // Restoring one fork supersedes all related forks, but not another cluster's history.
  return timelines
    .filter(isCurrent)
    .filter(({ branch, history }) =>
      [...ancestry(branch)].some(line => own.has(line)) || catalog.chains(history).length === 0)
    .map(({ branch, newest }) => ({ line: branch, number: newest }))
}

function find (catalog: Catalog): Timeline[] {
  const timelines = catalog.provenHeads.map(head => timelineOf(catalog, head)).sort((a, b) => a.lastTime - b.lastTime)
  const byLine = new Map<string, Timeline[]>()
  for (const timeline of timelines) for (const line of timeline.history.keys()) put(byLine, line, timeline)
  for (const { kind, after, end } of catalog.files) {
    if (kind !== 'origin') continue
    // A history that grew after the restore is not replaced, because it has writes that the new one lacks.
    const old = byLine.get(after.line)?.find(({ branch, newest }) => branch === after.line && newest <= after.number)
    if (old === undefined) continue
    for (const next of byLine.get(end.line) ?? []) {
      if (next === old || !isIn(next.history, end) || old.successors.includes(next)) continue
      old.successors.push(next)
      next.predecessors.push(old)
    }
  }
  const generations = new Set(timelines.filter(isCurrent).reverse())
  // The loop also visits the predecessors that it adds.
  for (const { predecessors } of generations) for (const old of predecessors) generations.add(old)
  return [...new Set([...generations, ...timelines])].reverse()
}

function timelineOf (catalog: Catalog, head: Point): Timeline {
  const history = catalog.historyOf(head.line)
  const proofs = catalog.proofsIn(history)
  const files = proofs
    .filter(({ kind }) => kind === 'log' || kind === 'state')
    .sort((a, b) => a.end.number - b.end.number || a.time - b.time)
  const newest = proofs.reduce((newest, file) => Math.max(newest, provenBy(file)?.number ?? 0), head.number)
  const timed = files.length > 0 ? files : proofs
  return {
    branch: head.line,
    history,
    files,
    oldest: files[0]?.end.number ?? newest,
    newest,
    firstTime: timed.reduce((first, { time }) => Math.min(first, time), Infinity),
    lastTime: timed.reduce((last, { time }) => Math.max(last, time), 0),
    successors: [],
    predecessors: []
  }
}
