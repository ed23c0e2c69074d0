import type { MemberId } from '../model/entry.ts'
import type { EpochBound } from './epochs.ts'
import { mayFound } from './founding.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { Message, StatusMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { Role } from './role.ts'
import type { Eligibility } from '../catch-up/eligibility.ts'
import type { View } from '../model/view.ts'
import { sameMembers } from '../model/view.ts'

type AcceptorParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  role: Role
  eligibility: Eligibility
}>

interface StatusSource {
  readonly status: StatusMessage
  announce (): void
}

/**
 * The Paxos acceptor: promises and accepts once per epoch, also for local proposals. See `spec/protocol.md`, "Views".
 */
export class Acceptor {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #failureDetector: FailureDetector
  readonly #role: Role
  readonly #eligibility: Eligibility
  readonly #epochs: EpochBound
  readonly #announcer: StatusSource

  constructor (
    host: Host, { viewState, peers, failureDetector, role, eligibility }: AcceptorParts, epochs: EpochBound,
    announcer: StatusSource
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#failureDetector = failureDetector
    this.#role = role
    this.#eligibility = eligibility
    this.#epochs = epochs
    this.#announcer = announcer
  }

  onPropose (from: MemberId, message: Message & { type: 'propose' }): void {
    const { vow, knownView } = this.#viewState
    const acceptable =
      this.#eligibility.fit &&
      message.epoch > vow.epoch &&
      message.epoch <= this.#epochs.proposalMax(vow) &&
      this.#mayPromise(from, message)

    if (!acceptable) {
      // Our status tells the proposer what it did not know.
      this.#host.send(from, this.#announcer.status)
      this.#host.send(from, { type: 'refuse', epoch: message.epoch })
      return
    }

    const { epoch, without } = message
    if (from === knownView?.coordinator && without.includes(from)) this.#failureDetector.slowness.onStepDown(from)
    // After a promise to a recovered cluster, this node stays bound to that cluster until a view is chosen, because the
    // chosen view may build on one that the survivors accepted.
    const isBound = knownView === null || this.#viewState.cluster === ''
    const cluster = isBound && !message.recover ? vow.cluster : message.cluster
    this.#role.promise(
      { epoch, to: from, members: message.members, cluster },
      () => {
        // Another promise may have overtaken this one on its way to the disk.
        if (this.#viewState.vow.epoch !== epoch) return
        if (from !== this.#host.self) this.#announcer.announce()
        this.#host.send(from, { type: 'promise', epoch, ...this.#eligibility.promiseFields })
      }
    )
  }

  onAccept (from: MemberId, { view }: Message & { type: 'accept' }): void {
    const { vow } = this.#viewState
    if (vow.epoch !== view.epoch || vow.to !== from) return
    // A founder accepts only the member set that it promised.
    if (vow.cluster === '' && !sameMembers(vow.members, view.members)) return
    this.#role.accept(view, () => {
      if (this.#viewState.vow.epoch === view.epoch) this.#host.send(from, { type: 'accepted', epoch: view.epoch })
    })
  }

  onLead (from: MemberId, { view, waitMs, predecessor = view.epoch - 1 }: Message & { type: 'lead' }): void {
    const { self, start } = this.#host
    const { vow, knownView } = this.#viewState
    // Only the incarnation that promised may open the view, and only once.
    if (vow.epoch !== view.epoch || vow.to !== from) return
    if (view.coordinator !== self || view.coordinatorStart !== start) return
    if (knownView !== null && knownView.epoch >= view.epoch) return
    this.#role.open(view, waitMs, predecessor)
  }

  #mayPromise (
    from: MemberId,
    { known: epoch, cluster, members, without, recover }: Message & { type: 'propose' }
  ): boolean {
    const { knownView, recovering, mustCopy } = this.#viewState
    // `recover()` must have been called on every survivor.
    if (recover) return knownView !== null && members.includes(from) && sameMembers(members, recovering)
    // Only the founder with the lowest id proposes, so it knows whether the promises can still yield a view.
    if (knownView === null) {
      return (
        epoch === 0 &&
        members[0] === from &&
        mayFound(members, this.#host.self, this.#announcer.status, id => this.#peers.isUp(id))
      )
    }
    return (
      epoch === knownView.epoch &&
      cluster === knownView.cluster &&
      knownView.members.includes(from) &&
      !mustCopy &&
      without.every(accused => this.#agreesToExclude(knownView, from, accused))
    )
  }

  #agreesToExclude (knownView: View, from: MemberId, accused: MemberId): boolean {
    const { self } = this.#host
    // Trust the coordinator's judgement: it sees who keeps up.
    if (accused === self || from === self || from === knownView.coordinator) return true
    if (!this.#failureDetector.isReachable(accused) || this.#failureDetector.verdict(accused) === 'stalled') return true
    const { slowness } = this.#failureDetector
    if (slowness.isDemotable(accused) && (slowness.isQuiet(accused) || slowness.lags(accused))) return true
    const live = knownView.live.map(({ id }) => id)
    const difference = this.#peers.reach(from, live, self) - this.#peers.reach(accused, live, self)
    return difference > 0 || (difference === 0 && accused !== knownView.coordinator && from < accused)
  }
}
