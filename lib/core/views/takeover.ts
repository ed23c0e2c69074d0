import { liveNeeded } from './demotion.ts'
import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { View } from '../model/view.ts'
import { holders, isLive, majority } from '../model/view.ts'

/** How long a link must be reported as broken before a takeover. The reports do not all arrive at once. */
const BROKEN_MS = 200
/** The same wait in a lease-free view. No exclusion precedes the takeover there, so a reconnect must fit into it. */
const BROKEN_LEASE_FREE_MS = 600
/** A member that has just connected to this node gets this long to connect to the others. */
const CONNECTING_MS = 5000

type TakeoverParts = Readonly<{ viewState: ViewState, peers: Peers, failureDetector: FailureDetector }>

/**
 * Decides when this member should propose a view because it reaches members that the coordinator does not. Affects only
 * progress. See `spec/protocol.md`, "Broken links".
 */
export class Takeover {
  readonly #host: Host
  readonly #parts: TakeoverParts
  #learnedAt = 0
  #since: number | null = null
  /** The members that could follow this node, and not the coordinator. Empty unless a takeover is due. */
  gained: readonly MemberId[] = []

  constructor (host: Host, parts: TakeoverParts) {
    this.#host = host
    this.#parts = parts
  }

  get isDue (): boolean { return this.gained.length > 0 }

  onLearned (): void {
    this.#learnedAt = this.#host.awake
    this.#since = null
  }

  /** `installed`: the epoch of the newest view that this node has installed. */
  update (view: View, installed: number): void {
    const { awake } = this.#host
    const gained = installed === view.epoch ? this.#gain(view) : []
    this.#since = gained.length > 0 ? this.#since ?? awake : null
    const isDue = awake - (this.#since ?? awake) >= (view.leaseFree ? BROKEN_LEASE_FREE_MS : BROKEN_MS)
    this.gained = isDue && gained.some(id => !this.#parts.failureDetector.isOnProbation(id) || isLive(view, id))
      ? gained
      : []
  }

  /** Whether the member could be live and hold a lease if this node coordinated. */
  canServe (view: View, id: MemberId): boolean {
    return this.#canFollow(view, id) && (view.leaseFree || this.#reachesMajority(view, id))
  }

  #gain (view: View): MemberId[] {
    const { self } = this.#host
    const { coordinator, members } = view
    if (!isLive(view, self) || !this.#isLinked(coordinator)) return []
    const apart = holders(view).filter(id => id !== coordinator && this.#canFollow(view, id) &&
      !this.#parts.peers.areConnected(id, coordinator, self))
    if (apart.length === 0) return apart
    // A coordinator without a majority cannot change the view itself.
    const isOutvoted = !view.leaseFree && !this.#reachesMajority(view, coordinator)
    if (isOutvoted && apart.length + 2 >= majority(members)) return apart
    if (!isOutvoted && this.#keepsRole(view)) return []
    // Require that all live members stay, so that takeovers cannot cycle.
    const keepsAll = view.live.every(({ id }) => id === self || this.#isLinked(id))
    return keepsAll ? apart.filter(id => this.canServe(view, id)) : []
  }

  /** A fixed coordinator, or one of an earlier release, stays while it reaches enough holders for all writes. */
  #keepsRole (view: View): boolean {
    const { self } = this.#host
    const { peers } = this.#parts
    const needed = Math.min(liveNeeded(self, this.#parts), holders(view).length)
    return !peers.allowsTakeover(view.coordinator) && peers.reach(view.coordinator, holders(view), self) >= needed
  }

  /** Whether the member could follow this node, and has had time to connect to others. */
  #canFollow (view: View, id: MemberId): boolean {
    const { peers, failureDetector } = this.#parts
    return this.#isLinked(id) && (isLive(view, id) || peers.status(id)?.caughtUp === true) &&
      failureDetector.upFor(id) >= Math.min(CONNECTING_MS, this.#host.awake - this.#learnedAt)
  }

  /** One end may report a session long after the other has closed it, so both count where both are known. */
  #reachesMajority ({ members }: View, id: MemberId): boolean {
    const { self } = this.#host
    const { peers } = this.#parts
    const undisputed = members.filter(other =>
      other === id || peers.status(other) === null || peers.areConnected(id, other, self))
    return peers.reach(id, undisputed, self) >= majority(members)
  }

  #isLinked (id: MemberId): boolean {
    const { self } = this.#host
    const { peers, failureDetector } = this.#parts
    return peers.areConnected(self, id, self) && failureDetector.verdict(id) === 'healthy' &&
      !failureDetector.slowness.isQuiet(id)
  }
}
