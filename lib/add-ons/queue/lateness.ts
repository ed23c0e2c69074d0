/**
 * Computes from a queue's keys how long its oldest job has been due. See `spec/queues.md`, "Lateness".
 *
 * A waiting job's key begins with the time at which it becomes claimable. A group's first job, and the replacement of a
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

/** A key suffix for the replacement of a failed job. The replacement counts as late even while running. */
const FAILING = 'failing'
/**
 * Below this lateness, a group's lateness is only estimated, from the due time of its first job. Once that job has
 * started, the exact value depends on the second job's due time, which costs a read.
 */
const CHECK_THRESHOLD_MS = 60_000
/** The most groups whose second job is read for its due time, since each read downloads a payload. */
const CHECKS_MAX = 16

/** Builds the key suffix that records the original due time; empty if unneeded. */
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
   * Returns the oldest due time, or Infinity. Pass false for `hasAllGroups` after a partial scan of the waiting keys,
   * to assume that every group has a second job waiting. `readDue` reads the due time of a group's second job.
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
