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
  /** The clock of this machine. It never makes a file older than the archive's own times do. */
  readonly wall: number
  /** The history of the caller's log, if it has one: that one has not been given up. */
  readonly own?: History | undefined
}

export interface Retention {
  /** The files that no retained moment needs. */
  readonly over: readonly ArchiveFile[]
  /** The oldest states that are kept: if one of them is damaged, an older one has to stay. */
  readonly anchors: readonly ArchivedSnapshot[]
  /** The present, by the times in the archive. */
  readonly now: number
}

/** What a current history retains of itself, and of those that it has replaced. */
interface Window {
  readonly head: Timeline
  /** The state from which on each is retained. Null: all of it. */
  readonly anchors: ReadonlyMap<Timeline, ArchivedSnapshot | null>
  /** It has a gap, which a file that comes late may close. */
  readonly isOpen: boolean
  /** It is retained beyond its first state, and there was more before that: any other history may have it. */
  readonly lacksBeginning: boolean
}

/** `usable`: the catalog without the files that are known to be damaged. */
export function retain (catalog: Catalog, usable: Catalog, policy: Policy): Retention {
  const all = timelinesOf(catalog).filter(isCurrent).map(head => windowOf(usable, head, policy))
  const live = all.filter(window => !all.some(other => hasOutlived(other, window.head, policy)))
  // What looks like a history that has ended may be the missing piece of another.
  const windows = all.filter(window =>
    live.includes(window) || live.some(({ isOpen, head }) => isOpen && window.head.newest <= head.newest))
  const firsts = new Map<Timeline, number>()
  for (const [timeline, state] of windows.flatMap(({ anchors }) => [...anchors])) {
    firsts.set(timeline, Math.min(firsts.get(timeline) ?? Infinity, state?.end.number ?? 0))
  }
  const plausible = windows.filter(({ head }) => head.lastTime <= policy.wall + DAY_MS)
  const now = Math.max(0, ...(plausible.length > 0 ? plausible : windows).map(({ head }) => head.lastTime))
  // This ends when the gap is older than what is retained.
  if (plausible.some(window => window.lacksBeginning && live.includes(window))) return { over: [], anchors: [], now }
  const anchors = windows.flatMap(({ anchors }) => [...anchors.values()]).filter(state => state !== null)
  const kept = keptFrom(catalog, firsts)
  const placed = keptFrom(catalog, new Map(timelinesOf(catalog).map(timeline => [timeline, 0])))
  // A file outside of all histories, such as a part of an unfinished state, may still get its place.
  const isOver = (file: ArchiveFile): boolean => placed.has(file) ? !kept.has(file) : file.time <= now - policy.keepMs
  return { over: catalog.files.filter(isOver), anchors, now }
}

/**
 * Walks back from the end of a history, in the order of the log, and on through those that it has replaced. Between two
 * files a day passes at most, and none where the clock jumps backwards or into the future: a wrong clock does not make
 * everything old.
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
    // If the oldest moment to retain lies in a gap, the one before the gap stands for it.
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

/** Whether `old` was given up: it ended before all that another history retains, by a clock that can be believed. */
function hasOutlived ({ head, anchors, isOpen }: Window, old: Timeline, { keepMs, wall, own }: Policy): boolean {
  if (head === old || isOpen || head.lastTime > wall + DAY_MS || old.lastTime > wall - keepMs) return false
  // It went on from the other one, or it is being written.
  if (old.history.has(head.branch) || (own !== undefined && isIn(own, { line: old.branch, number: old.newest }))) {
    return false
  }
  const states = [...anchors.values()].filter(state => state !== null)
  return states.length > 0 && states.every(({ time }) => time > old.lastTime)
}

/** The files of these histories from these positions on: the plans of all later moments, and what overlaps them. */
function keptFrom (catalog: Catalog, firsts: Map<Timeline, number>): Set<ArchiveFile> {
  // Writes go on while a state is copied: its first parts may end long before it does.
  const ends = new Map(catalog.files.filter(({ isLast }) => isLast).map(({ id, end }) => [id, end]))
  const byLine = new Map<string, Timeline[]>()
  for (const timeline of firsts.keys()) {
    for (const line of timeline.history.keys()) put(byLine, line, timeline)
  }
  const pointOf = (file: ArchiveFile): Point => provenBy(file) ?? ends.get(file.id) ?? file.end
  for (;;) {
    const kept = catalog.files.filter(file => {
      const point = pointOf(file)
      // A log or a link that ends at the first state only leads there.
      const number = file.kind === 'log' || file.kind === 'link' ? point.number - 1 : point.number
      return byLine.get(point.line)?.some(timeline =>
        isIn(timeline.history, point) && number >= (firsts.get(timeline) as number))
    })
    // A history may reach an older state that stays for another one: then the files from there on stay, too.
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
