/**
 * The stored form of a job. See `spec/queues.md`, "Layout".
 *
 * - A *job key* (`place`) is a job's key within its sublevel.
 * - A *band* is a key range from which workers claim jobs, sorted by *due key*: the due time and a unique suffix.
 * - A *dying* job has failed for good. It is claimed only to run `onDead`, if any, and to become a dead letter.
 */
import { isPlain, parseObject } from './storage.ts'
import type { DeadJob } from './types.ts'

/** The fields that only the queue itself reads. */
interface Bookkeeping {
  /**
   * A key or timestamp, which every version of this package removes when the job becomes claimable. By job state:
   *
   * - running: the key under which the job waited
   * - blocked by another job: the time from which this job can count as late
   * - dead: the suffix of the dead letter's cursor
   */
  readonly dueKey: string
  /** When a delayed job is due, while it waits behind another job. */
  readonly dueAt: number
  /** The job's position in its group. */
  readonly sequence: number
  readonly replace: true
  /** The number of consecutive crashes of the job's workers. */
  readonly crashes: number
  /** The number of crashed attempts that do not count against the limit, because another job may be to blame. */
  readonly excused: number
  /** The number of `onDead` failures. Its presence, even as 0, marks a job whose handler will not run again. */
  readonly onDeadFailures: number
  /** Set if the job's id may have dead letters. A success is then recorded, so that `get()` hides the dead letters. */
  readonly hasDeaths: true
  /** The real job id. Present in dead letters where version 0.7.0 overwrote `id` with the dead letter's key. */
  readonly ownId: string
}

type Fields = DeadJob & Bookkeeping
export type JobChange = { readonly [Name in Exclude<keyof Fields, 'id' | 'attempts'>]?: Fields[Name] | undefined }
export type StoredJob = JobChange & Pick<DeadJob, 'id' | 'attempts'>

/** The name of the default band, the sublevel `due`. */
export const PLAIN = ''
/** After this many crashes in a row, a job is a *suspect*. After one more, it runs as its worker's only job. */
export const SUSPECT_CRASHES = 2
/** Separates the job id from the suffix in a dead letter's cursor. */
export const DEATH_SEPARATOR = '\0death\0'
/**
 * A key suffix for a job in the sublevel `due` that only waits to become a dead letter. A field in the value would not
 * do: version 0.6.0 keeps unknown fields when it revives a job.
 */
const DYING_MARK = '~dying'

/**
 * The isolation level of a crash suspect, as stored in its key. An `'apart'` job may run beside ordinary jobs, but
 * needs the suspect lock. An `'alone'` job runs as its worker's only job.
 */
export type SuspectClass = 'apart' | 'alone'

/** Parses a job. An invalid value becomes a job without attempts left, so it dies instead of blocking its band. */
export function parseJob (key: string, text: string): StoredJob {
  const job = parseObject(text)
  if (typeof job?.id === 'string' && Number.isSafeInteger(job.attempts)) return job as StoredJob
  return { id: key, payload: text, attempts: Number.MAX_SAFE_INTEGER, error: 'The stored value is no job' }
}

/** Parses a waiting job, and restores the `onDeadFailures` that `encodeWaiting()` has moved into its key. */
export function parseWaiting (place: string, text: string): StoredJob {
  const job = parseJob(place, text)
  return isPlain(place) && place.includes(DYING_MARK) ? { ...job, onDeadFailures: 0 } : job
}

/** Whether the job with this entry in the id index may be waiting only for `onDead`. Read the job to be sure. */
export function mayBeDyingAt (place: string): boolean {
  return place.startsWith('>') || place.startsWith('/lane/') || (isPlain(place) && place.includes(DYING_MARK))
}

/** Returns the key (without the sublevel prefix) and the value for storing a job where workers can claim it. */
export function encodeWaiting (job: StoredJob, dueKey: string): [place: string, job: StoredJob] {
  const band = bandOf(job)
  if (band !== PLAIN) return [bandPrefix(band) + dueKey, job]
  const marks = (isDying(job) ? DYING_MARK : '') + (isSuspect(job) ? `~${suspectClassOf(job)}` : '')
  return [dueKey + marks, { ...job, onDeadFailures: undefined }]
}

export function suspectClassAt (place: string): SuspectClass | undefined {
  const pattern = isPlain(place) ? /~(apart|alone)$/ : /^\/lane\/(apart|alone)\//
  return pattern.exec(place)?.[1] as SuspectClass | undefined
}

export function publicJob (stored: StoredJob): DeadJob {
  const { dueKey, dueAt, sequence, replace, crashes, excused, onDeadFailures, hasDeaths, ownId, ...job } = stored
  return (ownId === undefined ? job : { ...job, id: ownId }) as DeadJob
}

export const spentAttempts = ({ attempts, excused = 0 }: StoredJob): number => attempts - excused
export const isDying = (job: StoredJob): boolean => job.onDeadFailures !== undefined
export const isSuspect = ({ crashes = 0 }: JobChange): boolean => crashes >= SUSPECT_CRASHES
export const suspectClassOf = ({ crashes = 0 }: JobChange): SuspectClass =>
  crashes > SUSPECT_CRASHES ? 'alone' : 'apart'

/**
 * Whether the job is a crash suspect that must not run concurrently with other suspects. A job with only two crashes is
 * exempt if it has an attempt to spare and is not waiting for `onDead`, since the crashes may have had an external
 * cause.
 */
export function isExclusive (job: StoredJob, attempts: number): boolean {
  return isSuspect(job) && (suspectClassOf(job) === 'alone' || isDying(job) || job.attempts >= attempts)
}

/** Gives back the attempt that the job's claim has spent, if any. */
export function refunded (job: StoredJob): StoredJob {
  return isDying(job) ? job : { ...job, attempts: job.attempts - 1 }
}

/**
 * Chooses a job's band. A job with a priority, a group, `replace` or a failed `onDead` gets its priority's band. If
 * such a job, or one with `excused` attempts, is a suspect, it gets the band of its `SuspectClass`. All other jobs get
 * `PLAIN`, the only band that workers of version 0.6.0 read.
 */
export function bandOf (job: JobChange): string {
  const { priority = 0, group, replace, excused = 0, onDeadFailures = 0 } = job
  const needsBand = priority !== 0 || (group ?? replace) !== undefined || onDeadFailures > 0
  if (isSuspect(job) && (needsBand || excused > 0)) return suspectClassOf(job)
  return needsBand ? String(priority) : PLAIN
}

export const bandPrefix = (band: string): string => band === PLAIN ? '' : `/lane/${band}/`
/** The key prefix of the jobs behind a group's first. JSON quoting keeps it from matching another group's keys. */
export const groupPrefix = (group: string): string => `/group/${JSON.stringify(group)}/`

/** Extracts the `groupPrefix()` from a job's key; undefined unless the job waits behind the first of its group. */
export function groupPrefixAt (place: string): string | undefined {
  return place.startsWith('/group/') ? place.slice(0, place.lastIndexOf('/') + 1) : undefined
}

/** Hashes an id or group for use in keys: the lowest 30 bits of FNV-1a over UTF-16 code units. */
export function tagOf (text: string): string {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return (hash & 0x3fffffff).toString(32)
}

/**
 * A key suffix with a hash of the job id, for running jobs claimed from the sublevel `due`. The id index lacks the keys
 * of these jobs, so a search by id scans the running keys for this suffix.
 */
export const idMark = (id: string): string => `#${tagOf(id)}`

/**
 * Returns a predicate for whether a running job's key (without the sublevel prefix) may belong to this id. Accepts keys
 * that end with the id's `idMark()`, and the unmarked keys that workers before 0.8.0 wrote for jobs from `due`.
 */
export function runningKeyMayHave (id: string): (key: string) => boolean {
  const mark = idMark(id)
  return key => key.endsWith(mark) || /^\w+\/\d+$/.test(key)
}

/**
 * Extracts the due time and unique suffix from a waiting job's key. Returns undefined if the job is blocked by an
 * earlier job with the same group or id.
 */
export function dueKeyOf (place: string): string | undefined {
  return place.startsWith('/') ? /^\/lane\/[^/]+\/(.*)/.exec(place)?.[1] : place
}
