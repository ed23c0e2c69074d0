import { withDrift } from '../members/leases.ts'
import type { Silence } from '../model/messages.ts'
import type { OriginTable } from '../model/origins.ts'
import { owns } from '../model/origins.ts'

/** The fraction of its session timeout after which an owner counts as silent. */
const SILENT_AFTER = 0.2

/**
 * The coordinator's session timers for owners of ephemeral keys. A new coordinator restarts them, except for owners
 * that its predecessor reported as silent.
 */
export class Owners {
  readonly #heard = new Map<number, number>()
  readonly #since: number
  /** When each owner reported by the previous coordinator fell silent. */
  readonly #reported: Map<number, number>
  #pausedAt: number | null = null
  /** The owners whose `end` entry is queued. */
  readonly #ending = new Set<number>()

  /** All times in this class are `Host.awake` values. */
  constructor (now: number, reported: Iterable<readonly [origin: number, since: number]> = []) {
    this.#since = now
    this.#reported = new Map(reported)
  }

  /** Stops the timers, because this node no longer coordinates. */
  pause (now: number): void {
    this.#pausedAt ??= now
  }

  /** Continues the timers, excluding the pause. Requires that no other node coordinated meanwhile. */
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

  /** The owners that missed a renewal, or never contacted this coordinator. */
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
