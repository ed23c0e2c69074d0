import type { ReplicatorError } from '../../../base/errors.ts'
import { codes } from '../../../base/errors.ts'
import type { TransactionOptions } from '../../../replicator/transactions/call.ts'
import { OF_ADAPTER, ONCE, RENEWAL } from '../../../replicator/transactions/call.ts'
import type { Transaction } from '../../../replicator/transactions/transaction.ts'
import { toHex } from '../../../wire/hex.ts'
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

/** What one transaction of a worker has done. */
export interface BatchResult {
  /** For each recorded run. */
  readonly verdicts: readonly Verdict[]
  /** For each ending that had room, whether its claim was still there. */
  readonly ended: boolean[]
  /** The places of the jobs that went back without having begun. */
  readonly returned: string[]
  readonly claims: Claim[]
  /** The wanted places that are empty now. */
  readonly gone: string[]
  /** Another worker has wanted some of the same jobs. */
  wasRace: boolean
  /** A wanted suspect has to wait until no other suspect runs. */
  needsExclusive?: boolean
  /** For so long, the rate or a pause lets no claim succeed. */
  waitMs: number
}

/** What a worker tells in its lease. */
export interface LeaseSource {
  notes (): LeaseNotes
  /** One of the notes, which each claim compares with the stored one. */
  hasNeighbours (): boolean
}

/** The wanted places that a rate leaves room for. */
interface Admitted {
  readonly window: RateWindow
  readonly places: readonly string[]
  readonly empty: readonly string[]
}

/** A worker that does not know the size of its jobs yet asks for so many. */
const FIRST_CLAIMS = 16
/** A claim that finds the queue paused is repeated after this time, unless the feed has shown the pause by then. */
const PAUSED_MS = 100
/** One in so many claims writes the fences. */
const FENCE_CLAIMS = 4096

/** The writes of one worker. Apart from renewals and `complete()`, one runs at a time. */
export class Claims {
  readonly worker: string
  /** The lease may be stored. */
  hasLease = false
  /** The lease that was last stored says that neighbours may run jobs. */
  hasNotedNeighbours = false
  /** How many jobs fit into a transaction, judging by the last ones. Any more would be downloaded in vain. */
  jobsPerBatch = FIRST_CLAIMS
  readonly #storage: Storage
  readonly #policy: Policy
  readonly #rules: EndingRules
  readonly #lease: LeaseSource
  readonly #prefixes: [plain: string, other: string]
  /** The places of jobs that are claimed without their error. */
  readonly #shrunk = new Set<string>()
  /** Has the second key from the first claim outside of the plain band on. */
  #leaseKeys: string[]
  #count = 0
  #renewals = 0
  /** The first number that a transaction with an unknown outcome may have given to a claim. */
  #firstInDoubt: number | null = null

  constructor (storage: Storage, policy: Policy, rules: EndingRules, lease: LeaseSource) {
    this.worker = toHex(storage.env.randomBytes(8))
    this.#storage = storage
    this.#policy = policy
    this.#rules = rules
    this.#lease = lease
    this.#leaseKeys = leaseKeys(storage, this.worker).slice(0, 1)
    this.#prefixes = runningPrefixes(storage, this.worker)
  }

  /** Call `recover()` before claiming more. */
  get isInDoubt (): boolean { return this.#firstInDoubt !== null }

  /** The database may have claims of this worker that it has ended before, as after a restore. */
  markAllInDoubt (): void {
    this.#firstInDoubt = 0
    this.hasLease = true
  }

  /** Makes the next claim of this job smaller. False if that has been tried. */
  shrink (place: string): boolean {
    if (this.#shrunk.delete(place)) return false
    this.#shrunk.add(place)
    return true
  }

  /**
   * Commits runs, ends jobs and claims others, in one transaction and in that order. Only `slots` of the claimed jobs
   * start at once, which counts on all runs committing. Suspects need a `lock`. With runs, it rejects with
   * LEVEL_CONFLICT where it would queue for a key, because all of the worker's jobs would wait there for one of them.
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

  /** A death also moves the previous one of its id. If both are too large for one transaction, they get one each. */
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
    if (!places.every(isPlain)) this.#leaseKeys = leaseKeys(storage, this.worker)
    // One call costs less than two, although it brings the values of the jobs that end.
    const keys = endings.map(({ key }) => key)
    const rate = places.length > 0 ? this.#policy.rate : undefined
    const hasNeighbours = this.#lease.hasNeighbours()
    const jobs = rate === undefined ? places.map(place => storage.keyAt(place)) : []
    if (places.length > 0) keys.push(storage.pausedKey, ...this.#leaseKeys)
    const dying = endings.filter(({ to }) => to === 'dead').map(({ job }) => job.id)
    for (const id of dying) keys.push(...deathKeysOf(storage, id))
    try {
      const result = await storage.transaction(tx => QueueDraft.apply(storage, tx, async draft => {
        const load = (): Promise<void> => loadEndings(draft, endings, keys, jobs)
        // All read in the same round trip. After that, `load()` has only the writes of the runs to look up.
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

  /** Finds the claims that are in doubt. Their transaction has read the lease, so it cannot commit after this. */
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

  /** Ends one job together with the user's writes. False: the claim was gone, and nothing is written. */
  async complete (ending: JobEnding, results: Results, options: TransactionOptions): Promise<boolean> {
    const storage = this.#storage
    return await this.#commitOrSplit(ending, () => storage.transaction(tx =>
      this.endIn(tx, ending, results, storage.has(tx, [ending.key]).then(([isHeld]) => isHeld)), options))
  }

  /** The reads and writes of `complete()`. */
  async endIn (
    tx: Transaction, ending: JobEnding, results: Results, holding: Promise<boolean | undefined>
  ): Promise<boolean> {
    const draft = new QueueDraft(this.#storage, tx)
    const [isHeld] = await Promise.all([holding, loadEndings(draft, [ending], [])])
    if (isHeld !== true) return false
    // First, so that the results can add a job with the same id.
    await this.#rules.write(draft, ending)
    await draft.flush()
    await results(tx)
    return true
  }

  /** A plain write, which no challenge can make conflict. An idle worker does not register a removed queue again. */
  async renew (isBusy: boolean): Promise<void> {
    const hasNeighbours = this.#lease.hasNeighbours()
    const operations = this.#putLease<Operation[]>([])
    if (isBusy) this.#storage.register(operations)
    await this.#storage.write(undefined, operations)
    this.hasNotedNeighbours = hasNeighbours
  }

  /** Renews the lease ahead of a client's uploads. It takes an adapter's slot, because uploads may hold all others. */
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

  /** Gives back all claims, with their attempts, and deletes the lease. */
  async release (): Promise<void> {
    const storage = this.#storage
    while (this.hasLease) {
      this.hasLease = !await storage.batch(RETURNED_MAX, (tx, limit) =>
        QueueDraft.apply(storage, tx, draft => returnJobs(draft, this.worker, limit, refunded)))
    }
    this.#firstInDoubt = null
  }

  /** Reads no job. There is no room for prefetched ones, which would start later than the rate has counted them. */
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

  /** It stops at the first place whose job is not loaded. */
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
        // A worker of 0.6.0 that revokes the lease counts the attempt of a prefetched job too.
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

  /** Writes what goes with claims. No job runs without a stored lease: that is how other workers find it. */
  #secureClaims (draft: QueueDraft, first: number, count: number, hasNeighbours: boolean): void {
    const storage = this.#storage
    if (first % FENCE_CLAIMS + count >= FENCE_CLAIMS) for (const key of storage.fences) draft.put(key, '')
    const leases = this.#leaseKeys.map(key => parseObject(draft.loaded(key) ?? 'null'))
    if (leases.some(lease => lease?.misses !== 0 || (lease.hasNeighbours === true) !== hasNeighbours)) {
      storage.register(this.#putLease(draft))
    }
  }

  /** A job without attempts left is claimed too, so that each death takes the same path. */
  #toRunning (waiting: StoredJob, dueKey: string): StoredJob {
    const job = this.#shrunk.has(dueKey) ? { ...waiting, error: undefined, stack: undefined } : waiting
    const { attempts } = this.#policy
    const { excused = 0 } = job
    if (isDying(job) || spentAttempts(job) >= attempts) return { onDeadFailures: 0, ...job, dueKey }
    // Programs recognise the last attempt by its number, so those that make up for crashes repeat the previous one.
    if (excused > 0 && job.attempts + 1 >= attempts) return { ...job, excused: excused - 1, dueKey }
    // The job was just parsed. In V8, a spread copy with a further field is slow to make and to read.
    return Object.assign(job, { attempts: job.attempts + 1, dueKey })
  }

  #putLease<Sink extends OperationSink>(sink: Sink): Sink {
    const { env, clock: { logTime } } = this.#storage
    const { leaseMs } = this.#policy
    const renewedAt = Math.floor(env.wall())
    const lease: Lease = { leaseMs, renewedAt, logTime, renewals: this.#renewals++, misses: 0, ...this.#lease.notes() }
    for (const key of this.#leaseKeys) sink.push({ type: 'put', key, value: JSON.stringify(lease) })
    return sink
  }
}
