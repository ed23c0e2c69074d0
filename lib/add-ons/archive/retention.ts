// Which files `prune()` keeps: a pure function of their names.
import type { History, ArchivedSnapshot } from './catalog.ts'
import { Catalog, isIn, provenBy, put } from './catalog.ts'
import type { ArchiveFile, Point } from './names.ts'
import { momentsOf, plan } from './plan.ts'
import type { Timeline } from './timelines.ts'
import { isCurrent, timelinesOf } from './timelines.ts'

export const DAY_MS = 86_400_000

export interface Policy {
  readonly keepMs: number
  readonly keepStates: number
  /** This machine's time. It never makes a file count as older than the archive's own timestamps do. */
  readonly wall: number
  /** The caller's own history, which never counts as abandoned. */
  readonly own?: History | undefined
}

export interface Retention {
  /** The files that no retained moment needs. */
  readonly over: readonly ArchiveFile[]
  /** The oldest kept snapshots. If one is damaged, an older one must stay. */
  readonly anchors: readonly ArchivedSnapshot[]
  /** The current time, according to the archive's timestamps. */
  readonly now: number
}

/** The retention window of a current history, including the histories that it replaced. */
interface Window {
  readonly head: Timeline
  /** The oldest retained snapshot of each history; null to retain all of it. */
  readonly anchors: ReadonlyMap<Timeline, ArchivedSnapshot | null>
  /** Whether the window has a gap, which a late file may fill. */
  readonly isOpen: boolean
  /**
   * Whether the window reaches before its first snapshot, and earlier files are missing. Any other history might hold
   * them.
   */
  readonly lacksBeginning: boolean
}

/** `usable`: the catalog without the files that are known to be damaged. */
export function retain (catalog: Catalog, usable: Catalog, policy: Policy): Retention {
  const all = timelinesOf(catalog).filter(isCurrent).map(head => windowOf(usable, head, policy))
  const live = all.filter(window => !all.some(other => hasOutlived(other, window.head, policy)))
  // A seemingly abandoned history may fill another's gap.
  const windows = all.filter(window =>
    live.includes(window) || live.some(({ isOpen, head }) => isOpen && window.head.newest <= head.newest))
  const firsts = new Map<Timeline, number>()
  for (const [timeline, state] of windows.flatMap(({ anchors }) => [...anchors])) {
    firsts.set(timeline, Math.min(firsts.get(timeline) ?? Infinity, state?.end.number ?? 0))
  }
  const plausible = windows.filter(({ head }) => head.lastTime <= policy.wall + DAY_MS)
  const now = Math.max(0, ...(plausible.length > 0 ? plausible : windows).map(({ head }) => head.lastTime))
  // Prune nothing until the missing beginning is older than the retention period.
  if (plausible.some(window => window.lacksBeginning && live.includes(window))) return { over: [], anchors: [], now }
  const anchors = windows.flatMap(({ anchors }) => [...anchors.values()]).filter(state => state !== null)
  const kept = keptFrom(catalog, firsts)
  const placed = keptFrom(catalog, new Map(timelinesOf(catalog).map(timeline => [timeline, 0])))
  // A file outside all histories, such as part of an unfinished snapshot, may still join one, so it expires by age.
  const isOver = (file: ArchiveFile): boolean => placed.has(file) ? !kept.has(file) : file.time <= now - policy.keepMs
  return { over: catalog.files.filter(isOver), anchors, now }
}

/**
 * Finds the retention window by walking back, in log order, through a history and those it replaced. The time between
 * two files counts as at most a day, and as nothing if the clock jumped backwards or into the future. So a wrong clock
 * cannot expire everything.
 */
function windowOf (usable: Catalog, head: Timeline, { keepMs, keepStates, wall }: Policy): Window {
  const anchors = new Map<Timeline, ArchivedSnapshot | null>()
  let [isOpen, lacksBeginning] = [false, false]
  const walks = new Map([[head, { age: 0, time: head.lastTime, states: keepStates }]])
  // The loop also visits the walks that it adds.
  for (const [timeline, walk] of walks) {
    let { age, time } = walk
    let oldEnough = -1
    for (const file of [...timeline.files].reverse()) {
      const jumpsToFuture = time > wall + DAY_MS && file.time <= wall
      if (!jumpsToFuture) age += Math.min(Math.max(0, time - file.time), DAY_MS)
      time = file.time
      if (age >= keepMs) oldEnough = Math.max(oldEnough, file.end.number)
    }
    const chains = usable.chains(timeline.history)
    const wanted = Math.min(oldEnough, chains.at(-walk.states)?.state.end.number ?? -1)
    const moments = momentsOf(usable, timeline)
    // If the retention limit falls in a gap, use the last restorable point before it.
    const before = moments.filter(({ fromPosition }) => fromPosition <= wanted).at(-1)
    const anchor = before === undefined ? null : plan(usable, { timeline, number: Math.min(wanted, before.toPosition) })
    anchors.set(timeline, anchor?.state ?? null)
    const last = moments.at(-1)
    isOpen ||= last === undefined || last.toPosition < timeline.newest ||
      last.fromPosition > (anchor?.state.end.number ?? timeline.oldest)
    if (anchor !== null) continue
    const first = moments[0]?.fromPosition ?? Infinity
    lacksBeginning ||= first > timeline.oldest ||
      timeline.files.some(({ kind, after }) => kind === 'log' && after.number < first)
    const states = Math.max(1, walk.states - chains.length)
    for (const old of timeline.predecessors) if (!walks.has(old)) walks.set(old, { age, time, states })
  }
  return { head, anchors, isOpen, lacksBeginning }
}

/** Whether `old` is abandoned: by plausible clocks, it ended before everything that this window retains. */
function hasOutlived ({ head, anchors, isOpen }: Window, old: Timeline, { keepMs, wall, own }: Policy): boolean {
  if (head === old || isOpen || head.lastTime > wall + DAY_MS || old.lastTime > wall - keepMs) return false
  // Keep `old` if it descends from `head`, or is the caller's own history.
  if (old.history.has(head.branch) || (own !== undefined && isIn(own, { line: old.branch, number: old.newest }))) {
    return false
  }
  const states = [...anchors.values()].filter(state => state !== null)
  return states.length > 0 && states.every(({ time }) => time > old.lastTime)
}

/** Returns the files that restore each history from its position in `firsts` onward, including overlapping files. */
function keptFrom (catalog: Catalog, firsts: Map<Timeline, number>): Set<ArchiveFile> {
  // Judge snapshot parts by the last one's position, because writes continue while a snapshot is taken.
  const ends = new Map(catalog.files.filter(({ isLast }) => isLast).map(({ id, end }) => [id, end]))
  const byLine = new Map<string, Timeline[]>()
  for (const timeline of firsts.keys()) {
    for (const line of timeline.history.keys()) put(byLine, line, timeline)
  }
  const pointOf = (file: ArchiveFile): Point => provenBy(file) ?? ends.get(file.id) ?? file.end
  for (;;) {
    const kept = catalog.files.filter(file => {
      const point = pointOf(file)
      // A log file or link that ends exactly at the oldest kept snapshot is not needed.
      const number = file.kind === 'log' || file.kind === 'link' ? point.number - 1 : point.number
      return byLine.get(point.line)?.some(timeline =>
        isIn(timeline.history, point) && number >= (firsts.get(timeline) as number))
    })
    // If a history includes an older snapshot kept for another history, keep its files from that snapshot on.
    const left = new Catalog(kept)
    let isClosed = true
    for (const [timeline, first] of firsts) {
      const oldest = first === 0 ? 0 : left.chains(left.historyOf(timeline.branch))[0]?.state.end.number ?? first
      if (oldest >= first) continue
      firsts.set(timeline, oldest)
      isClosed = false
    }
    if (isClosed) return new Set(kept)
  }
}
