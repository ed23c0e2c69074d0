import type { Catalog, ArchivedSnapshot } from './catalog.ts'
import type { ArchiveFile } from './names.ts'
import type { Timeline } from './timelines.ts'

/** A restore point in one history: a log position or a time. With neither, the newest known position. */
export interface Target {
  readonly timeline: Timeline
  readonly number?: number | undefined
  readonly time?: number | undefined
}

/** The snapshot and log files that restore one point. */
export interface Plan {
  readonly timeline: Timeline
  readonly state: ArchivedSnapshot
  readonly logs: readonly ArchiveFile[]
  readonly until: { readonly time: number, readonly number: number }
}

/** A range in which every position and time can be restored. */
export interface Moments {
  from: Date
  to: Date
  fromPosition: number
  toPosition: number
}

/**
 * Selects the files that restore `target`; null if impossible. `catalog` has only usable files, while the timeline
 * includes damaged ones, which still prove that their writes happened.
 */
export function plan (catalog: Catalog, target: Target): Plan | null {
  const { timeline, time = Infinity } = target
  const number = target.number ?? timeline.newest
  const chain = catalog
    .chains(timeline.history)
    .filter(({ state }) => state.time <= time && state.end.number <= number)
    .pop()
  if (chain === undefined) return null
  const { state, last } = chain
  if (target.time === undefined ? last.end.number < number : !reaches(timeline, last, time)) return null
  const followed = chain.logs()
  // Keep each file whose predecessor ends before the restore point.
  const logs = followed.filter((log, i) => {
    const before = followed[i - 1] ?? state
    return before.time <= time && before.end.number < number
  })
  return { timeline, state, logs, until: { time, number: Math.min(number, last.end.number) } }
}

/** Whether the files up to `last` contain every write made by `time`. */
function reaches ({ files, newest, successors }: Timeline, last: ArchiveFile, time: number): boolean {
  // Later files may have the same time: log time stalls after a clock was ahead.
  if (time <= last.time) return !files.some(file => file.end.number > last.end.number && file.time <= time)
  // The data did not change between the history's end and the restore that replaced it.
  return last.end.number >= newest && successors.some(({ firstTime }) => time < firstTime)
}

/** Returns the restorable ranges of a history, oldest first. */
export function momentsOf (catalog: Catalog, { history }: Timeline): Moments[] {
  const all: Moments[] = []
  for (const { state, last: { time, end } } of catalog.chains(history)) {
    const before = all.at(-1)
    if (before !== undefined && before.toPosition >= state.end.number) {
      Object.assign(before, { to: new Date(Math.max(time, before.to.getTime())), toPosition: end.number })
    } else {
      const from = new Date(state.time)
      all.push({ from, to: new Date(time), fromPosition: state.end.number, toPosition: end.number })
    }
  }
  return all
}

export function covers (moments: readonly Moments[], position: number): boolean {
  return moments.some(({ fromPosition, toPosition }) => fromPosition <= position && position <= toPosition)
}

export function filesOf ({ state, logs }: Plan): ArchiveFile[] {
  return [...state.parts, ...logs]
}
