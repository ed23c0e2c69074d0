import type { Entry, MemberId } from '../model/entry.ts'
import type { OriginTable } from '../model/origins.ts'

type Registration = Entry & { readonly kind: 'register' }

/** How long an unused origin id is safe from eviction. The observer's connection may be slow. */
const GRACE_PERIOD_MS = 5000

/**
 * Queues observers that wait for an origin id. If the origin table is full, only ids that were used or whose grace
 * period is over are evicted; otherwise observers would evict each other before writing. Affects only progress.
 */
export class RegistrationQueue {
  readonly #waiting = new Map<MemberId, { readonly registration: Registration, readonly isRelayed: boolean }>()
  /** When the grace period of each new id ends. */
  readonly #graceDeadlines = new Map<number, number>()
  readonly #since: number

  /** `now` is a `Host.awake` value. */
  constructor (now: number) {
    this.#since = now
  }

  get isEmpty (): boolean { return this.#waiting.size === 0 }

  /** Queues a registration, replacing that of an earlier incarnation. */
  add (registration: Registration, isRelayed: boolean): void {
    if (registration.start >= (this.#waiting.get(registration.node)?.registration.start ?? 0)) {
      this.#waiting.set(registration.node, { registration, isRelayed })
    }
  }

  /**
   * Dequeues the registrations that fit into the table, each with the id to evict, if any. Drops disconnected
   * observers.
   */
  next (table: OriginTable, now: number, isUp: (node: MemberId, start: number) => boolean): Registration[] {
    const { free, leaving } = table.roomForObservers(
      (id, last) => last > id || now >= (this.#graceDeadlines.get(id) ?? this.#since + GRACE_PERIOD_MS)
    )
    const registrations: Registration[] = []
    for (const [node, { registration, isRelayed }] of this.#waiting) {
      const isGone = !isRelayed && !isUp(node, registration.start)
      if (!isGone && registrations.length === free + leaving.length) break
      this.#waiting.delete(node)
      const instead = leaving[registrations.length - free]
      if (!isGone) registrations.push(instead === undefined ? registration : { ...registration, instead })
    }
    return registrations
  }

  /** Starts a new id's grace period, and forgets expired ones. */
  onRegistered (id: number, now: number): void {
    this.#graceDeadlines.set(id, now + GRACE_PERIOD_MS)
    for (const [other, until] of this.#graceDeadlines) if (until <= now) this.#graceDeadlines.delete(other); else break
  }
}
