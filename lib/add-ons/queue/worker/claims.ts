import type { ReplicatorError } from '../../../base/errors.ts'
import { codes } from '../../../base/errors.ts'
import type { TransactionOptions } from '../../../replicator/transactions/call.ts'
import { OF_ADAPTER, ONCE, RENEWAL } from '../../../replicator/transactions/call.ts'
import type { Transaction } from '../../../replicator/transactions/transaction.ts'
import { deathKeysOf, moveToEarlier } from '../dead-letters.ts'
import { QueueDraft } from '../draft.ts'
import type { Claim, EndingRules, JobEnding, Policy } from '../endings.ts'
import type { StoredJob } from '../job.ts'
import {
  idMark, isDying, isExclusive, parseJob, parseWaiting, refunded, spentAttempts, suspectClassAt
} from '../job.ts'
import { latenessMarkAt } from '../lateness.ts'
import type { Lease, LeaseNotes } from '../leases.ts'
import { leaseKeys, RETURNED_MAX, returnJobs, runningPrefixes } from '../leases.ts'
import { loadEndings, putRunning } from '../moves.ts'
import type { SuspectLock } from './colocated-workers.ts'
import { RateWindow } from './rate.ts'
import type { Verdict } from './recorded-run.ts'
import { RecordedRun } from './recorded-run.ts'
import type { Operation, OperationSink, Storage } from '../storage.ts'
import { BATCH_CHARS, digitsOf, isPlain, parseObject, within } from '../storage.ts'
import type { Rate, Results } from '../types.ts'

/** The outcome of one `endAndClaim()` transaction. */
export interface BatchResult {
  /** The outcome of each of the `runs` passed to `endAndClaim()`, in order. */
  readonly verdicts: readonly Verdict[]
  /**
   * Whether this worker still held each job that it tried to end, in the order of `endings`. Shorter than `endings` if
   * the transaction filled up.
   */
  readonly ended: boolean[]
  /** The new keys, without the sublevel prefix, of prefetched jobs that were requeued without starting. */
  readonly returned: string[]
  readonly claims: Claim[]
  /** The keys of the requested jobs that this transaction claimed, or found missing. */
  readonly gone: string[]
  /** Whether a requested job was found missing, usually because another worker has claimed it. */
  wasRace: boolean
  /** Whether a crash suspect was skipped because the suspect lock was available only in shared mode. */
  needsExclusive?: boolean
  /** How long to wait before claiming again, because of the rate limit or a pause. */
  waitMs: number
}

export interface LeaseSource {
  notes (): LeaseNotes
  /** Whether colocated workers may be running jobs. When the answer changes, the next claim updates the lease. */
  hasNeighbours (): boolean
}

/** The requested jobs that the rate limit admits. */
interface Admitted {
  readonly window: RateWindow
  readonly places: readonly string[]
  readonly empty: readonly string[]
}

/** The most jobs claimed per transaction until their size is known. */
const FIRST_CLAIMS = 16
/** How long to wait after a claim finds the queue paused. Bridges the time until the feed reports the pause. */
const PAUSED_MS = 100
/** `Storage.fences` are rewritten about once per this many jobs that a worker tries to claim. */
const FENCE_CLAIMS = 4096

/**
 * Claims and ends a worker's jobs, and stores its lease. Calls of `endAndClaim()`, `recover()` and `release()` must not
 * overlap.
 */
export class Claims {
  readonly worker: string
  /** Whether the database may contain this worker's lease, which must then be renewed or deleted. */
  hasLease = false
  /** Whether the last stored lease says that colocated workers may be running jobs. */
  hasNotedNeighbours = false
  /** How many jobs fit into a transaction, judging by the sizes of the last jobs read. Reading more would be wasted. */
  jobsPerBatch = FIRST_CLAIMS
  readonly #storage: Storage
  readonly #policy: Policy
  readonly #rules: EndingRules
  readonly #lease: LeaseSource
  readonly #prefixes: [plain: string, other: string]
  /** The keys of jobs whose claim the database has refused. The next try omits their error text, to be smaller. */
  readonly #shrunk = new Set<string>()
  readonly #leaseKey: string
  #count = 0
  #renewals = 0
  /**
   * The sequence number of this worker's first claim that may or may not have committed; null if there is none.
   * `recover()` starts its scan there. Set to 0 to recheck all claims.
   */
  #firstInDoubt: number | null = null

  constructor (storage: Storage, policy: Policy, rules: EndingRules, lease: LeaseSource) {
    this.worker = storage.env.randomBytes(8).toHex()
    this.#storage = storage
    this.#policy = policy
    this.#rules = rules
    this.#lease = lease
    this.#leaseKey = leaseKeys(storage, this.worker)[0]
    this.#prefixes = runningPrefixes(storage, this.worker)
  }

  /** Whether this worker may have claims that it does not know of. If so, call `recover()` before claiming more. */
  get isInDoubt (): boolean { return this.#firstInDoubt !== null }

  /** Makes `recover()` reread all claims, since a restore may have brought finished ones back. */
  markAllInDoubt (): void {
    this.#firstInDoubt = 0
    this.hasLease = true
  }

  /** Makes the next claim of this job omit its error text, to save space. Returns false if that was already tried. */
  shrink (place: string): boolean {
    if (this.#shrunk.delete(place)) return false
    this.#shrunk.add(place)
    return true
  }

  /**
   * In one transaction, commits the buffered writes of result functions (`runs`), writes `endings`, and tries to claim
   * the jobs at `places`, in that order. `slots` is how many claimed jobs can start immediately if all runs commit.
   * Pass `lock` if `places` includes suspects. With `runs`, rejects with LEVEL_CONFLICT on a contended key, because
   * waiting would stall all the worker's jobs.
   */
  endAndClaim (
    runs: readonly RecordedRun[], endings: readonly JobEnding[], places: readonly string[], slots: number,
    lock?: SuspectLock
  ): Promise<BatchResult> {
    const commit = (): Promise<BatchResult> => this.#endAndClaim(runs, endings, places, slots, lock)
    const [ending] = endings
    const isAlone = runs.length + endings.length + places.length === 1
    return ending !== undefined && isAlone ? this.#commitOrSplit(ending, commit) : commit()
  }

  /**
   * Runs `commit`. Storing a dead job also moves its id's previous dead letter. If the two are too large for one
   * transaction, commits that move separately, and retries.
   */
  async #commitOrSplit<Result>({ to, job }: JobEnding, commit: () => Promise<Result>): Promise<Result> {
    const storage = this.#storage
    try {
      return await commit()
    } catch (error) {
      if (to !== 'dead' || (error as ReplicatorError | undefined)?.code !== codes.tooLarge) throw error
      const moved =
        await storage.transaction(tx => QueueDraft.apply(storage, tx, draft => moveToEarlier(draft, job.id)))
      if (moved === undefined) throw error
      return await commit()
    }
  }

  async #endAndClaim (
    runs: readonly RecordedRun[], endings: readonly JobEnding[], places: readonly string[], slots: number,
    lock: SuspectLock | undefined
  ): Promise<BatchResult> {
    const storage = this.#storage
    const first = this.#count
    this.#count += places.length
    // Only the existence of these keys matters, but fetching them with the other values saves a separate read.
    const keys = endings.map(({ key }) => key)
    const rate = places.length > 0 ? this.#policy.rate : undefined
    const hasNeighbours = this.#lease.hasNeighbours()
    const jobs = rate === undefined ? places.map(place => storage.keyAt(place)) : []
    if (places.length > 0) keys.push(storage.pausedKey, this.#leaseKey)
    const dying = endings.filter(({ to }) => to === 'dead').map(({ job }) => job.id)
    for (const id of dying) keys.push(...deathKeysOf(storage, id))
    try {
      const result = await storage.transaction(tx => QueueDraft.apply(storage, tx, async draft => {
        const load = (): Promise<void> => loadEndings(draft, endings, keys, jobs)
        // These reads share one round trip. If they run, the `load()` below only rereads keys that the runs wrote.
        const [verdicts = [], admitted] = runs.length === 0 && rate === undefined
          ? []
          : await Promise.all([
            runs.length === 0 ? [] : RecordedRun.adopt(storage, tx, runs, true),
            rate && this.#admit(draft, rate, places, slots),
            load()
          ])
        if (runs.length > 0) draft.forgetWritten()
        await load()
        if (admitted !== undefined) await draft.loadWithJobs([], admitted.places.map(place => storage.keyAt(place)))
        const result: BatchResult =
          { verdicts, ended: [], returned: [], claims: [], gone: [], wasRace: false, waitMs: 0 }
        const moving = dying.map(id => storage.deadPrefix + id).filter(key => draft.loaded(key) !== undefined)
        if (moving.length > 1) await Promise.all(moving.map(key => draft.timeLeft(key)))
        for (const ending of endings) {
          if (!draft.hasRoom()) return result
          const isHeld = draft.loaded(ending.key) !== undefined
          const writing = isHeld ? this.#rules.write(draft, ending) : undefined
          const place = writing && await writing
          if (ending.to === 'returned' && typeof place === 'string') result.returned.push(place)
          result.ended.push(isHeld)
        }
        const hasSlots = verdicts.every(verdict => verdict === 'committed')
        if (draft.loaded(storage.pausedKey) !== undefined) result.waitMs = PAUSED_MS
        else if (places.length > 0 && hasSlots) {
          result.gone.push(...admitted?.empty ?? [])
          result.wasRace = result.gone.length > 0
          this.#claim(draft, result, admitted?.places ?? places, first, slots, lock)
          if (result.claims.length > 0) admitted?.window.record(result.claims.length)
          if (result.claims.length > 0) this.#secureClaims(draft, first, places.length, hasNeighbours)
          result.waitMs = admitted?.window.waitMs ?? 0
        }
        return result
      }), { [ONCE]: runs.length > 0 } as TransactionOptions)
      this.hasLease ||= result.claims.length > 0
      if (result.claims.length > 0) this.hasNotedNeighbours = hasNeighbours
      for (const place of result.gone) this.#shrunk.delete(place)
      return result
    } catch (error) {
      if (places.length > 0 && (error as { outcome?: unknown }).outcome !== 'aborted') {
        this.#firstInDoubt ??= first
        this.hasLease = true
      }
      throw error
    }
  }

  /**
   * Returns this worker's stored claims from `#firstInDoubt` on. Also rewrites the lease, which every claim reads, so
   * that any claim still in flight conflicts instead of committing later.
   */
  async recover (): Promise<Claim[]> {
    const storage = this.#storage
    const ranges =
      this.#prefixes.map(prefix => ({ ...within(prefix), gte: prefix + digitsOf(this.#firstInDoubt ?? 0) }))
    const hasNeighbours = this.#lease.hasNeighbours()
    const entries = await storage.transaction(async tx => {
      await storage.write(tx, this.#putLease<Operation[]>([]))
      return await Promise.all(ranges.map(range => storage.entries(tx, range)))
    })
    this.#firstInDoubt = null
    this.hasNotedNeighbours = hasNeighbours
    return entries.flat().map(([key, text]) => ({ key, text, job: parseJob(key, text) }))
  }

  /**
   * Ends one job in its own transaction, together with the writes of the user's function `results`. Returns false,
   * writing nothing, if this worker no longer holds the job.
   */
  async complete (ending: JobEnding, results: Results, options: TransactionOptions): Promise<boolean> {
    const storage = this.#storage
    return await this.#commitOrSplit(ending, () => storage.transaction(tx =>
      this.endIn(tx, ending, results, storage.has(tx, [ending.key]).then(([isHeld]) => isHeld)), options))
  }

  /**
   * Ends a job and runs the user's function `results`, both in `tx`. Returns false, writing nothing, if `holding`
   * reports that this worker has lost the job.
   */
  async endIn (
    tx: Transaction, ending: JobEnding, results: Results, holding: Promise<boolean | undefined>
  ): Promise<boolean> {
    const draft = new QueueDraft(this.#storage, tx)
    const [isHeld] = await Promise.all([holding, loadEndings(draft, [ending], [])])
    if (isHeld !== true) return false
    // End the job first, so that `results` can reuse its id.
    await this.#rules.write(draft, ending)
    await draft.flush()
    await results(tx)
    return true
  }

  /**
   * Renews the lease with a plain write, which cannot conflict. Rewrites the queue's registry entry only if `isBusy`,
   * because an idle worker would otherwise bring back a removed queue.
   */
  async renew (isBusy: boolean): Promise<void> {
    const hasNeighbours = this.#lease.hasNeighbours()
    const operations = this.#putLease<Operation[]>([])
    if (isBusy) this.#storage.register(operations)
    await this.#storage.write(undefined, operations)
    this.hasNotedNeighbours = hasNeighbours
  }

  /**
   * Renews the lease on a client, without waiting behind pending uploads. Uploads may exhaust the client's limit on
   * concurrent transactions, so the renewal uses the separate allowance for adapters.
   */
  async renewAhead (): Promise<void> {
    const hasNeighbours = this.#lease.hasNeighbours()
    const operations = this.#putLease<Operation[]>([])
    const options = { [RENEWAL]: true, [OF_ADAPTER]: true } as TransactionOptions
    await this.#storage.transaction(tx => this.#storage.write(tx, operations), options)
    this.hasNotedNeighbours = hasNeighbours
  }

  areHeld (keys: string[]): Promise<boolean[]> {
    return this.#storage.read(tx => this.#storage.has(tx, keys))
  }

  /** Requeues all claimed jobs, refunds their attempts, and deletes the lease. */
  async release (): Promise<void> {
    const storage = this.#storage
    while (this.hasLease) {
      this.hasLease = !await storage.batch(RETURNED_MAX, (tx, limit) =>
        QueueDraft.apply(storage, tx, draft => returnJobs(draft, this.worker, limit, refunded)))
    }
    this.#firstInDoubt = null
  }

  /**
   * Selects the jobs that the rate limit allows, without reading payloads. Takes no more than the free `slots`, because
   * a prefetched job would start later than the rate limit has recorded.
   */
  async #admit (draft: QueueDraft, rate: Rate, places: readonly string[], slots: number): Promise<Admitted> {
    const storage = this.#storage
    const [window, areThere] = await Promise.all([
      RateWindow.read(draft, rate), storage.has(draft.tx, places.map(place => storage.keyAt(place)))
    ])
    const room = Math.max(0, Math.min(slots, window.room, this.jobsPerBatch))
    return {
      window,
      places: places.filter((_, i) => areThere[i]).slice(0, room),
      empty: places.filter((_, i) => areThere[i] !== true)
    }
  }

  /**
   * Claims the jobs with the keys `places`, in order, and adds the claims to `result`. Stops early, for example at a
   * job that was not read into `draft`, or does not fit into the transaction.
   */
  #claim (
    draft: QueueDraft, result: BatchResult, places: readonly string[], first: number, slots: number,
    lock: SuspectLock | undefined
  ): void {
    const storage = this.#storage
    const { attempts } = this.#policy
    const { claims, gone } = result
    const texts = places.map(place => draft.loaded(storage.keyAt(place)))
    const chars = texts.reduce((sum, text) => sum + (text?.length ?? 0), 0)
    const count = texts.filter(text => text !== undefined).length
    if (chars > 0) this.jobsPerBatch = Math.max(1, Math.floor(BATCH_CHARS * count / chars))
    let available = lock
    for (const [i, place] of places.entries()) {
      const found = texts[i]
      if (found === undefined && !draft.isLoaded(storage.keyAt(place))) break
      if (found === undefined) result.wasRace = true
      else {
        if (!draft.hasRoom(found.length)) break
        const waiting = parseWaiting(place, found)
        // Do not prefetch retries: a crash can cost a prefetched job an attempt, although the job never started.
        if (claims.length >= slots && waiting.attempts > 0) break
        const key = isPlain(place)
          ? this.#prefixes[0] + digitsOf(first + i) + idMark(waiting.id)
          : this.#prefixes[1] + digitsOf(first + i) + latenessMarkAt(place)
        const job = this.#toRunning(waiting, place)
        if (lock !== undefined && suspectClassAt(place) !== undefined) {
          const needed = isExclusive(job, attempts) ? 'exclusive' : 'shared'
          if (available === undefined) continue
          if (needed === 'exclusive' && available === 'shared') {
            result.needsExclusive = true
            continue
          }
          available = needed === 'shared' ? 'shared' : undefined
        }
        claims.push({ key, job, text: putRunning(draft, key, job, place) })
      }
      gone.push(place)
    }
  }

  /**
   * Writes the worker's lease along with new claims if the stored lease is missing or outdated. Other workers need the
   * lease to find these jobs after a crash. Occasionally also writes `Storage.fences`.
   */
  #secureClaims (draft: QueueDraft, first: number, count: number, hasNeighbours: boolean): void {
    const storage = this.#storage
    if (first % FENCE_CLAIMS + count >= FENCE_CLAIMS) for (const key of storage.fences) draft.put(key, '')
    const lease = parseObject(draft.loaded(this.#leaseKey) ?? 'null')
    if (lease?.misses !== 0 || (lease.hasNeighbours === true) !== hasNeighbours) storage.register(this.#putLease(draft))
  }

  /**
   * Converts a waiting job to its stored form while running. Only running jobs can become dead, so a job that has used
   * all its attempts is claimed too, and marked so that the worker skips the handler.
   */
  #toRunning (waiting: StoredJob, dueKey: string): StoredJob {
    const job = this.#shrunk.has(dueKey) ? { ...waiting, error: undefined, stack: undefined } : waiting
    const { attempts } = this.#policy
    const { excused = 0 } = job
    if (isDying(job) || spentAttempts(job) >= attempts) return { onDeadFailures: 0, ...job, dueKey }
    // Handlers recognise the last attempt by `job.attempts`. So while the job has `excused` attempts left, repeat the
    // previous number instead of reaching the limit.
    if (excused > 0 && job.attempts + 1 >= attempts) return { ...job, excused: excused - 1, dueKey }
    // Mutate the freshly parsed job: in V8, a spread with an added field is slow to create and read.
    return Object.assign(job, { attempts: job.attempts + 1, dueKey })
  }

  #putLease<Sink extends OperationSink>(sink: Sink): Sink {
    const { env, clock: { logTime } } = this.#storage
    const { leaseMs } = this.#policy
    const renewedAt = Math.floor(env.wall())
    const lease: Lease = { leaseMs, renewedAt, logTime, renewals: this.#renewals++, misses: 0, ...this.#lease.notes() }
    sink.push({ type: 'put', key: this.#leaseKey, value: JSON.stringify(lease) })
    return sink
  }
}
