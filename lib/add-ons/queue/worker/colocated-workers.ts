/**
 * When a worker can run a job alone: `'now'`, `'soon'` (after the running jobs end), or `'never'` (a running job seems
 * endless).
 */
export type Isolation = 'now' | 'soon' | 'never'

/** The lock mode for running crash suspects: several at a time (shared), or one (exclusive). */
export type SuspectLock = 'shared' | 'exclusive'

/**
 * Why a worker keeps colocated workers from claiming jobs: a crash suspect waits for their jobs to end (`'draining'`),
 * or is being claimed or run (`'alone'`).
 */
export type ClaimStop = 'draining' | 'alone'

interface ColocatedHost {
  /** The monotonic clock. */
  now (): number
  wake (): void
  /** Returns how soon the worker can be idle: 'never' if a job has exceeded `leases` lease periods. */
  isolation (leases: number): Isolation
  /** Whether the worker is running crash suspects, and all of them have exceeded the `isolationLeases()` timeout. */
  hasOnlyLongSuspects (): boolean
  /** The queue option of this name. If false, a job can lose its last attempt to a crash that another job caused. */
  readonly retrySharedCrashes: boolean
}

interface Shared {
  readonly members: Set<ColocatedWorkers>
  readonly locks: Map<ColocatedWorkers, SuspectLock>
  stop?: { readonly of: ColocatedWorkers, readonly kind: ClaimStop, readonly since: number } | undefined
  /** The monotonic time before which no worker may pause the others' claims again. */
  freeUntil: number
}

const sharedByOwner = new WeakMap<object, Shared>()

/**
 * Coordinates the workers of one replicator or client. These workers crash together, so finding the job at fault
 * involves them all. A common lock limits which suspected jobs run, and one worker at a time can pause the claims of
 * all other workers.
 */
export class ColocatedWorkers {
  readonly #shared: Shared
  readonly #host: ColocatedHost

  constructor (owner: object, host: ColocatedHost) {
    this.#shared = sharedByOwner.get(owner) ?? { members: new Set(), locks: new Map(), freeUntil: -Infinity }
    this.#host = host
    this.#wakeOthers()
    this.#shared.members.add(this)
    sharedByOwner.set(owner, this.#shared)
  }

  get exist (): boolean { return this.#shared.members.size > 1 }
  get hasLock (): boolean { return this.#shared.locks.has(this) }

  /**
   * The mode in which this worker could take the suspect lock now: `'exclusive'` if the lock is free, `'shared'` if all
   * holders share it, and otherwise undefined. Another holder is ignored once its suspects have all run longer than
   * `isolationLeases()`, if both queues have `retrySharedCrashes`.
   */
  get available (): SuspectLock | undefined {
    const { locks } = this.#shared
    if (locks.size === 0) return 'exclusive'
    const held = [...locks].filter(([member]) => member === this || !this.#host.retrySharedCrashes ||
      !member.#host.retrySharedCrashes || !member.#host.hasOnlyLongSuspects())
    if (held.length === 0) return 'exclusive'
    return held.some(([, lock]) => lock === 'exclusive') ? undefined : 'shared'
  }

  /** The reason why this worker is keeping colocated workers from claiming jobs; undefined if it is not. */
  get claimStop (): ClaimStop | undefined {
    const { stop } = this.#shared
    return stop?.of === this ? stop.kind : undefined
  }

  /**
   * The remaining cooldown before a worker may again pause its colocated workers. To prevent starvation, the cooldown
   * is as long as the previous pause.
   */
  get freeMs (): number { return Math.max(0, Math.ceil(this.#shared.freeUntil - this.#host.now())) }

  /** Returns how soon all other workers can be idle: 'never' if any has run a job for over `leases` lease periods. */
  isolation (leases: number): Isolation {
    const others = [...this.#shared.members].filter(member => member !== this)
    const all = others.map(member => member.#host.isolation(leases))
    return all.includes('never') ? 'never' : all.includes('soon') ? 'soon' : 'now'
  }

  /**
   * Whether another worker has stopped this worker from claiming jobs. If the other worker is waiting for running jobs
   * to end, and this worker is now idle, also wakes the other worker.
   */
  mustYield (): boolean {
    const { stop } = this.#shared
    if (stop === undefined || stop.of === this) return false
    if (stop.kind === 'draining' && this.#host.isolation(Infinity) === 'now') stop.of.#host.wake()
    return true
  }

  /**
   * Pauses the other workers' claims; undefined ends a pause that this worker began. While `mustYield()` is true, pass
   * only undefined.
   */
  setClaimStop (kind: ClaimStop | undefined): void {
    if (this.claimStop === kind) return
    const now = this.#host.now()
    const since = this.#shared.stop?.since ?? now
    if (kind === undefined) this.#shared.freeUntil = now + (now - since)
    this.#shared.stop = kind && { of: this, kind, since }
    this.#wakeOthers()
  }

  /** Sets the mode in which this worker holds the suspect lock; undefined releases it. */
  hold (lock: SuspectLock | undefined): void {
    const { locks } = this.#shared
    if (locks.get(this) === lock) return
    if (lock === undefined) locks.delete(this)
    else locks.set(this, lock)
    this.wakeAll()
  }

  wakeAll (): void {
    for (const member of this.#shared.members) member.#host.wake()
  }

  leave (): void {
    this.#shared.members.delete(this)
    this.setClaimStop(undefined)
    this.hold(undefined)
  }

  #wakeOthers (): void {
    for (const member of this.#shared.members) if (member !== this) member.#host.wake()
  }
}
