import type { SiteStats } from '../../replicator/exchange-stats.ts'
import type { DeltaTransport, Link } from './delta-transport.ts'
import type { Vector } from './model/vector.ts'
import { EMPTY, union } from './model/vector.ts'

const SITES_MAX = 1000

/** Tracks the other sites, including disconnected ones. */
export class OtherSites {
  /** The time of last contact with each disconnected site, oldest first. */
  readonly #departed = new Map<string, number | null>()
  #vector: Vector = EMPTY

  onConfirmed (vector: Vector): void { this.#vector = union(this.#vector, vector) }

  onDeparted ({ site, lastContact, vector }: Pick<Link, 'site' | 'lastContact' | 'vector'>): void {
    this.onConfirmed(vector ?? EMPTY)
    if (site === null) return
    this.#departed.delete(site)
    this.#departed.set(site, lastContact)
    if (this.#departed.size > SITES_MAX) this.#departed.delete(this.#departed.keys().next().value as string)
  }

  /** Returns the versions that at least one remote has confirmed. */
  copied (transports: readonly DeltaTransport[]): Vector { return this.vectors(transports).reduce(union) }

  /** Returns the vectors confirmed by past and current links. */
  vectors (transports: readonly DeltaTransport[]): Vector[] {
    return [this.#vector, ...transports.flatMap(({ links }) => links).map(({ vector }) => vector ?? EMPTY)]
  }

  /** Returns the most recently heard sites, sorted by name. */
  stats (transports: readonly DeltaTransport[]): SiteStats[] {
    const times = new Map(this.#departed)
    for (const { heard = [], links } of transports) {
      for (const [site, at] of [...heard, ...links.map(({ site, lastContact }) => [site, lastContact] as const)]) {
        if (site !== null && (at ?? 0) >= (times.get(site) ?? 0)) times.set(site, at)
      }
    }
    return [...times]
      .map(([site, lastHeard]) => ({ site, lastHeard }))
      .sort((a, b) => (b.lastHeard ?? 0) - (a.lastHeard ?? 0))
      .slice(0, SITES_MAX)
      .sort((a, b) => a.site < b.site ? -1 : 1)
  }
}
