import type { Durability } from './durability.ts'
import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from './failure-detector.ts'
import type { Host } from '../model/host.ts'
import { LEASE_HELD_MS, Leases } from './leases.ts'
import type { LogClock } from './log-clock.ts'
import type { Message } from '../model/messages.ts'
import type { ViewState } from './view-state.ts'
import type { PaceReports } from './pace-reports.ts'
import type { Peers } from './peers.ts'
import { isLive, majority } from '../model/view.ts'

/** The heartbeat interval. Several fit into one lease, because a grant may be deferred by one interval. */
export const HEARTBEAT_MS = 150
/** Tolerates timer jitter: a heartbeat may be sent this much early. */
const SLACK_MS = 25
/**
 * At least this often, a grant is sent without waiting for a heartbeat, so that live members keep measuring their true
 * round-trip times, however slow the first ones were.
 */
const MEASURE_MS = 1000
/** This many grants span more than `MEASURE_MS`, so they include an undeferred one. */
const LATE_GRANTS_MAX = 10

type HeartbeatParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  paceReports: PaceReports
  durability: Durability
  clock: LogClock
}>

export type LeaseState = 'free' | 'valid' | 'expired' | 'none'

/** Exchanges heartbeats, which show liveness, report applied positions, and request read leases. */
export class Heartbeats {
  readonly leases: Leases
  /**
   * For diagnostics only: the latest delays of each member whose lease grants in this view arrive already expired. The
   * shortest delay best estimates the round trip, because longer ones may include a wait for a heartbeat.
   */
  readonly lateGrants = new Map<MemberId, readonly number[]>()
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #failureDetector: FailureDetector
  readonly #paceReports: PaceReports
  readonly #durability: Durability
  readonly #clock: LogClock
  readonly #intervalMs: number
  /** What each member has applied, as last heard. */
  readonly #applied = new Map<MemberId, number>()
  /** The newest grant to each member that did not wait for a heartbeat: its epoch, and when it was sent. */
  readonly #granted = new Map<MemberId, { readonly epoch: number, readonly at: number }>()
  /** Grants that go with the next heartbeat. */
  readonly #deferredGrants = new Map<MemberId, Message & { type: 'grant' }>()
  /** Each member's newest grant to this node: the heartbeat that it answers, and how long after that it came. */
  readonly #answers = new Map<MemberId, { readonly sent: number, readonly ms: number }>()
  #sentAt = -Infinity

  constructor (host: Host, parts: HeartbeatParts, failureTimeoutMs: number) {
    const { viewState, peers, failureDetector, paceReports, durability, clock } = parts
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#failureDetector = failureDetector
    this.#paceReports = paceReports
    this.#durability = durability
    this.#clock = clock
    this.leases = new Leases(host.now)
    this.#intervalMs = Math.min(HEARTBEAT_MS, failureTimeoutMs / 5)
  }

  onTick (): void {
    if (this.#host.now - this.#sentAt >= this.#intervalMs - SLACK_MS) this.#beat()
  }

  /** Replaces the previous view's leases by requesting new ones. */
  onEntered (): void {
    this.leases.drop()
    this.lateGrants.clear()
    this.#beat()
  }

  /** Releases this node's lease, so that no member waits for its expiry. */
  onStop (): void {
    this.#beat(0)
  }

  /** Drops the peer's deferred grant, which its next incarnation, with another clock, could mistake for its own. */
  onDown (peer: MemberId): void {
    this.#deferredGrants.delete(peer)
    this.lateGrants.delete(peer)
  }

  forget (peer: MemberId): void {
    this.#applied.delete(peer)
    this.#granted.delete(peer)
    this.#answers.delete(peer)
    this.#clock.forget(peer)
  }

  onHeartbeat (from: MemberId, { epoch, sent, applied, clock }: Message & { type: 'heartbeat' }): void {
    if (clock !== undefined) this.#clock.onHeard(from, clock)
    this.#applied.set(from, Math.max(applied, this.#applied.get(from) ?? 0))
    if (epoch === 0) {
      this.leases.release(from)
      this.#deferredGrants.delete(from)
    }
    // After promising a later epoch, this node grants no lease in this one.
    if (epoch === 0 || epoch < this.#viewState.vow.epoch) return
    const { now } = this.#host
    const last = this.#granted.get(from)
    // A peer whose lease lasts for a while yet can wait for our next heartbeat: so two idle nodes send each other one
    // frame, not two.
    const canWait = last?.epoch === epoch && now - last.at < MEASURE_MS && this.leases.hasHalfLeft(from, now)
    const { isLearner } = this.#paceReports
    const grant = { type: 'grant', epoch, sent } as const
    this.leases.grant(from, now)
    this.#deferredGrants.set(from, grant)
    if (canWait && !isLearner) return
    this.#granted.set(from, { epoch, at: now })
    // A learner answers at once and with its next heartbeat, so that the peer can time the link: see `#timeLink()`.
    if (canWait) this.#host.send(from, grant)
    else this.#flushGrant(from)
  }

  onGrant (from: MemberId, { epoch, sent }: Message & { type: 'grant' }): void {
    const { installedView: view } = this.#viewState
    if (view !== null && view.epoch === epoch && view.members.includes(from)) {
      this.leases.onGrant(from, sent, majority(view.members) - 1)
      this.#failureDetector.onRoundTrip(from, this.#host.now - sent)
      this.#timeLink(from, sent)
      const ms = this.#host.now - sent
      if (ms < LEASE_HELD_MS) this.lateGrants.delete(from)
      else this.lateGrants.set(from, [ms, ...this.lateGrants.get(from) ?? []].slice(0, LATE_GRANTS_MAX))
    }
  }

  /**
   * A grant may have waited for its sender's next heartbeat, so its delay is only an upper bound of the round trip.
   * But if a grant comes twice, the first one was sent at once.
   */
  #timeLink (from: MemberId, sent: number): void {
    const first = this.#answers.get(from)
    if (first?.sent === sent) this.#failureDetector.slowness.onProbe(from, first.ms)
    else this.#answers.set(from, { sent, ms: this.#host.now - sent })
  }

  /** The state of this node's read lease. 'free': the view needs no leases. */
  lease (now: number, wall: number): LeaseState {
    const { self } = this.#host
    const { installedView: view, vow } = this.#viewState
    // Only live members hold leases, so never a witness.
    if (view === null || vow.epoch !== view.epoch || !isLive(view, self)) return 'none'
    if (view.leaseFree) return 'free'
    return this.leases.valid(now, wall, majority(view.members) - 1) ? 'valid' : 'expired'
  }

  /** The position that all these members are known to have applied durably. */
  appliedBy (members: readonly MemberId[]): number {
    const own = this.#durability.applied
    return Math.min(...members.map(id => id === this.#host.self ? own : this.#applied.get(id) ?? 0))
  }

  #beat (epoch = this.#epoch): void {
    const { now, wall } = this.#host
    const { reading } = this.#clock
    this.#sentAt = now
    const sent = this.leases.ask(now, wall)
    for (const peer of this.#peers.connected) {
      this.#host.send(peer, {
        type: 'heartbeat',
        epoch,
        sent,
        applied: this.#durability.applied,
        ...reading === null ? {} : { clock: reading }
      })
      this.#flushGrant(peer)
    }
  }

  #flushGrant (peer: MemberId): void {
    const grant = this.#deferredGrants.get(peer)
    if (grant === undefined) return
    this.#deferredGrants.delete(peer)
    if (grant.epoch >= this.#viewState.vow.epoch) this.#host.send(peer, grant)
  }

  /** The epoch in which this node needs a lease; 0 if in none. */
  get #epoch (): number {
    const { self } = this.#host
    const { installedView: view, vow } = this.#viewState
    // Non-live nodes, such as witnesses, request no lease: view changes would have to wait for its expiry.
    return view === null || view.leaseFree || vow.epoch !== view.epoch || !isLive(view, self) ? 0 : view.epoch
  }
}
