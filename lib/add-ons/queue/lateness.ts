/**
 * Computes from a queue's keys how long its oldest job has been due. See `spec/queues.md`, "Lateness".
 *
 * In a band, jobs are sorted by the time at which they become claimable. A group's first job, and the replacement of a
 * failed job, represent older work, so their keys end with a *lateness mark* holding the original due time.
 */
import { dueKeyOf, groupPrefix, groupPrefixAt, tagOf } from './job.ts'
import { timeOf, timingOf } from './storage.ts'

export interface Lateness {
  /** When the job was first due. */
  readonly since?: number | undefined
  /** Whether the job replaces a failed one, directly or indirectly. */
  readonly isFailing?: boolean
}

/** The key suffix of a job that has replaced a failed job. Such a job counts as late even while it runs. */
const FAILING = 'failing'
/**
 * A group whose first job has started is late only from when its second job is due. Finding that time costs a read, so
 * the first job's due time serves as an estimate until it is this far in the past.
 */
const CHECK_THRESHOLD_MS = 60_000
/** The maximum number of jobs to read when computing how late groups are. Each read downloads a payload. */
const CHECKS_MAX = 16

/** Builds the key suffix that records the original due time; empty unless the job has a group or `isFailing`. */
export function latenessMark (since: number, isFailing: boolean, group: string | undefined): string {
  if (isFailing) return `@${Math.floor(since)}-${FAILING}`
  return group === undefined ? '' : `@${Math.floor(since)}-${tagOf(groupPrefix(group))}`
}

/** Extracts the key suffix that records a job's original due time; empty if there is none. */
export function latenessMarkAt (key: string): string {
  const at = key.lastIndexOf('@')
  return at === -1 ? '' : key.slice(at)
}

export function latenessAt (key: string): Lateness & { readonly tag?: string | undefined } {
  const [, since, tag] = /@(\d+)-(\w+)$/.exec(key) ?? []
  return since === undefined ? {} : { since: Number(since), isFailing: tag === FAILING, tag }
}

/** Finds the oldest due time from job keys, given in any order. */
export class OldestDue {
  #oldest = Infinity
  /** The key of each group's second job, by group prefix. */
  readonly #secondJobs = new Map<string, string>()
  /** For each group whose first job is running or awaiting a retry: that job's original due time, by group hash. */
  readonly #begun = new Map<string, number>()

  onTime (time: number): void {
    this.#oldest = Math.min(this.#oldest, time)
  }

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
   * Estimates the oldest due time, or Infinity. `hasAllGroups` says whether all waiting keys were scanned; if not,
   * every group is assumed to have more jobs waiting. `readDue` fetches the due time of the job with a given key.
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
