/** What a worker can do for a job that has to run alone: start it, let its other jobs end first, or neither. */
export type Isolation = 'now' | 'soon' | 'never'

/** How a worker holds suspects: beside other suspects, or as the only one. */
export type SuspectLock = 'shared' | 'exclusive'

/** Why a worker lets its neighbours claim nothing: a suspect waits until their jobs have ended, or runs alone. */
export type Embargo = 'draining' | 'alone'

interface NeighbourHost {
  /** The monotonic clock. */
  now (): number
  wake (): void
  /** How soon the worker can be without jobs. */
  isolation (): Isolation
}

interface Shared {
  readonly members: Set<Neighbours>
  readonly locks: Map<Neighbours, SuspectLock>
  embargo?: { readonly of: Neighbours, readonly kind: Embargo, readonly since: number } | undefined
  /** No embargo begins before this time. */
  freeUntil: number
}

const sharedByOwner = new WeakMap<object, Shared>()

/**
 * The workers on one replicator or client crash together. So they have one lock for running suspects, and one of them
 * at a time can stop the claims of the others.
 */
export class Neighbours {
  readonly #shared: Shared
  readonly #host: NeighbourHost

  constructor (owner: object, host: NeighbourHost) {
    this.#shared = sharedByOwner.get(owner) ?? { members: new Set(), locks: new Map(), freeUntil: -Infinity }
    this.#host = host
    this.#wakeOthers()
    this.#shared.members.add(this)
    sharedByOwner.set(owner, this.#shared)
  }

  get exist (): boolean { return this.#shared.members.size > 1 }
  get hasLock (): boolean { return this.#shared.locks.has(this) }

  /** The strongest lock with which this worker can claim a further suspect. */
  get available (): SuspectLock | undefined {
    const { locks } = this.#shared
    if (locks.size === 0) return 'exclusive'
    return [...locks.values()].includes('exclusive') ? undefined : 'shared'
  }

  /** This worker's own embargo. */
  get embargo (): Embargo | undefined {
    const { embargo } = this.#shared
    return embargo?.of === this ? embargo.kind : undefined
  }

  /** After a suspect has run alone, the others may claim for as long as they had to wait, so that none starves. */
  get freeMs (): number { return Math.max(0, Math.ceil(this.#shared.freeUntil - this.#host.now())) }

  /** How soon all other workers can be without jobs. */
  get isolation (): Isolation {
    const all = [...this.#shared.members].filter(member => member !== this).map(member => member.#host.isolation())
    return all.includes('never') ? 'never' : all.includes('soon') ? 'soon' : 'now'
  }

  /** Whether another worker has an embargo. If so, that one learns when this one has no jobs left. */
  makesWay (): boolean {
    const { embargo } = this.#shared
    if (embargo === undefined || embargo.of === this) return false
    if (embargo.kind === 'draining' && this.#host.isolation() === 'now') embargo.of.#host.wake()
    return true
  }

  /** Begins, changes or ends this worker's embargo. It must not begin one while it makes way. */
  impose (kind: Embargo | undefined): void {
    if (this.embargo === kind) return
    const now = this.#host.now()
    const since = this.#shared.embargo?.since ?? now
    if (this.embargo === 'alone' && kind === undefined) this.#shared.freeUntil = now + (now - since)
    this.#shared.embargo = kind && { of: this, kind, since }
    this.#wakeOthers()
  }

  /** Takes, weakens or releases this worker's lock. */
  hold (lock: SuspectLock | undefined): void {
    const { locks, members } = this.#shared
    if (locks.get(this) === lock) return
    if (lock === undefined) locks.delete(this)
    else locks.set(this, lock)
    for (const member of members) member.#host.wake()
  }

  leave (): void {
    this.#shared.members.delete(this)
    this.impose(undefined)
    this.hold(undefined)
  }

  #wakeOthers (): void {
    for (const member of this.#shared.members) if (member !== this) member.#host.wake()
  }
}
