/**
 * Decides when one worker may run a crash suspect: a job that was claimed when a process died. A suspect that runs
 * alone shows whether it causes the crashes. `ColocatedWorkers` coordinates that with the other workers of the same
 * replicator or client. See `spec/queues.md`.
 */
import type { Environment } from '../../../base/env.ts'
import type { Claim, Policy } from '../endings.ts'
import { isExclusive, isSuspect, parseJob, SUSPECT_CRASHES, suspectClassOf } from '../job.ts'
import type { Storage } from '../storage.ts'
import type { Bands, Choice } from './bands.ts'
import type { Claims } from './claims.ts'
import type { ClaimStop, Isolation, SuspectLock } from './colocated-workers.ts'
import { ColocatedWorkers } from './colocated-workers.ts'

/** The state of its worker that an isolator reads. */
interface IsolatingWorker {
  readonly concurrency: number
  readonly claims: Claims
  readonly attempts: Iterable<{ readonly claim: Claim, readonly since: number }>
  /** The claims of the attempts, and the prefetched ones. */
  readonly heldClaims: () => Claim[]
  readonly heldCount: () => number
  readonly wake: () => void
}

/** A crash suspect that this worker will run alone once its other jobs have ended. */
interface NextSuspect {
  readonly place: string
  /**
   * The longest running time among the jobs that have finished while this suspect was waiting. A running job is not
   * presumed endless until it has run twice this long.
   */
  longestMs: number
  /** The job's crash count, for `isolationLeases()`. Only fetched if other workers share this replicator or client. */
  crashes?: number
}

export interface IsolatedChoice extends Choice {
  /** A suspect that cannot be chosen until `readCrashes()` has read its crash count. */
  readonly unread?: NextSuspect | undefined
}

/**
 * The initial number of lease periods after which a running job is presumed endless. A worker does not wait for such a
 * job in order to run a crash suspect alone.
 */
const LONG_JOB_LEASES = 10
const NOTHING: Choice = { places: [], waitMs: Infinity }

/**
 * Returns the timeout, in lease periods, for isolating a crash suspect. The timeout applies first to waiting for the
 * jobs of colocated workers, and again to pausing these workers while the suspect runs. It doubles with each crash
 * after the third.
 */
const isolationLeases = (crashes = 0): number => LONG_JOB_LEASES * 2 ** Math.max(0, crashes - SUSPECT_CRASHES - 1)

export class SuspectIsolator {
  readonly #storage: Storage
  readonly #env: Environment
  readonly #policy: Policy
  readonly #worker: IsolatingWorker
  readonly #colocated: ColocatedWorkers
  /** Whether the current transaction tries to claim jobs. If so, colocated workers treat this worker as busy. */
  #isClaiming = false
  /** Whether the transaction in flight may claim crash suspects. */
  #isClaimingSuspects = false
  #nextSuspect: NextSuspect | undefined

  constructor (storage: Storage, policy: Policy, worker: IsolatingWorker) {
    this.#storage = storage
    this.#env = storage.env
    this.#policy = policy
    this.#worker = worker
    const isEmpty = (): boolean => !this.#isClaiming && !worker.claims.isInDoubt && worker.heldCount() === 0
    this.#colocated = new ColocatedWorkers(storage.owner, {
      now: () => this.#env.now(),
      wake: worker.wake,
      isolation: leases => this.#isolation(isEmpty(), leases * policy.leaseMs),
      hasOnlyLongSuspects: () => this.#hasOnlyLongSuspects(),
      retrySharedCrashes: policy.retrySharedCrashes
    })
  }

  /** Records whether the worker's transaction claims jobs, and takes the `lock` that its suspects need. */
  setClaiming (isClaiming: boolean, lock?: SuspectLock): void {
    if (lock !== undefined) this.#colocated.hold(lock)
    this.#isClaiming = isClaiming
    this.#isClaimingSuspects = lock !== undefined
  }

  /** Records the running time of a handler that began at `since`. */
  onSettled (since: number): void {
    const suspect = this.#nextSuspect
    if (suspect !== undefined) suspect.longestMs = Math.max(suspect.longestMs, this.#env.now() - since)
  }

  /** Lets other workers recheck the lock for crash suspects: they may ignore it once its jobs have run too long. */
  onRenewed (): void {
    if (this.#colocated.hasLock) this.#colocated.wakeAll()
  }

  leave (): void { this.#colocated.leave() }

  /** Chooses jobs for `slots` free slots with `next`, unless a suspect of any colocated worker must run alone. */
  choose (slots: number, next: (suspects: Parameters<Bands['next']>[1]) => Choice): IsolatedChoice {
    const colocated = this.#colocated
    if (colocated.hasLock) {
      const suspects = this.#worker.heldClaims().map(({ job }) => job).filter(isSuspect)
      const isOnlyOne = suspects.some(job => isExclusive(job, this.#policy.attempts))
      colocated.hold(suspects.length === 0 ? undefined : isOnlyOne ? 'exclusive' : 'shared')
      if (suspects.some(job => suspectClassOf(job) === 'alone')) {
        if (this.#worker.claims.hasNotedNeighbours) colocated.setClaimStop(undefined)
        return NOTHING
      }
      if (colocated.claimStop === 'alone') colocated.setClaimStop(undefined)
    }
    if (colocated.mustYield() || slots === 0) {
      colocated.setClaimStop(undefined)
      return NOTHING
    }
    let stop: ClaimStop | undefined
    let unread: NextSuspect | undefined
    let freeMs = 0
    // Decides when a job suspected of crashes can run alone. This worker's jobs must end first, and only then are
    // colocated workers blocked. If their jobs seem endless, the suspect starts anyway.
    const isolation = (place: string): Isolation => {
      if (this.#nextSuspect?.place !== place) this.#nextSuspect = { place, longestMs: 0 }
      const suspect = this.#nextSuspect
      // The limit grows to twice the longest finished job, so only an endless job blocks the suspect forever.
      const longMs = Math.max(LONG_JOB_LEASES * this.#policy.leaseMs, 2 * suspect.longestMs)
      const own = this.#isolation(slots === this.#worker.concurrency, longMs)
      // Colocated workers' jobs matter only with `retrySharedCrashes`.
      if (own !== 'now' || !this.#policy.retrySharedCrashes) return own
      freeMs = colocated.exist ? colocated.freeMs : 0
      if (colocated.exist && suspect.crashes === undefined) unread = suspect
      if (freeMs > 0 || unread !== undefined) return 'soon'
      const others = colocated.isolation(isolationLeases(suspect.crashes))
      if (others !== 'never') stop = others === 'now' ? 'alone' : 'draining'
      return others === 'soon' ? 'soon' : 'now'
    }
    const lock = colocated.available
    const choice = next(lock && { lock, slots, isolation })
    colocated.setClaimStop(stop)
    if (unread !== undefined) return { ...choice, unread }
    return freeMs > 0 ? { ...choice, waitMs: Math.min(choice.waitMs, freeMs) } : choice
  }

  async readCrashes (suspect: NextSuspect): Promise<void> {
    const storage = this.#storage
    const [text = ''] = await storage.read(tx => storage.get(tx, [storage.keyAt(suspect.place)]))
    suspect.crashes = parseJob(suspect.place, text).crashes ?? 0
  }

  #isolation (isEmpty: boolean, longMs: number): Isolation {
    if (isEmpty) return 'now'
    const longAgo = this.#env.now() - longMs
    return [...this.#worker.attempts].some(({ since }) => since < longAgo) ? 'never' : 'soon'
  }

  /**
   * Whether colocated workers may be running jobs. False while they are paused so that this worker can run a crash
   * suspect alone. The pause ends after `isolationLeases()`, to let other queues proceed. That timeout grows with each
   * crash, to identify even a job that takes long to crash.
   */
  hasNeighbours (): boolean {
    return this.#colocated.exist && (this.#colocated.claimStop !== 'alone' || this.#hasOnlyLongSuspects())
  }

  /**
   * Whether all of this worker's crash suspects have run for longer than `isolationLeases()`. False if it has none, or
   * is claiming one.
   */
  #hasOnlyLongSuspects (): boolean {
    const suspects = [...this.#worker.attempts].filter(({ claim }) => isSuspect(claim.job))
    return suspects.length > 0 && !this.#isClaimingSuspects && suspects.every(({ claim, since }) =>
      this.#env.now() - since > isolationLeases(claim.job.crashes) * this.#policy.leaseMs)
  }
}
