// Which history a caller means, and what it is told if that is not clear.
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Catalog } from './catalog.ts'
import { isIn } from './catalog.ts'
import type { Moments, Plan } from './plan.ts'
import { momentsOf, plan } from './plan.ts'
import type { Timeline } from './timelines.ts'
import { isCurrent, sharedUntil, timelinesOf } from './timelines.ts'

/**
 * The moment to restore: a time, or a number of the log (in a certain history, if `line` names one). Neither: the
 * newest.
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

/** A history that the archive has. */
export interface Branch {
  /** The name of its log at the end. */
  branch: string
  /** Those that can be restored. None if it has lost its only snapshot. */
  moments: Moments[]
  /** The last position of which there is a file. Beyond the last moment: files before it are missing. */
  newest: number
  /** The first such position. Before the first moment: a snapshot is missing. */
  oldest: number
  /** Those that can be restored, the oldest first. */
  checkpoints: Checkpoint[]
  /** A database was restored and went on in its place, as another branch. */
  replaced: boolean
}

/** Nothing is missing between the first file of each history and its last. */
export function hasNoGaps (branches: readonly Branch[]): boolean {
  return branches.length > 0 && branches.flatMap(gapsOf).length === 0
}

/** What a history lacks, in words. */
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

/** The histories that this name stands for; all without one. */
export function timelinesNamed (catalog: Catalog, branch: string | undefined): readonly Timeline[] {
  const all = timelinesOf(catalog)
  const named = all.filter(timeline => branch === undefined || timeline.branch === branch)
  // Its log may have got another name since, as it does when the cluster goes on in a new epoch.
  return named.length > 0 ? named : all.filter(({ history }) => history.has(branch as string))
}

/**
 * The plan for a wish. Throws if the archive lacks the moment, or the caller has to choose a branch. For a time there
 * may be several: only their files tell whether they differ, and then `assertAgreed()`.
 */
export function choose (catalog: Catalog, request: RestoreRequest, usable = catalog): [Plan, ...Plan[]] {
  const { time, number } = request
  const meant = candidatesFor(catalog, request)
  const [first, ...others] = meant.flatMap(timeline => plan(usable, { timeline, time, number }) ?? [])
  const isNewest = time === undefined && number === undefined
  const lacksState = ({ history }: Timeline): boolean => usable.chains(history).length === 0
  // A history without a state may be the rest of the other one, behind a file that is missing.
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

/** Throws unless all histories had the same data at that time. `ends`: the last write of each plan. */
export function assertAgreed (catalog: Catalog, request: RestoreRequest, ends: ReadonlyMap<Timeline, number>): void {
  const { time } = request
  const [[chosen, number]] = [...ends] as [[Timeline, number]]
  const differs = (other: Timeline): boolean => {
    const shared = sharedUntil(chosen, other)
    if (ends.has(other)) return ends.get(other) !== number || shared < number
    if (time === undefined || other.firstTime > time) return false
    if (other.lastTime >= time) return true
    if (!isCurrent(other)) return false
    // It had ended. It may be meant if the chosen one had not gone on without it yet, or ran beside it.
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

/** A container that restores at each start leaves a history each time. */
const DESCRIBED_MAX = 20

function describe (usable: Catalog, timelines: readonly Timeline[]): string {
  const texts = timelines.slice(-DESCRIBED_MAX).flatMap(timeline =>
    momentsOf(usable, timeline).map(({ from, to, fromPosition, toPosition }) =>
      `${from.toISOString()} to ${to.toISOString()} ` +
      `(positions ${fromPosition} to ${toPosition}, branch ${timeline.branch})`))
  if (timelines.length > DESCRIBED_MAX) texts.unshift(`${timelines.length - DESCRIBED_MAX} earlier branches`)
  return texts.length === 0 ? 'nothing that is whole' : texts.join('; ')
}
