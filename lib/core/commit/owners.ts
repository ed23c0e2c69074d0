import { longer } from '../members/leases.ts'
import type { OriginTable } from '../model/origins.ts'
import { owns } from '../model/origins.ts'

/**
 * The starts of nodes that own keys, as the coordinator has heard of them. One that has just begun to lead counts anew.
 */
export class Owners {
  readonly #heard = new Map<number, number>()
  readonly #since: number
  /** When the view ended in which these were heard; null as long as it goes on. */
  #left: number | null = null
  /** Those whose end is on its way into the log. */
  readonly #ending = new Set<number>()

  /** `now`: by `awake`, as everywhere here. */
  constructor (now: number) {
    this.#since = now
  }

  /** This process leads no more. */
  leave (now: number): void {
    this.#left ??= now
  }

  /** It leads again, and nobody has in between. That time does not count. */
  goOn (now: number): Owners {
    const away = now - (this.#left ?? now)
    const next = new Owners(this.#since + away)
    for (const [origin, at] of this.#heard) next.#heard.set(origin, at + away)
    return next
  }

  isEnding (origin: number): boolean {
    return this.#ending.has(origin)
  }

  onHeard (origin: number, now: number): void {
    this.#heard.set(origin, now)
  }

  end (origin: number): void {
    this.#ending.add(origin)
    this.#heard.delete(origin)
  }

  /** Those that were silent for too long. */
  lost (table: OriginTable, now: number): number[] {
    const lost: number[] = []
    for (const origin of this.#ending) {
      const row = table.get(origin)
      if (row === undefined || !owns(row)) this.#ending.delete(origin)
    }
    for (const [origin, row] of table.entries()) {
      if (
        owns(row) &&
        !this.#ending.has(origin) &&
        now - (this.#heard.get(origin) ?? this.#since) > longer(row.sessionMs as number)
      ) { lost.push(origin) }
    }
    return lost
  }
}
