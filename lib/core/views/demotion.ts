import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { StatusMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { Eligibility } from '../catch-up/eligibility.ts'
import type { View } from '../model/view.ts'
import { holders, isLive, majority, liveSince } from '../model/view.ts'

type DemotionParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  eligibility: Eligibility
}>

/**
 * How many members a demotion must leave live: a majority, and enough for every member's `minConsensus`. Every majority
 * then includes a live member.
 */
export function liveNeeded (self: MemberId, { viewState, peers }: Pick<DemotionParts, 'viewState' | 'peers'>): number {
  const view = viewState.knownView as View
  const minConsensusOf = (id: MemberId): number =>
    id === self ? viewState.statedMinConsensus : peers.status(id)?.minConsensus ?? 0
  return Math.max(majority(view.members), ...holders(view).map(id => minConsensusOf(id) + 1))
}

/**
 * Chooses the members to demote, and the learners to keep out, from the failure detector's verdicts. Affects only
 * progress. See `spec/protocol.md`, "Slow members".
 */
export class Demotion {
  readonly #host: Host
  readonly #parts: DemotionParts
  readonly #handsOver: boolean

  /** `handsOver`: as coordinator, this node may give up its role. */
  constructor (host: Host, parts: DemotionParts, handsOver: boolean) {
    this.#host = host
    this.#parts = parts
    this.#handsOver = handsOver
  }

  get liveNeeded (): number { return liveNeeded(this.#host.self, this.#parts) }

  /** The live members to demote. A learner may take the place of one that is silent, but not of one that lags. */
  candidates (view: View): MemberId[] {
    const { failureDetector: { slowness }, eligibility } = this.#parts
    if (view.leaseFree || view.level === 1 || !eligibility.settledData) return []
    const demotable = view.live.map(({ id }) => id).filter(id => slowness.isDemotable(id))
    const silent = demotable.filter(id => slowness.isCutOff(id))
    const slow = silent.length > 0
      ? silent
      : demotable.filter(id => slowness.lags(id) && (id !== this.#host.self || this.#handsOver))
    if (slow.length === 0) return slow
    const rest = holders(view).filter(id => !slow.includes(id) && this.#keepsUp(id) &&
      (isLive(view, id) || (silent.length > 0 && this.#statusOf(id)?.caughtUp === true)))
    return this.#areSufficient(view, rest) ? slow : []
  }

  /** The non-live members whose admission must wait. If more live members are needed, only cut-off ones wait. */
  heldOut (view: View): MemberId[] {
    const { failureDetector: { slowness }, viewState, peers } = this.#parts
    const held = holders(view).filter(id => id !== this.#host.self && !isLive(view, id) &&
      (slowness.isHeldOut(id) || slowness.isCutOff(id)))
    if (held.length === 0) return held
    const slow = this.candidates(view)
    const staying = view.live.filter(({ id }) => !slow.includes(id) && this.#isAvailable(id))
    const isRemoving = viewState.removing.length > 0 || peers.statuses.some(([, { removing }]) => removing.length > 0)
    return staying.length < this.liveNeeded || isRemoving ? held.filter(id => slowness.isCutOff(id)) : held
  }

  /**
   * Whether `rest` has enough members, all connected to one up-to-date member. All must support learners: older
   * releases would undo a demotion.
   */
  #areSufficient (view: View, rest: readonly MemberId[]): boolean {
    const { failureDetector: { slowness }, peers } = this.#parts
    const { self } = this.#host
    return rest.length >= this.liveNeeded &&
      rest.every(id => slowness.knowsLearners(id)) &&
      rest.some(a => (this.#statusOf(a)?.installed ?? 0) >= (liveSince(view, a) ?? Infinity) &&
        rest.every(b => a === b || peers.areConnected(a, b, self)))
  }

  #isAvailable (id: MemberId): boolean {
    const { failureDetector } = this.#parts
    return id === this.#host.self || (failureDetector.isReachable(id) && failureDetector.verdict(id) !== 'stalled')
  }

  #keepsUp (id: MemberId): boolean { return this.#isAvailable(id) && !this.#parts.failureDetector.slowness.isQuiet(id) }

  #statusOf (id: MemberId): Pick<StatusMessage, 'caughtUp' | 'installed'> | null {
    return id === this.#host.self ? this.#parts.eligibility.promiseFields : this.#parts.peers.status(id)
  }
}
