import { withDrift } from '../members/leases.ts'
import type { Silence } from '../model/messages.ts'
import type { OriginTable } from '../model/origins.ts'
import { owns } from '../model/origins.ts'

/** An owner is silent after this part of its session: it has missed a renewal. */
const SILENT_AFTER = 0.2

/**
 * The starts of nodes that own keys, as the coordinator has heard of them. One that has just begun to lead counts anew,
 * except for those that the coordinator before it has reported as silent.
 */
export class Owners {
  readonly #heard = new Map<number, number>()
  readonly #since: number
  /** When the silence began of those that were reported. */
  readonly #reported: Map<number, number>
  /** When the view ended in which these were heard; null as long as it goes on. */
  #pausedAt: number | null = null
  /** Those whose end is on its way into the log. */
  readonly #ending = new Set<number>()

  /** `now`: by `awake`, as everywhere here. */
  constructor (now: number, reported: Iterable<readonly [origin: number, since: number]> = []) {
    this.#since = now
    this.#reported = new Map(reported)
  }

  /** This process leads no more. */
  pause (now: number): void {
    this.#pausedAt ??= now
  }

  /** It leads again, and nobody has in between. That time does not count. */
  resume (now: number): Owners {
    const away = now - (this.#pausedAt ?? now)
    const next = new Owners(this.#since + away, [...this.#reported].map(([origin, at]) => [origin, at + away]))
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
  }

  /** Those that were silent for too long. */
  expired (table: OriginTable, now: number): number[] {
    const lost: number[] = []
    for (const origin of this.#ending) {
      const row = table.get(origin)
      if (row !== undefined && owns(row)) continue
      this.#ending.delete(origin)
      this.#heard.delete(origin)
    }
    for (const [origin, row] of table.entries()) {
      if (owns(row) && !this.#ending.has(origin) && this.#silentMs(origin, now) > withDrift(row.sessionMs as number)) {
        lost.push(origin)
      }
    }
    return lost
  }

  /** Those that have missed a renewal, or that this coordinator has never heard of. */
  silent (table: OriginTable, now: number): Silence[] {
    const silent: Silence[] = []
    for (const [origin, row] of table.entries()) {
      if (!owns(row)) continue
      const ms = Math.floor(this.#silentMs(origin, now))
      if (ms > (this.#heard.has(origin) ? SILENT_AFTER * (row.sessionMs as number) : 0)) silent.push({ origin, ms })
    }
    return silent
  }

  #silentMs (origin: number, now: number): number {
    return now - (this.#heard.get(origin) ?? this.#reported.get(origin) ?? this.#since)
  }
}
