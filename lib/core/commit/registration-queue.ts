import type { Entry, MemberId } from '../model/entry.ts'
import type { OriginTable } from '../model/origins.ts'

type Registration = Entry & { readonly kind: 'register' }

/** How long an observer keeps an id under which nothing has come yet, in milliseconds: its line may be slow. */
const GRACE_PERIOD_MS = 5000

/**
 * Only moves things along. Observers that want an id, in the order in which they came. There may be more of them than
 * the table of origins has rows: then one that has written something makes room for the next. Otherwise each would take
 * the row of another that has not written yet.
 */
export class RegistrationQueue {
  readonly #waiting = new Map<MemberId, { readonly registration: Registration, readonly isRelayed: boolean }>()
  /** Until when ids stay under which nothing has come yet. */
  readonly #graceDeadlines = new Map<number, number>()
  readonly #since: number

  /** `now`: by `awake`. */
  constructor (now: number) {
    this.#since = now
  }

  get isEmpty (): boolean { return this.#waiting.size === 0 }

  /** It waits for an id. One for each node: an earlier start of it has ended. */
  add (registration: Registration, isRelayed: boolean): void {
    if (registration.start >= (this.#waiting.get(registration.node)?.registration.start ?? 0)) {
      this.#waiting.set(registration.node, { registration, isRelayed })
    }
  }

  /**
   * The observers whose turn it is, each with the id that makes room for it, if one has to. `isUp`: whether there is a
   * session with that start of a node.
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

  /** It has got this id. */
  onRegistered (id: number, now: number): void {
    this.#graceDeadlines.set(id, now + GRACE_PERIOD_MS)
    for (const [other, until] of this.#graceDeadlines) if (until <= now) this.#graceDeadlines.delete(other); else break
  }
}
