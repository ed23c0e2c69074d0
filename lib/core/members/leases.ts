import { CLOCK_RATE_BOUND, LEASE_MS } from '../model/constants.ts'
import type { MemberId } from '../model/entry.ts'
import type { LeaseLeft } from '../model/messages.ts'

/** Extends a duration measured on another node by the worst-case clock drift. */
export function withDrift (ms: number): number {
  return ms * (1 + CLOCK_RATE_BOUND)
}

/** No lease can have more than this left. */
export const LEASE_LEFT_MAX_MS = Math.ceil(withDrift(LEASE_MS))

/** How long a holder uses a lease, counted from its request. */
export const LEASE_HELD_MS = LEASE_MS * (1 - CLOCK_RATE_BOUND)

interface Instant {
  readonly now: number
  readonly wall: number
}

/** This many sent heartbeats are remembered: those that can still be answered in time. */
const BEATS_MAX = 32

/**
 * The leases of one node: those that it has granted, and those that it holds in its view. A member answers consistent
 * reads only while a majority of the members, itself included, grants it a lease, by the monotonic *and* the wall
 * clock. See `spec/protocol.md`, "Leases".
 */
export class Leases {
  /** Until when, by this node's clock, each member may hold a lease of ours. */
  readonly #granted = new Map<MemberId, number>()
  /** Until this time, leases granted by this node's previous incarnation may be valid. */
  readonly #unknownUntil: number
  #beats: Instant[] = []
  /** When each member's newest grant was asked for. */
  readonly #held = new Map<MemberId, Instant>()
  /**
   * When the grants that form the current lease were requested: the oldest monotonic time, and the wall-clock range.
   */
  #asked: { readonly now: number, readonly earliest: number, readonly latest: number } | null = null

  constructor (now: number) {
    this.#unknownUntil = now + withDrift(LEASE_MS)
  }

  grant (holder: MemberId, now: number): void {
    for (const [other, until] of this.#granted) if (until <= now) this.#granted.delete(other)
    this.#granted.set(holder, now + withDrift(LEASE_MS))
  }

  hasHalfLeft (holder: MemberId, now: number): boolean {
    return (this.#granted.get(holder) ?? 0) - now > LEASE_MS / 2
  }

  release (holder: MemberId): void {
    this.#granted.delete(holder)
  }

  /** The remaining time of each granted lease. The holder '' stands for unknown grants of an earlier incarnation. */
  outstanding (now: number): LeaseLeft[] {
    const left: LeaseLeft[] = []
    const add = (holder: MemberId, until: number): void => {
      const ms = Math.ceil(until - now)
      if (ms > 0) left.push({ holder, ms })
    }
    add('', this.#unknownUntil)
    for (const [holder, until] of this.#granted) add(holder, until)
    return left
  }

  /** Records a lease request, and returns the heartbeat's `sent` timestamp. */
  ask (now: number, wall: number): number {
    const sent = Math.floor(now)
    if (this.#beats[this.#beats.length - 1]?.now !== sent) this.#beats.push({ now: sent, wall })
    if (this.#beats.length > BEATS_MAX) this.#beats.shift()
    return sent
  }

  /** Records a grant for the heartbeat `sent`. A majority needs grants from `others` peers. */
  onGrant (from: MemberId, sent: number, others: number): void {
    const beat = this.#beats.find(({ now }) => now === sent)
    if (beat === undefined || (this.#held.get(from)?.now ?? -1) >= sent) return
    this.#held.set(from, beat)

    const newest = [...this.#held.values()].sort((a, b) => b.now - a.now)
    const last = newest[others - 1]
    const walls = newest.slice(0, others).map(({ wall }) => wall)
    this.#asked =
      last === undefined ? null : { now: last.now, earliest: Math.min(...walls), latest: Math.max(...walls) }
  }

  /** Discards the held leases after a view change. */
  drop (): void {
    this.#held.clear()
    this.#beats = []
    this.#asked = null
  }

  /** Whether a majority, this node and `others` peers, currently grants a lease. */
  valid (now: number, wall: number, others: number): boolean {
    if (others === 0) return true
    if (this.#asked === null) return false
    const length = LEASE_HELD_MS
    // Reject a wall clock that was set back: it could hide a suspend, which stops the monotonic clock.
    return now < this.#asked.now + length && wall >= this.#asked.latest && wall < this.#asked.earliest + length
  }
}
