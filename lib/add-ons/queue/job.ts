/** A job as it is stored, and the places where it can wait. See `spec/queues.md`, "Layout". */
import { isPlain, parseObject } from './storage.ts'
import type { DeadJob } from './types.ts'

/** The fields that only the queue itself reads. */
interface Bookkeeping {
  /**
   * The place where a running job has waited. In a job that waits behind another, it is the time when that was added.
   * In a dead job, it is the suffix of the cursor. All releases drop this field when they move the job to its band.
   */
  readonly dueKey: string
  /** When a delayed job is due, while it waits behind another job. */
  readonly dueAt: number
  /** Its number in its group. */
  readonly sequence: number
  readonly replace: true
  /** How many of its attempts in a row have ended with the loss of their worker. */
  readonly crashes: number
  /** How many of its attempts do not count, because another job may have caused their crash. */
  readonly excused: number
  /** Present once the job has to die: how often `onDead` has failed for it. */
  readonly onDeadFailures: number
  /** A death of its id may be kept, so its success has to be recorded. */
  readonly hasDeaths: true
  /** The job's own id, where 0.7.0 has stored the key of a further death in `id`. */
  readonly ownId: string
}

type Fields = DeadJob & Bookkeeping
export type JobChange = { readonly [Name in Exclude<keyof Fields, 'id' | 'attempts'>]?: Fields[Name] | undefined }
export type StoredJob = JobChange & Pick<DeadJob, 'id' | 'attempts'>

/** The band that is the sublevel `due`. Workers of 0.6.0 know no other. */
export const PLAIN = ''
/** After so many crashes in a row, a job is a *suspect*. After one more, it runs alone. */
export const SUSPECT_CRASHES = 2
/** Stands between the id and the suffix in the cursor of a death. */
export const DEATH_SEPARATOR = '\0death\0'
/** Follows the due key of a plain job that has to die. A worker of 0.6.0 would keep a field even after a revival. */
const DYING_MARK = '~dying'

/** Where suspects wait: each is the name of a band, and a mark at the end of a due key in the plain band. */
export type SuspectClass = 'apart' | 'alone'

/** A value that is no job becomes one without attempts left, so that it ends among the dead and blocks nothing. */
export function parseJob (key: string, text: string): StoredJob {
  const job = parseObject(text)
  if (typeof job?.id === 'string' && Number.isSafeInteger(job.attempts)) return job as StoredJob
  return { id: key, payload: text, attempts: Number.MAX_SAFE_INTEGER, error: 'The stored value is no job' }
}

/** The reverse of `encodeWaiting()`. */
export function parseWaiting (place: string, text: string): StoredJob {
  const job = parseJob(place, text)
  return isPlain(place) && place.includes(DYING_MARK) ? { ...job, onDeadFailures: 0 } : job
}

/** False if this value of the index shows that its job need not die. */
export function mayBeDyingAt (place: string): boolean {
  return place.startsWith('>') || place.startsWith('/lane/') || (isPlain(place) && place.includes(DYING_MARK))
}

/** The place and the value of a job that waits in its band with this due key. */
export function encodeWaiting (job: StoredJob, dueKey: string): [place: string, job: StoredJob] {
  const band = bandOf(job)
  if (band !== PLAIN) return [bandPrefix(band) + dueKey, job]
  const marks = (isDying(job) ? DYING_MARK : '') + (isSuspect(job) ? `~${suspectClassOf(job)}` : '')
  return [dueKey + marks, { ...job, onDeadFailures: undefined }]
}

/** Undefined unless a suspect waits at this place. */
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
 * Whether this running job is a suspect that runs beside no other. Two crashes may have had a cause outside of the
 * jobs, so suspects run together once more, unless they have no attempt to spare for that.
 */
export function isExclusive (job: StoredJob, attempts: number): boolean {
  return isSuspect(job) && (suspectClassOf(job) === 'alone' || isDying(job) || job.attempts >= attempts)
}

/** The job as it was before its claim counted an attempt. */
export function refunded (job: StoredJob): StoredJob {
  return isDying(job) ? job : { ...job, attempts: job.attempts - 1 }
}

/** A job leaves the plain band only for an option that 0.6.0 lacks. Crashes alone never hide it from that release. */
export function bandOf (job: JobChange): string {
  const { priority = 0, group, replace, excused = 0, onDeadFailures = 0 } = job
  const needsBand = priority !== 0 || (group ?? replace) !== undefined || onDeadFailures > 0
  if (isSuspect(job) && (needsBand || excused > 0)) return suspectClassOf(job)
  return needsBand ? String(priority) : PLAIN
}

/** What the places of a band have before their due key. */
export const bandPrefix = (band: string): string => band === PLAIN ? '' : `/lane/${band}/`
/** As JSON, no name of a group begins with another. */
export const groupPrefix = (group: string): string => `/group/${JSON.stringify(group)}/`

/** Undefined unless a job waits at this place behind the first of its group. */
export function groupPrefixAt (place: string): string | undefined {
  return place.startsWith('/group/') ? place.slice(0, place.lastIndexOf('/') + 1) : undefined
}

/** A short hash, by which a key tells of an id or a group: the lowest 30 bits of FNV-1a over UTF-16 code units. */
export function tagOf (text: string): string {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return (hash & 0x3fffffff).toString(32)
}

/** Ends the running key of a job of the plain band, to which the index does not lead. */
export const idMark = (id: string): string => `#${tagOf(id)}`

/** Tests running keys, without their prefix, for a job of the plain band with this id. Older workers write no mark. */
export function runningKeyMayHave (id: string): (key: string) => boolean {
  const mark = idMark(id)
  return key => key.endsWith(mark) || /^\w+\/\d+$/.test(key)
}

/** Undefined for the place of a job that waits behind another. */
export function dueKeyOf (place: string): string | undefined {
  return place.startsWith('/') ? /^\/lane\/[^/]+\/(.*)/.exec(place)?.[1] : place
}
