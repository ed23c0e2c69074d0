/** A worker has one lease for all of its running jobs. See `spec/queues.md`, "Leases". */
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { QueueDraft } from './draft.ts'
import type { Policy } from './endings.ts'
import { LEASE_LOST } from './errors.ts'
import type { StoredJob } from './job.ts'
import { isDying, isExclusive, parseJob } from './job.ts'
import { loadEndings, requeue } from './moves.ts'
import type { Storage } from './storage.ts'
import { STOPWATCH_MS, within } from './storage.ts'

/** The status that a worker publishes in its lease. */
export interface LeaseNotes {
  /** Whether colocated workers may be running jobs, any of which could be the cause of a crash. */
  readonly hasNeighbours?: boolean
  /** The longest that a finished job has been waiting for its outcome to commit. Present only above `leaseMs`. */
  readonly stuckMs?: number
}

export interface Lease extends LeaseNotes {
  readonly leaseMs: number
  /** The renewal time, by the worker's wall clock. */
  readonly renewedAt: number
  /** The renewal time by the log's clock, if known. */
  readonly logTime?: number | undefined
  /** A counter that makes each renewal change the stored value, which shows other workers that this one is alive. */
  readonly renewals: number
  /** How many missed renewals other workers have recorded since the last renewal. */
  readonly misses: number
  /**
   * Whether an unfinished revocation has already requeued some of the worker's jobs. Without this flag, the last
   * remaining job would seem to have run alone, and be blamed for the crash.
   */
  readonly isPartial?: boolean
}

export const RENEWALS_PER_LEASE = 4
/** The number of missed renewals that a lease survives. The next one revokes it. */
const MISSES_MAX = 2
export const RETURNED_MAX = 32
export const WORKER_CHARS = 16

/**
 * Returns the two keys that can hold a worker's lease. Workers write only the first. Releases up to 3.0.0 have stored a
 * copy in the second, which can be all that is left of a lease.
 */
export function leaseKeys ({ controlPrefix }: Storage, worker: string): [plain: string, other: string] {
  return [`${controlPrefix}lease/${worker}`, `${controlPrefix}lease+/${worker}`]
}

export function runningPrefixes ({ runningPrefix }: Storage, worker: string): [plain: string, other: string] {
  return [`${runningPrefix}${worker}/`, `${runningPrefix}${worker}+/`]
}

/** The worker id in a lease key; undefined for any other key. */
export function workerOf (storage: Storage, key: string): string | undefined {
  const prefix = leaseKeys(storage, '').find(prefix => key.startsWith(prefix))
  return prefix && key.slice(prefix.length)
}

/**
 * Returns the time since the lease expired, but at least `stuckMs`. A lease records its renewal in both wall time and
 * log time. Either clock may be wrong, so the timestamp closer to `now` is used.
 */
export function overdueMsOf ({ leaseMs, renewedAt, logTime = renewedAt, stuckMs = 0 }: Lease, now: number): number {
  return Math.max(stuckMs, Math.min(Math.abs(now - renewedAt), Math.abs(now - logTime)) - leaseMs)
}

/** How long a lease must stay unchanged before the next `challenge()`. The delays until revocation total `leaseMs`. */
export function challengeDelayOf ({ leaseMs, misses }: Lease): number {
  return (misses === 0 ? RENEWALS_PER_LEASE - MISSES_MAX : 1) * leaseMs / RENEWALS_PER_LEASE
}

/**
 * Records a missed renewal in another worker's lease, if the stored value still equals `seen`. After `MISSES_MAX`
 * misses, revokes the lease instead. Recording a miss needs a commit, so a database outage of any length causes at most
 * one miss. Resolves with the lease's new value. Calls `onFailed` for each job that lost an attempt other than its
 * last.
 */
export async function challenge (
  storage: Storage, key: string, seen: string, policy: Policy, onFailed: (job: StoredJob) => void
): Promise<string | undefined> {
  const lease = JSON.parse(seen) as Lease
  if (lease.misses < MISSES_MAX) return await stamp(storage, key, seen, { ...lease, misses: lease.misses + 1 })
  const worker = workerOf(storage, key) as string
  const keys = leaseKeys(storage, worker)
  const partial = JSON.stringify({ ...lease, isPartial: true })
  for (;;) {
    let failed: StoredJob[] = []
    const next = await storage.batch(RETURNED_MAX, (tx, limit) => QueueDraft.apply(storage, tx, async draft => {
      failed = []
      await draft.load(keys)
      const text = draft.loaded(key)
      if (text !== seen && text !== partial) return text
      const hasAllJobs = text !== partial && draft.loaded(keys[0]) !== undefined
      const isComplete = await returnJobs(draft, worker, limit, (job, isOnly) => {
        // Without `retrySharedCrashes`, this queue never pauses colocated workers. So ignore their jobs when deciding
        // whether a suspect with the exclusive lock ran alone.
        const wasApart = !policy.retrySharedCrashes && isExclusive(job, policy.attempts)
        const wasAlone = isOnly && hasAllJobs && (lease.hasNeighbours !== true || wasApart)
        const returned = afterCrash(job, wasAlone, policy)
        if (returned.excused === undefined && !isDying(returned)) failed.push(returned)
        return returned
      })
      if (isComplete) return undefined
      for (const each of keys) if (draft.loaded(each) !== undefined) draft.put(each, partial)
      return partial
    }))
    for (const job of failed) onFailed(job)
    if (next !== partial) return next
  }
}

/**
 * Replaces the stored lease with `lease` if it still equals `seen`, and returns the value now stored. Sets a stopwatch
 * TTL, if the cluster supports TTLs, so that workers that start later can date this write.
 */
export async function stamp (storage: Storage, key: string, seen: string, lease: Lease): Promise<string | undefined> {
  const put = (ttlMs: number): Promise<string | undefined> =>
    storage.transaction(tx => QueueDraft.apply(storage, tx, async draft => {
      if (await draft.get(key) === seen) draft.put(key, JSON.stringify(lease), ttlMs)
      return draft.loaded(key)
    }))
  return await put(STOPWATCH_MS).catch((error: ReplicatorError) => {
    // Some members do not support TTLs yet.
    if (error.code === codes.upgrade) return put(Infinity)
    throw error
  })
}

/** The time since `stamp()` has written this key; null if the key has no TTL. */
export async function ageOf (storage: Storage, key: string): Promise<number | null> {
  const leftMs = await storage.read(tx => tx.timeLeft(key, { db: storage.handle.db, keyEncoding: 'utf8' }))
  return leftMs === null ? null : STOPWATCH_MS - leftMs
}

/**
 * Updates a job after its worker crashed. If the job ran alone, or `retrySharedCrashes` is false, this attempt and all
 * `excused` ones count against the limit. A crash during `onDead` counts as its failure only if the job ran alone.
 */
function afterCrash (job: StoredJob, wasAlone: boolean, { attempts, retrySharedCrashes }: Policy): StoredJob {
  const crashes = (job.crashes ?? 0) + 1
  if (job.onDeadFailures !== undefined) {
    return { ...job, crashes, ...wasAlone && { onDeadFailures: job.onDeadFailures + 1, onDeadError: LEASE_LOST } }
  }
  const lost = { ...job, crashes, error: LEASE_LOST, stack: undefined, excused: undefined }
  if (retrySharedCrashes && !wasAlone) return { ...lost, excused: (job.excused ?? 0) + 1 }
  return job.attempts >= attempts ? { ...lost, crashes: undefined, onDeadFailures: 0 } : lost
}

/**
 * Requeues up to `limit` of a worker's jobs at their old positions, applying `change`. Once none are left, deletes the
 * lease and returns true.
 */
export async function returnJobs (
  draft: QueueDraft, worker: string, limit: number, change: (job: StoredJob, isOnly: boolean) => StoredJob
): Promise<boolean> {
  const { storage, tx } = draft
  const [plain, other] = runningPrefixes(storage, worker)
  const entries = await storage.entries(tx, { gte: other, lt: within(plain).lt, limit: limit + 1 })
  const jobs = entries.map(([key, text]) => parseJob(key, text))
  await loadEndings(draft, jobs.map(job => ({ to: 'returned', job })), [])
  for (const [i, [key]] of entries.entries()) {
    if (i === limit || !draft.hasRoom()) return false
    draft.del(key)
    await requeue(draft, change(jobs[i] as StoredJob, entries.length === 1))
  }
  for (const key of leaseKeys(storage, worker)) draft.del(key)
  return true
}
