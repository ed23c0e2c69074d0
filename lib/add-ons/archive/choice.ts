// Chooses the history to restore, and reports missing or ambiguous restore points.
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Catalog } from './catalog.ts'
import { isIn } from './catalog.ts'
import type { Moments, Plan } from './plan.ts'
import { momentsOf, plan } from './plan.ts'
import type { Timeline } from './timelines.ts'
import { isCurrent, sharedUntil, timelinesOf } from './timelines.ts'

/**
 * The requested restore point: a time, or a log position (`number`) with an optional history id (`line`). With neither,
 * the newest point.
 */
export interface RestoreRequest {
  readonly time?: number
  readonly number?: number
  readonly line?: string
  readonly branch?: string | undefined
}

export interface Checkpoint {
  name: string
  time: Date
  position: number
}

/** One history in the archive. */
export interface Branch {
  /** The branch's name: its newest history id. */
  branch: string
  /** The restorable ranges. Empty if the branch has no complete snapshot. */
  moments: Moments[]
  /** The last position that any file reaches. If it is beyond `moments`, files are missing. */
  newest: number
  /** The first position at which a file ends. If it precedes `moments`, a snapshot is missing. */
  oldest: number
  /** The restorable checkpoints, oldest first. */
  checkpoints: Checkpoint[]
  /** Whether a restored database has superseded this branch with a new one. */
  replaced: boolean
}

/** Whether there are branches, and each is restorable from its first file to its last. */
export function hasNoGaps (branches: readonly Branch[]): boolean {
  return branches.length > 0 && branches.flatMap(gapsOf).length === 0
}

/** Returns a message for each gap in a branch. */
export function gapsOf ({ branch, moments, newest, oldest }: Branch): string[] {
  if (moments.length === 0) return [`Branch ${branch} has no complete snapshot: nothing of it can be restored`]
  const lacks = (from: number, to: number): string => `Branch ${branch} lacks files between positions ${from} and ${to}`
  const [first, last] = [moments[0], moments.at(-1)] as [Moments, Moments]
  return [
    ...oldest < first.fromPosition ? [`Branch ${branch} lacks a snapshot before position ${first.fromPosition}`] : [],
    ...moments.slice(1).map(({ fromPosition }, i) => lacks((moments[i] as Moments).toPosition, fromPosition)),
    ...newest > last.toPosition ? [lacks(last.toPosition, newest)] : []
  ]
}

/** Returns the histories that match a branch name; all if it is undefined. */
export function timelinesNamed (catalog: Catalog, branch: string | undefined): readonly Timeline[] {
  const all = timelinesOf(catalog)
  const named = all.filter(timeline => branch === undefined || timeline.branch === branch)
  // The branch may have a newer id by now, as after a view change.
  return named.length > 0 ? named : all.filter(({ history }) => history.has(branch as string))
}

/**
 * Plans a restore. Throws if the archive lacks the restore point, or the caller must choose a branch. A time may yield
 * several plans: read their files, then call `assertAgreed()`.
 */
export function choose (catalog: Catalog, request: RestoreRequest, usable = catalog): [Plan, ...Plan[]] {
  const { time, number } = request
  const meant = candidatesFor(catalog, request)
  const [first, ...others] = meant.flatMap(timeline => plan(usable, { timeline, time, number }) ?? [])
  const isNewest = time === undefined && number === undefined
  const lacksState = ({ history }: Timeline): boolean => usable.chains(history).length === 0
  // A history without a snapshot may be the continuation of another, after a missing file.
  if (first === undefined || (isNewest && meant.some(lacksState))) {
    const named = timelinesNamed(catalog, request.branch)
    throw new ReplicatorError(
      codes.archiveGap,
      (isNewest && meant.length > 0
        ? 'The newest writes cannot be restored, since files before them are missing: ' +
          "choose an earlier moment with the option 'to', or a history with 'branch'. "
        : 'The archive does not have that moment. ') +
        `It has: ${describe(usable, named.length > 0 ? named : timelinesOf(catalog))}`
    )
  }
  if (time !== undefined) return [first, ...others]
  const differs = (other: Timeline): boolean => sharedUntil(first.timeline, other) < (number ?? Infinity)
  if (meant.some(differs)) throw forkedError(catalog, usable)
  return [first]
}

/** Throws unless all candidate histories had the same data at the requested time. `ends`: each plan's last position. */
export function assertAgreed (catalog: Catalog, request: RestoreRequest, ends: ReadonlyMap<Timeline, number>): void {
  const { time } = request
  const [[chosen, number]] = [...ends] as [[Timeline, number]]
  const differs = (other: Timeline): boolean => {
    const shared = sharedUntil(chosen, other)
    if (ends.has(other)) return ends.get(other) !== number || shared < number
    if (time === undefined || other.firstTime > time) return false
    if (other.lastTime >= time) return true
    if (!isCurrent(other)) return false
    // `other` ended before that time. It is still a candidate if the chosen history had not yet diverged from it, or
    // ran concurrently.
    return shared > 0 ? other.newest > number && shared >= number : other.lastTime >= chosen.firstTime
  }
  if (candidatesFor(catalog, request).some(differs)) throw forkedError(catalog, catalog)
}

function candidatesFor (catalog: Catalog, { branch, time, number, line }: RestoreRequest): readonly Timeline[] {
  const named = timelinesNamed(catalog, branch)
  if (number === undefined) return time === undefined && branch === undefined ? named.filter(isCurrent) : named
  if (line !== undefined) return named.filter(({ history }) => isIn(history, { line, number }))
  return named.filter(({ files: [first], oldest, newest }) =>
    number <= newest && number >= (first?.kind === 'log' ? first.after.number + 1 : oldest))
}

function forkedError (catalog: Catalog, usable: Catalog): Error {
  return new ReplicatorError(
    codes.archiveForked,
    "There are several histories, and they differ at that moment: choose one with the option 'branch'. " +
      `The archive has: ${describe(usable, timelinesOf(catalog))}`
  )
}

/** The most branches listed in an error. A container that restores at every start creates many. */
const DESCRIBED_MAX = 20

function describe (usable: Catalog, timelines: readonly Timeline[]): string {
  const texts = timelines.slice(-DESCRIBED_MAX).flatMap(timeline =>
    momentsOf(usable, timeline).map(({ from, to, fromPosition, toPosition }) =>
      `${from.toISOString()} to ${to.toISOString()} ` +
      `(positions ${fromPosition} to ${toPosition}, branch ${timeline.branch})`))
  if (timelines.length > DESCRIBED_MAX) texts.unshift(`${timelines.length - DESCRIBED_MAX} earlier branches`)
  return texts.length === 0 ? 'nothing that can be restored' : texts.join('; ')
}
