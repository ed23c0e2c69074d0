/**
 * Each machine records the term to which it leads new callers, and deletes that record once it holds them. So the
 * active machine knows when its program may close its ports. The record is ephemeral, so a machine that has gone, or
 * that forwards nothing, delays no stop.
 */
import { programKeys, UTF8 } from '../../add-ons/monitor/program-records.ts'
import type { Replicator } from '../../factory.ts'
import type { Route } from './messages.ts'

export class RouteRecords {
  readonly #replicator: Replicator<any>
  #term: string | null = null
  #written: Promise<void> = Promise.resolve()

  constructor (replicator: Replicator<any>) { this.#replicator = replicator }

  /** `applied` resolves when the connections' thread follows this route. */
  onRoute (route: Route | null, applied: Promise<void>): void {
    const term = route?.targets.some(port => port !== null) === true ? route.term : null
    if (term === this.#term) return
    this.#term = term
    // In an outage, a stop falls back on its time limits.
    this.#written = Promise.all([this.#written, applied]).then(() => this.#write(term)).catch(() => {})
  }

  /** Whether a connected member still leads new callers to this term. First waits for this machine's own record. */
  async leadTo (term: string): Promise<boolean> {
    await this.#written
    const { peers } = this.#replicator.stats()
    const keys = peers.flatMap(({ id, connected }) => connected ? programKeys.forwarder(id) : [])
    return (await this.#replicator.db.getMany(keys, UTF8)).includes(term)
  }

  async #write (term: string | null): Promise<void> {
    const { db } = this.#replicator
    const key = programKeys.forwarder(this.#replicator.stats().id)
    await (term === null ? db.del(key, UTF8) : db.put(key, term, { ...UTF8, ephemeral: true }))
  }
}
