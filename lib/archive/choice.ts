import { codes, ReplicatorError } from '../base/errors.ts'
import type { Catalog, State } from './catalog.ts'
import type { ArchiveFile } from './names.ts'

/**
 * The moment to restore: a time, or a number of the log (in a certain history, if `line` names one). Neither: the
 * newest.
 */
export interface Wish {
  readonly time?: number
  readonly number?: number
  readonly line?: string
}

/** How to restore it: a state, and the writes of its history from there to that moment. */
export interface Choice {
  readonly branch: string
  readonly state: State
  readonly logs: readonly ArchiveFile[]
  readonly until: { readonly time: number, readonly number: number }
}

/** A history that the archive has. Its moments are those that can be restored. */
export interface Branch {
  /** The name of its log at the end. */
  branch: string
  moments: Array<{ from: Date, to: Date, fromPosition: number, toPosition: number }>
  /** The last position of which there is a file. Beyond the last moment: files before it are missing. */
  newest: number
}

/** The one that ends last comes last. */
export function branchesOf (catalog: Catalog): Branch[] {
  const branches = catalog.heads.map(({ line: branch }) => {
    const moments: Branch['moments'] = []
    for (const { state, last: { time, end } } of catalog.stretches(catalog.historyOf(branch))) {
      const last = moments[moments.length - 1]
      if (last !== undefined && last.toPosition >= state.end.number) {
        Object.assign(last, { to: new Date(Math.max(time, last.to.getTime())), toPosition: end.number })
      } else {
        moments.push({
          from: new Date(state.time),
          to: new Date(time),
          fromPosition: state.end.number,
          toPosition: end.number
        })
      }
    }
    return { branch, moments, newest: catalog.newestOf(branch) }
  })
  const endOf = ({ moments }: Branch): number => moments[moments.length - 1]?.to.getTime() ?? 0
  return branches.filter(({ moments }) => moments.length > 0).sort((a, b) => endOf(a) - endOf(b))
}

/** Nothing is missing between the first moment and the last. */
export function isWhole (branches: readonly Branch[]): boolean {
  return branches.length > 0 && branches.every(({ moments, newest }) => {
    return moments.length === 1 && (moments[0]?.toPosition ?? 0) >= newest
  })
}

/**
 * Throws if the caller has to choose a branch, or the archive lacks the moment. `all`: the catalog with the damaged
 * files, too.
 */
export function choose (catalog: Catalog, wish: Wish, branch: string | undefined, all = catalog): Choice {
  const branches = branchesOf(catalog)
  const named = branches.filter(({ branch: name }) => branch === undefined || name === branch)
  // Its log may have got another name since, as it does when the cluster goes on in a new epoch.
  const wanted = named.length > 0
    ? named
    : branches.filter(({ branch: name }) => catalog.historyOf(name).has(branch as string))
  const found = wanted.map(({ branch }) => offer(catalog, branch, wish, all)).filter(choice => choice !== null)
  const whole = found.filter(({ isShort }) => !isShort)
  if (whole.length === 0) {
    const there = branch === undefined || wanted.length === 0 ? branches : wanted
    const isNewest = wish.time === undefined && wish.number === undefined && there.length > 0
    throw new ReplicatorError(
      codes.archiveGap,
      (isNewest
        ? 'The newest writes cannot be restored, since files before them are missing: ' +
          "choose an earlier moment with the option 'to'. "
        : 'The archive does not have that moment. ') + `It has: ${describe(there)}`
    )
  }
  // A history that was given up before the time in question had a state then, too.
  if (new Set(found.map(({ state, logs }) => [state.end.number, logs[logs.length - 1]?.name].join())).size > 1) {
    throw new ReplicatorError(
      codes.archiveForked,
      "There are several histories, and they differ at that moment: choose one with the option 'branch'. " +
        `The archive has: ${describe(branches)}`
    )
  }
  return whole[0] as Choice
}

function offer (
  catalog: Catalog, branch: string, { time = Infinity, number = Infinity, line }: Wish, all: Catalog
): Choice & { readonly isShort: boolean } | null {
  const history = catalog.historyOf(branch)
  if (line !== undefined && number > (history.get(line) ?? -1)) return null
  const stretch = catalog
    .stretches(history)
    .filter(({ state }) => state.time <= time && state.end.number <= number)
    .pop()
  if (stretch === undefined) return null
  const { state, last: { end, time: lastTime } } = stretch
  const followed = stretch.logs()
  // Each file whose predecessor ends before that moment.
  const logs = followed.filter((log, i) => {
    const before = followed[i - 1] ?? state
    return before.time <= time && before.end.number < number
  })
  const least = number < Infinity || time < Infinity ? number : all.newestOf(branch)
  const isShort = (least < Infinity && least > end.number) || (time < Infinity && time > lastTime)
  return { branch, state, logs, until: { time, number: Math.min(number, end.number) }, isShort }
}

function describe (branches: readonly Branch[]): string {
  const texts = branches.flatMap(({ branch, moments }) => moments.map(({ from, to, fromPosition, toPosition }) =>
    `${from.toISOString()} to ${to.toISOString()} (positions ${fromPosition} to ${toPosition}, branch ${branch})`))
  return texts.length === 0 ? 'nothing that is whole' : texts.join('; ')
}
