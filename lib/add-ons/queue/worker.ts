import { abortError } from '../../base/abort-error.ts'
import { asyncDispose } from '../../base/async-dispose.ts'
import type { Environment, Timer } from '../../base/env.ts'
import { ErrorReporter } from '../../base/error-reporter.ts'
import { codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import { Conditions, nextTurnOf, onAbort, sleep } from '../../base/wait.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import type { Claim, Ending, Policy } from './claims.ts'
import { Claims } from './claims.ts'
import { isPermanent, isTransient, stalledResults, textOf } from './errors.ts'
import { Finder } from './finder.ts'
import { RENEWALS } from './leases.ts'
import type { Storage } from './storage.ts'
import { BATCH_CHARS, charsOf, parseJob } from './storage.ts'
import { Supervisor } from './supervisor.ts'
import type { Handler, Job, Results } from './types.ts'

export interface WorkSettings {
  readonly concurrency: number
  readonly timeoutMs: number
  readonly closeTimeoutMs: number
  readonly onError: (error: unknown, job?: Job) => void
}

/** A job from its start until its ending has committed. */
interface Attempt {
  readonly claim: Claim
  readonly job: Job
  readonly controller: AbortController
  /** Its handler has not settled, and still counts. */
  isRunning: boolean
  timer?: Timer
  /** A transaction that failed may have ended it. */
  mayHaveEnded?: boolean
}

const BATCH_MAX = 256
/** While handlers are quicker than a transaction, a worker claims so many more jobs for each slot. */
const AHEAD_PER_SLOT = 3
/** Those that have not started after this time go back. */
const AHEAD_MS = 200
const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [50, 1000]
/** When the database closes, running jobs get this share of the time for which it waits. The rest gives them back. */
const DRAIN_SHARE = 0.75
/** An attempt fails when its results have used up the time of so many transactions in a row. */
const STALLS_MAX = 3
/** The database is not to blame for a timeout if a read takes less than this share of that time. */
const READ_SHARE = 0.05

/** Runs the jobs of one queue. `work()` makes one. */
export class Worker {
  readonly #storage: Storage
  readonly #env: Environment
  readonly #handler: Handler
  readonly #settings: WorkSettings
  readonly #leaseMs: number
  readonly #claims: Claims
  readonly #finder: Finder
  readonly #errors: ErrorReporter
  readonly #changed: Conditions
  readonly #attempts = new Set<Attempt>()
  /** The attempts that wait for the next transaction, oldest first. */
  readonly #endings = new Map<Attempt, Ending>()
  /** Aborts when no more jobs are claimed. */
  readonly #closing = new AbortController()
  /** Aborts when running jobs are no longer awaited. */
  readonly #stopped = new AbortController()
  readonly #deadlines: Timer[] = []
  readonly #done: Promise<void>
  /** Claimed ahead, and waiting for a slot. */
  readonly #unstarted: Claim[] = []
  #unstartedTimer: Timer | undefined
  #claimsAhead = false
  /** Of the handlers that have settled since the last transaction began. */
  #slowestMs = 0
  #events = 0
  /** After a refused batch, so many transactions take one job each, which finds the job that is to blame. */
  #singles = 0
  /** No job has started since the last renewal was due. */
  #isIdle = false
  #isReleaseDue = false
  #mayBeRestored = false

  /** @internal */
  constructor (storage: Storage, policy: Policy, handler: Handler, settings: WorkSettings) {
    const { env, owner, handle } = storage
    this.#storage = storage
    this.#env = env
    this.#handler = handler
    this.#settings = settings
    this.#leaseMs = policy.leaseMs
    this.#claims = new Claims(storage, policy)
    this.#finder = new Finder(storage, settings.concurrency, () => { this.#wake() })
    this.#errors = new ErrorReporter(env, error => { settings.onError(error) })
    this.#changed = new Conditions(env)
    const drainMs = (handle.isClient ? null : kernelOf(owner))?.settings.drainTimeoutMs ?? handle.writeTimeoutMs
    this.#done = owner.task(async signal => {
      onAbort(signal, () => { this.#closeWithin(Math.min(settings.closeTimeoutMs, DRAIN_SHARE * drainMs)) })
      await this.#run()
    }).catch((error: unknown) => { this.#report(error) }).finally(() => { this.#stop() })
  }

  /**
   * Claims no more jobs, and waits up to `closeTimeoutMs` for the running ones. It aborts the rest, and gives them back
   * without spending their attempt. Never rejects: if the database is away, the lease runs out instead.
   */
  close (): Promise<void> {
    this.#closeWithin(this.#settings.closeTimeoutMs)
    return this.#done
  }

  [asyncDispose] (): Promise<void> {
    return this.close()
  }

  #closeWithin (ms: number): void {
    if (this.#stopped.signal.aborted) return
    this.#closing.abort()
    this.#refund()
    if (ms !== Infinity) this.#deadlines.push(this.#env.setTimer(() => { this.#stop() }, ms))
    this.#wake()
  }

  #stop (): void {
    this.#closing.abort()
    this.#stopped.abort()
    for (const timer of [...this.#deadlines, this.#unstartedTimer]) timer?.cancel()
    for (const attempt of this.#attempts) if (attempt.isRunning) this.#abandon(attempt, 'Its worker has closed')
    this.#wake()
  }

  async #run (): Promise<void> {
    const [closing, stopped] = [this.#closing.signal, this.#stopped.signal]
    const supervisor = new Supervisor(this.#storage, this.#claims.worker, error => { this.#report(error) }, () => {
      this.#mayBeRestored = true
      this.#wake()
    })
    void this.#repeat(closing, () => this.#finder.run(closing))
    void this.#repeat(closing, () => supervisor.run(closing))
    const renewing = this.#repeat(stopped, () => this.#keepLease(stopped))
    await this.#repeat(stopped, () => this.#step())
    while (this.#endings.size > 0) await this.#exchange(this.#nextEndings(), [], 0)
    // A renewal that came later would store the lease again.
    await renewing
    await this.#claims.release()
  }

  /** Calls `fn` again and again until `signal` aborts, with a pause after an error. */
  async #repeat (signal: AbortSignal, fn: () => Promise<void>): Promise<void> {
    for (let failures = 0; !signal.aborted;) {
      try {
        await fn()
        failures = 0
      } catch (error) {
        if (signal.aborted) return
        this.#report(error)
        if (this.#storage.handle.isClosed) return this.#stop()
        await this.#pause(++failures, signal)
      }
    }
  }

  /** Ends early when `signal` aborts. */
  async #pause (failures: number, signal: AbortSignal): Promise<void> {
    const ms = Math.min(PAUSE_MS_MAX, this.#leaseMs / RENEWALS / 4, PAUSE_MS_MIN * 2 ** (failures - 1))
    await Promise.allSettled([sleep(this.#env, ms, signal)])
  }

  /** Runs one transaction, or waits until there may be one to run. */
  async #step (): Promise<void> {
    const [claims, events, isClosing] = [this.#claims, this.#events, this.#closing.signal.aborted]
    if (this.#mayBeRestored) claims.doubtAll()
    this.#mayBeRestored = false
    if (isClosing && this.#attempts.size === 0) return this.#stop()
    if (claims.isInDoubt && !isClosing) return await this.#recover()
    const endings = this.#nextEndings()
    const room = this.#singles > 0 ? 1 - endings.length : BATCH_MAX
    const { concurrency } = this.#settings
    const slots = isClosing ? 0 : concurrency - this.#attempts.size - this.#unstarted.length + endings.length
    const free = slots > 0 ? Math.min(room, slots + (this.#claimsAhead ? AHEAD_PER_SLOT * concurrency : 0)) : 0
    const { keys = [], waitMs } = free > 0 ? this.#finder.next(free) : {}
    if (endings.length + keys.length > 0) return await this.#exchange(endings, keys, slots)
    if (this.#isReleaseDue && this.#attempts.size === 0) {
      this.#isReleaseDue = false
      return await claims.release()
    }
    await this.#changed.until(() => this.#events !== events, { timeoutMs: waitMs })
  }

  /** Starts the stored claims that this worker does not know. */
  async #recover (): Promise<void> {
    const known = new Set([...this.#unstarted, ...[...this.#attempts].map(({ claim }) => claim)].map(({ key }) => key))
    await this.#start((await this.#claims.recover()).filter(({ key }) => !known.has(key)))
  }

  #nextEndings (): Array<[Attempt, Ending]> {
    const batch: Array<[Attempt, Ending]> = []
    let chars = 0
    for (const entry of this.#endings) {
      chars += charsOf(entry[1].operations)
      if (batch.length > 0 && (this.#singles > 0 || batch.length === BATCH_MAX || chars > BATCH_CHARS)) break
      batch.push(entry)
    }
    return batch
  }

  async #exchange (endings: Array<[Attempt, Ending]>, keys: string[], slots: number): Promise<void> {
    const [began, slowestMs] = [this.#env.now(), this.#slowestMs]
    this.#slowestMs = 0
    const exchanged = await this.#claims.exchange(endings.map(entry => entry[1]), keys, slots).catch(error => {
      for (const [attempt] of endings) attempt.mayHaveEnded = true
      if (isTransient(error)) throw error
      this.#onRefused(endings, keys, error)
    })
    if (exchanged === undefined) return await nextTurnOf(this.#env)
    if (this.#singles > 0) this.#singles--
    if (endings.length > 0) this.#claimsAhead = slowestMs < Math.min(this.#env.now() - began, AHEAD_MS / 8)
    if (keys.length > 0) this.#finder.onClaimed(exchanged.gone, exchanged.wasRace, this.#env.now() - began)
    endings.forEach(([attempt], i) => { this.#onEnded(attempt, exchanged.ended[i] === true) })
    await this.#start(exchanged.claims)
  }

  /** The database has refused what was written, as for its size. That must hold up only the job that is to blame. */
  #onRefused (endings: Array<[Attempt, Ending]>, keys: string[], error: unknown): void {
    const count = endings.length + keys.length
    this.#singles = count > 1 ? count : Math.max(0, this.#singles - 1)
    if (count > 1) return
    this.#report(error)
    for (const key of keys) if (!this.#claims.shrink(key)) this.#finder.onRefused(key)
    for (const [attempt, ending] of endings) {
      this.#endings.delete(attempt)
      void this.#pause(Infinity, this.#stopped.signal).then(() => { this.#end(attempt, ending.smaller?.() ?? ending) })
    }
  }

  /** Claims that arrive while the worker closes are left to `release()`. */
  async #start (claims: readonly Claim[]): Promise<void> {
    this.#wake()
    if (claims.length === 0 || this.#closing.signal.aborted) return
    this.#isIdle = this.#isReleaseDue = false
    this.#unstarted.push(...claims)
    this.#fillSlots()
    this.#unstartedTimer?.cancel()
    if (this.#unstarted.length > 0) this.#unstartedTimer = this.#env.setTimer(() => { this.#refund() }, AHEAD_MS)
    // Handlers that end at once share the next transaction.
    await nextTurnOf(this.#env)
  }

  /** A job that waits for the next transaction needs no slot. */
  #fillSlots (): void {
    while (!this.#closing.signal.aborted && this.#attempts.size - this.#endings.size < this.#settings.concurrency) {
      const claim = this.#unstarted.shift()
      if (claim === undefined) return
      void this.#attempt(claim)
    }
  }

  #refund (): void {
    for (const claim of this.#unstarted.splice(0)) {
      const job = parseJob(claim.key, claim.text)
      const attempt = { claim, job, controller: new AbortController(), isRunning: false, mayHaveEnded: true }
      this.#slowestMs = Infinity
      this.#attempts.add(attempt)
      this.#end(attempt, this.#claims.refund(claim))
    }
  }

  async #attempt (claim: Claim): Promise<void> {
    const { dueKey = '', ...job } = parseJob(claim.key, claim.text)
    const attempt: Attempt = { claim, job, controller: new AbortController(), isRunning: true }
    const [{ timeoutMs }, success] = [this.#settings, this.#claims.success(claim, job.id, dueKey)]
    this.#attempts.add(attempt)
    if (timeoutMs !== Infinity) {
      attempt.timer = this.#env.setTimer(() => {
        const error = new ReplicatorError(codes.timeout, `The job took longer than ${secondsOf(timeoutMs)}`)
        if (this.#settle(attempt)) this.#fail(attempt, error)
        attempt.controller.abort(error)
      }, timeoutMs)
    }
    const began = this.#env.now()
    let results: unknown
    try {
      results = await this.#handler(job, attempt.controller.signal)
    } catch (error) {
      if (this.#settle(attempt)) this.#fail(attempt, error)
      return
    }
    if (!this.#settle(attempt)) return
    this.#slowestMs = Math.max(this.#slowestMs, this.#env.now() - began)
    // Its results take a transaction, during which it keeps its slot.
    this.#claimsAhead &&= typeof results !== 'function'
    if (typeof results === 'function') await this.#complete(attempt, success, results as Results)
    else this.#end(attempt, success)
  }

  /** False if the attempt has timed out or was abandoned before. */
  #settle (attempt: Attempt): boolean {
    const { isRunning } = attempt
    attempt.isRunning = false
    attempt.timer?.cancel()
    return isRunning
  }

  /** Results get a transaction of their own, so that their errors and conflicts concern no other job. */
  async #complete (attempt: Attempt, ending: Ending, results: Results): Promise<void> {
    const [{ signal }, env] = [this.#stopped, this.#env]
    for (let [failures, stalls] = [1, 0]; !signal.aborted; failures++) {
      let lastRun: { began: number, ended?: number } | undefined
      const timed: Results = async tx => {
        const run: typeof lastRun = lastRun = { began: env.now() }
        try {
          await results(tx)
        } finally {
          run.ended = env.now()
        }
      }
      try {
        return this.#onEnded(attempt, await this.#claims.complete(ending, timed, signal))
      } catch (error) {
        if (signal.aborted) return
        if (!isTransient(error)) return this.#fail(attempt, error)
        attempt.mayHaveEnded = true
        const ranMs = lastRun === undefined ? 0 : (lastRun.ended ?? env.now()) - lastRun.began
        stalls = await this.#hasStalled(attempt, ranMs) ? stalls + 1 : 0
        if (stalls === STALLS_MAX) return this.#fail(attempt, stalledResults(error))
        this.#report(error)
        await this.#pause(failures, signal)
      }
    }
  }

  /** Whether results that ran for `ranMs` have used up their transaction's time, although the database is quick. */
  async #hasStalled ({ claim }: Attempt, ranMs: number): Promise<boolean> {
    const [{ writeTimeoutMs }, began] = [this.#storage.handle, this.#env.now()]
    if (ranMs < writeTimeoutMs / 2) return false
    const [{ status }] = await Promise.allSettled([this.#claims.areHeld([claim.key])])
    return status === 'fulfilled' && this.#env.now() - began < READ_SHARE * writeTimeoutMs
  }

  #fail (attempt: Attempt, error: unknown): void {
    this.#slowestMs = Infinity
    this.#end(attempt, this.#claims.failure(attempt.claim, textOf(error), isPermanent(error)))
    this.#reportOf(attempt, error)
  }

  #end (attempt: Attempt, ending: Ending): void {
    if (this.#stopped.signal.aborted) return
    this.#endings.set(attempt, ending)
    this.#fillSlots()
    this.#wake()
  }

  #onEnded (attempt: Attempt, wasHeld: boolean): void {
    this.#endings.delete(attempt)
    this.#attempts.delete(attempt)
    if (!wasHeld && attempt.mayHaveEnded !== true) this.#onLost(attempt)
    this.#fillSlots()
    this.#wake()
  }

  #onLost (attempt: Attempt): void {
    this.#reportOf(attempt, this.#abandon(attempt, 'Its lease was lost, so it goes to another worker'))
  }

  #abandon (attempt: Attempt, why: string): Error {
    const error = abortError(`The job was aborted. ${why}`, undefined)
    this.#settle(attempt)
    this.#attempts.delete(attempt)
    attempt.controller.abort(error)
    this.#wake()
    return error
  }

  /** Renews the lease for as long as it is stored. After an error it is called again, and renews at once. */
  async #keepLease (signal: AbortSignal): Promise<void> {
    const [claims, env] = [this.#claims, this.#env]
    for (let began = -Infinity; ;) {
      if (!claims.hasLease) {
        await this.#changed.until(() => claims.hasLease, { signal })
        began = env.now()
      }
      await sleep(env, Math.max(0, began + this.#leaseMs / RENEWALS - env.now()), signal)
      began = env.now()
      // The lease outlasts the last job by a moment, so that a trickle of jobs does not write it for each.
      this.#isReleaseDue = this.#isIdle && this.#attempts.size === 0 && !claims.isInDoubt
      this.#isIdle = true
      if (this.#isReleaseDue) this.#wake()
      else if (claims.hasLease) await this.#renew()
    }
  }

  async #renew (): Promise<void> {
    await this.#claims.renew()
    const running = [...this.#attempts].filter(({ isRunning }) => isRunning)
    if (running.length === 0) return
    this.#claims.areHeld(running.map(({ claim }) => claim.key)).then(areHeld => {
      running.forEach((attempt, i) => { if (attempt.isRunning && areHeld[i] === false) this.#onLost(attempt) })
    }, (error: unknown) => { if (!this.#stopped.signal.aborted) this.#report(error) })
  }

  #wake (): void {
    this.#events++
    this.#changed.check()
  }

  #report (error: unknown): void {
    this.#errors.report(error instanceof Object ? error as Error : new Error(textOf(error)))
  }

  /** In a microtask, because the listener may throw. */
  #reportOf ({ job }: Attempt, error: unknown): void {
    queueMicrotask(() => { this.#settings.onError(error, job) })
  }
}
