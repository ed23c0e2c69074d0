/**
 * Tells from keys how late a queue is. See `spec/queues.md`, "Lateness".
 *
 * A due key has the time at which its job has entered its band. Two kinds of jobs stand for older work, so their due
 * keys and running keys end with a *lateness mark*: the first job of a group, and a job that has replaced a failed one.
 */
import { dueKeyOf, groupPrefix, groupPrefixAt, tagOf } from './job.ts'
import { timeOf, timingOf } from './storage.ts'

export interface Lateness {
  /** When the job was first due. */
  readonly since?: number | undefined
  /** It has replaced a job that had failed, or one that had done so. */
  readonly isFailing?: boolean
}

/** Stands where a mark otherwise has the tag of the group. */
const FAILING = 'failing'
/** A group that seems at least this late is checked by reading its second job, which may have been due much later. */
const CHECK_THRESHOLD_MS = 60_000
/** So many groups are checked, because each check downloads a payload. */
const CHECKS_MAX = 16

/** Empty for a job that needs none. */
export function latenessMark (since: number, isFailing: boolean, group: string | undefined): string {
  if (isFailing) return `@${Math.floor(since)}-${FAILING}`
  return group === undefined ? '' : `@${Math.floor(since)}-${tagOf(groupPrefix(group))}`
}

/** The mark of a place in a band, or of a running key; empty if it has none. */
export function latenessMarkAt (key: string): string {
  const at = key.lastIndexOf('@')
  return at === -1 ? '' : key.slice(at)
}

export function latenessAt (key: string): Lateness & { readonly tag?: string | undefined } {
  const [, since, tag] = /@(\d+)-(\w+)$/.exec(key) ?? []
  return since === undefined ? {} : { since: Number(since), isFailing: tag === FAILING, tag }
}

/** Collects keys in any order, and finds the earliest time from which one of their jobs is late. */
export class OldestDue {
  #oldest = Infinity
  /** By the prefix of its group, the place of each job that is next after a first one. */
  readonly #secondJobs = new Map<string, string>()
  /** By the tag of its group, when a first job was due that runs or waits for a retry. */
  readonly #begun = new Map<string, number>()

  onTime (time: number): void {
    this.#oldest = Math.min(this.#oldest, time)
  }

  /** A place in the sublevel `waiting`. */
  onWaiting (place: string): void {
    const prefix = groupPrefixAt(place)
    const dueKey = dueKeyOf(place)
    if (prefix !== undefined && place <= (this.#secondJobs.get(prefix) ?? place)) this.#secondJobs.set(prefix, place)
    if (dueKey === undefined) return
    this.onTime(timeOf(dueKey))
    this.#onMarked(dueKey, timingOf(dueKey) === 'corrected')
  }

  onRunning (key: string): void {
    this.#onMarked(key, true)
  }

  /**
   * Infinity if no job is late. Unless `hasAllGroups`, any group may have further jobs. `readDue` tells when the job
   * at a place behind another is due.
   */
  async result (hasAllGroups: boolean, now: number, readDue: (place: string) => Promise<number>): Promise<number> {
    const seconds = new Map([...this.#secondJobs].map(([prefix, place]) => [tagOf(prefix), place]))
    const groups = [...this.#begun].filter(([tag]) => !hasAllGroups || seconds.has(tag)).sort((a, b) => a[1] - b[1])
    let oldest = this.#oldest
    for (const [i, [tag, since]] of groups.entries()) {
      if (since >= oldest) break
      const second = seconds.get(tag)
      if (second === undefined || i === CHECKS_MAX || now - since < CHECK_THRESHOLD_MS) return since
      oldest = Math.min(oldest, Math.max(since, await readDue(second)))
    }
    return oldest
  }

  #onMarked (key: string, hasBegun: boolean): void {
    const { since, isFailing = false, tag = '' } = latenessAt(key)
    if (since === undefined) return
    if (isFailing || !hasBegun) this.onTime(since)
    else this.#begun.set(tag, Math.min(since, this.#begun.get(tag) ?? Infinity))
  }
}
