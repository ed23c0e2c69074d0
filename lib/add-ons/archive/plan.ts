import type { Catalog, ArchivedSnapshot } from './catalog.ts'
import type { ArchiveFile } from './names.ts'
import type { Timeline } from './timelines.ts'

/** A moment of one history: a position of the log, or a time. Neither: the newest that any file proves. */
export interface Target {
  readonly timeline: Timeline
  readonly number?: number | undefined
  readonly time?: number | undefined
}

/** How to restore it: a state, and the writes from there to that moment. */
export interface Plan {
  readonly timeline: Timeline
  readonly state: ArchivedSnapshot
  readonly logs: readonly ArchiveFile[]
  readonly until: { readonly time: number, readonly number: number }
}

/** Each position and each time from the first to the last can be restored. */
export interface Moments {
  from: Date
  to: Date
  fromPosition: number
  toPosition: number
}

/**
 * The files that restore `target`; null if there are none. `catalog` has the files that can be used. The timeline comes
 * from all names, so a file that is damaged still proves that its writes were made.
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
  // Each file whose predecessor ends before that moment.
  const logs = followed.filter((log, i) => {
    const before = followed[i - 1] ?? state
    return before.time <= time && before.end.number < number
  })
  return { timeline, state, logs, until: { time, number: Math.min(number, last.end.number) } }
}

/** Whether the files up to `last` have what was written by that time. */
function reaches ({ files, newest, successors }: Timeline, last: ArchiveFile, time: number): boolean {
  // The time of the log stands still after a clock was ahead.
  if (time <= last.time) return !files.some(file => file.end.number > last.end.number && file.time <= time)
  // Between its end and the restore that replaced it, the data stayed as they were.
  return last.end.number >= newest && successors.some(({ firstTime }) => time < firstTime)
}

/** The targets for which there is a plan, the oldest first. */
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
