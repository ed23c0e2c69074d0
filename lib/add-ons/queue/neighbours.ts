/** How a worker holds suspects: beside other suspects, or as the only one. */
export type SuspectLock = 'shared' | 'exclusive'

interface Shared {
  readonly members: Set<Neighbours>
  readonly locks: Map<Neighbours, SuspectLock>
}

const sharedByOwner = new WeakMap<object, Shared>()

/** The workers on one replicator or client crash together, so they have one lock for running suspects. */
export class Neighbours {
  readonly #shared: Shared
  readonly #wake: () => void

  constructor (owner: object, wake: () => void) {
    this.#shared = sharedByOwner.get(owner) ?? { members: new Set(), locks: new Map() }
    this.#wake = wake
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

  /** Takes, weakens or releases this worker's lock. */
  hold (lock: SuspectLock | undefined): void {
    const { locks, members } = this.#shared
    if (locks.get(this) === lock) return
    if (lock === undefined) locks.delete(this)
    else locks.set(this, lock)
    for (const member of members) member.#wake()
  }

  leave (): void {
    this.#shared.members.delete(this)
    this.hold(undefined)
  }
}
