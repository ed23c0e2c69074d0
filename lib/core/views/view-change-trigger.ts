import type { CoreConfig } from '../model/config.ts'
import { Demotion } from './demotion.ts'
import type { MemberId } from '../model/entry.ts'
import type { Founders } from './founders.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import { LEASE_LEFT_MAX_MS, withDrift } from '../members/leases.ts'
import type { Log } from '../log/log.ts'
import type { Membership } from './membership.ts'
import { isStranded } from './observation.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { WriteLocality } from '../members/write-locality.ts'
import type { Proposer } from './proposer.ts'
import type { Role } from './role.ts'
import type { Eligibility } from '../catch-up/eligibility.ts'
import type { Submissions } from '../origin/submissions.ts'
import type { Change } from './next-view.ts'
import { isAnyLeaving, isStrict, isSurvivor, upgradedVersions, wantedLevel } from './next-view.ts'
import { Takeover } from './takeover.ts'
import type { View } from '../model/view.ts'
import {
  holders, areAllAccountedFor, isLive, isQuorum, majority, sameMembers, sameRoles, liveSince
} from '../model/view.ts'

/** The members propose in turn, the best-connected first, this many milliseconds apart. */
const STAGGER_MS = 150
/** The backoff doubles with each failed epoch, at most this many times. */
const DOUBLINGS_MAX = 6

export type TriggerConfig = Pick<CoreConfig, 'freshCluster' | 'handsOver'>

type TriggerParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  role: Role
  eligibility: Eligibility
  locality: WriteLocality
  log: Log
  submissions: Submissions
}>

/**
 * Decides when a new view is needed, with whom, and who proposes it. Mistakes affect only progress, with one exception:
 * a member excluded by force must not be connected, since it may be serving reads. See `spec/protocol.md`, "Who
 * proposes, and when".
 */
export class ViewChangeTrigger {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #failureDetector: FailureDetector
  readonly #role: Role
  readonly #eligibility: Eligibility
  readonly #locality: WriteLocality
  readonly #log: Log
  readonly #submissions: Submissions
  readonly #demotion: Demotion
  readonly #takeover: Takeover
  readonly #membership: Membership
  readonly #founders: Founders
  readonly #proposer: Proposer
  readonly #announce: () => void
  /** The id that a cluster founded by this node gets. */
  readonly #freshCluster: string
  /** When this node began waiting to propose, and the highest promised epoch then. */
  #stagger: { readonly epoch: number, readonly from: number } | null = null
  #notBefore = 0
  #failures = 0
  /** How many views in a row have changed nothing. */
  #noOpViews = 0
  /** After a view that changed nothing, optional proposals wait until this time. */
  #cooldownUntil = 0
  /** Whether to ask every reachable member, because the last proposal's promises were insufficient. */
  #asksAll = false
  /**
   * Epochs up to `epoch` add no backoff: member failures wasted them, not duelling proposers. `spent` counts those
   * members.
   */
  #backOffBase = { epoch: 0, spent: 0 }
  /** A human-readable reason why no view is proposed. */
  waitingFor = ''

  constructor (
    host: Host,
    { viewState, peers, failureDetector, role, eligibility, locality, log, submissions }: TriggerParts,
    membership: Membership,
    founders: Founders,
    proposer: Proposer,
    { freshCluster, handsOver }: TriggerConfig,
    announce: () => void
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#failureDetector = failureDetector
    this.#role = role
    this.#eligibility = eligibility
    this.#locality = locality
    this.#log = log
    this.#submissions = submissions
    this.#demotion = new Demotion(host, { viewState, peers, failureDetector, eligibility }, handsOver)
    this.#takeover = new Takeover(host, { viewState, peers, failureDetector })
    this.#membership = membership
    this.#founders = founders
    this.#proposer = proposer
    this.#freshCluster = freshCluster
    this.#announce = announce
  }

  /** Backs off after a failed proposal, to avoid a busy loop. */
  onFailed (why: string | null): void {
    if (why !== null) this.waitingFor = why
    this.#asksAll ||= why !== null
    this.#failures++
    this.#notBefore = this.#host.awake + this.#backOff(this.#failures)
  }

  onLearned (before: View | null, view: View): void {
    const { awake } = this.#host
    this.#failures = 0
    this.#notBefore = 0
    this.#stagger = null
    this.#noOpViews = before !== null && sameRoles(before, view) ? this.#noOpViews + 1 : 0
    this.#cooldownUntil = this.#noOpViews > 0 ? awake + this.#backOff(this.#noOpViews) : 0
    this.#takeover.onLearned()
    this.#asksAll = false
    this.#backOffBase = { epoch: 0, spent: 0 }
  }

  /**
   * Proposes a view if one is needed and it is this node's turn. Called after everything that may change that, and with
   * each tick.
   */
  evaluate (): void {
    this.waitingFor = ''
    // While `opening`, this node is about to coordinate.
    if (!this.#eligibility.fit || this.#role.opening) return
    const { knownView, recovering } = this.#viewState
    if (knownView === null) this.#evaluateFounding()
    else if (recovering.length > 0) this.#evaluateRecovery(recovering)
    else if (knownView.members.includes(this.#host.self)) this.#evaluateView(knownView)
    else this.waitingFor = 'joining the cluster'
  }

  #evaluateFounding (): void {
    const { self, awake } = this.#host
    if (this.#founders.refresh()) return this.#announce()
    const { statement } = this.#founders
    if (statement === null) {
      this.waitingFor = 'waiting for a member of the cluster'
      return
    }
    const decision = this.#founders.decide(statement)
    if (!decision.found) this.#proposer.giveUp()
    if (this.#proposer.proposal === null && !(decision.found && decision.members[0] === self)) this.#founders.giveUp()
    if (!decision.found) {
      this.waitingFor = decision.why
      if ('conflict' in decision) this.#host.emit({ type: 'conflict', of: decision.conflict, why: decision.why })
      return
    }
    const { members } = decision
    if (members.some(id => id !== self && this.#peers.status(id) === null)) {
      this.waitingFor = 'waiting for members to connect'
      return
    }
    if (members[0] !== self || awake < this.#notBefore) return
    const founding = { ...decision, cluster: this.#freshCluster }
    this.#proposer.propose(
      { without: [], members, cluster: this.#freshCluster, founding, change: null, recovery: false },
      members
    )
  }

  /** Proposes a new cluster of `members`, once each has called `recover()`. */
  #evaluateRecovery (members: readonly MemberId[]): void {
    const { self, awake } = this.#host
    const isReady = (id: MemberId): boolean =>
      id === self || sameMembers(this.#peers.status(id)?.recovering ?? [], members)
    if (!members.every(isReady)) {
      this.waitingFor = 'waiting until recover() is called on the other survivors, with the same members'
      return
    }
    if (members[0] !== self || awake < this.#notBefore) return
    this.#proposer.propose(
      { without: [], members, cluster: this.#viewState.recoveryCluster, founding: null, change: null, recovery: true },
      members
    )
  }

  #evaluateView (knownView: View): void {
    const { self } = this.#host
    // Count the view that this node has accepted itself.
    const own = this.#viewState.newestAccepted
    if (own !== null && own.epoch > Math.max(knownView.epoch, this.#proposer.accepted?.epoch ?? 0)) {
      this.#proposer.accepted = own
    }
    this.#takeover.update(knownView, this.installedBy(self))
    // Include joining nodes: the next epoch must exceed their promises to failed proposals.
    const promised = this.#proposer.promisedBy([...knownView.members, ...this.#peers.newHolders(knownView)])
    if (!this.#isNeeded(knownView, promised)) {
      this.#stagger = null
      if (knownView.live.some(({ id }) => id !== self && !this.#peers.isUp(id))) {
        this.waitingFor = 'waiting for members to connect'
      } else if (this.#stalled(knownView).length > 0) this.waitingFor = 'waiting for members that keep up'
      return
    }

    const { lost } = this.#role
    const change = this.#change(knownView, promised)
    const forced = change?.forced ?? []
    const reachable = this.#voters(knownView).filter(id => this.#isReachable(id) && !forced.includes(id))
    // Wait for suspect members to return or fail.
    const missing = knownView.live.some(
      ({ id }) => !reachable.includes(id) && !forced.includes(id) && this.#failureDetector.verdict(id) === 'suspect'
    )
    const all = areAllAccountedFor(knownView, reachable, forced)
    if (missing || !this.#isEnough(knownView, promised, reachable, forced)) {
      this.waitingFor = 'waiting for members to connect'
      this.#proposer.giveUp()
      return
    }
    // Assume intact logs here: the promises will reveal any loss.
    if (
      !all &&
      !reachable.some(id =>
        isSurvivor({ installed: this.installedBy(id), intact: true, complete: true }, liveSince(knownView, id))
      )
    ) {
      this.waitingFor = 'waiting for a member that is sure to hold everything'
      return
    }
    if (!all && !isLive(knownView, self)) return

    const barred = this.#barred(knownView, promised)
    this.#resetBackOff(knownView, promised)
    const demoted = change === null ? this.#toDemote(knownView) : []
    const inTurn = reachable.filter(id => !barred.includes(id))
    // In a demotion, the members that stay live propose first.
    const first = inTurn.filter(id => demoted.length === 0 || (isLive(knownView, id) && !demoted.includes(id)))
    // The best-connected members propose first: others would exclude members, or wait for them.
    const reach = (id: MemberId): number => this.#peers.reach(id, first, self)
    const order = [...first].sort((a, b) => reach(b) - reach(a))
    if (!this.#mayProposeNow(promised, knownView, order.includes(self) ? order : [...order, self], change)) return
    const slow = change === null ? [...this.#slow(knownView), ...demoted] : []
    const isLeftOut = (id: MemberId): boolean => !reachable.includes(id) || slow.includes(id) || lost.includes(id)
    const without = knownView.leaseFree ? lost : knownView.live.map(({ id }) => id).filter(isLeftOut)
    // Ask excluded members for promises only if a quorum needs them. That includes a coordinator demoting itself: while
    // it waited for its own disk, another member would propose a view that keeps it.
    const others = reachable.filter(id => !without.includes(id) && !barred.includes(id))
    const { liveNeeded } = this.#demotion
    // Writes are blocked during an exclusion, so avoid asking slow or lagging nodes for promises.
    const staying = others.filter(id => isLive(knownView, id) || id === self ||
      (this.#peers.status(id)?.caughtUp === true && !this.#failureDetector.slowness.hasSymptom(id)))
    const isExclusion = without.length > 0 && change === null && !this.#asksAll
    const wanted = isExclusion && staying.length >= liveNeeded && this.#isQuorum(knownView, staying) ? staying : others
    const asked = knownView.leaseFree || !this.#isQuorum(knownView, wanted) ? reachable : wanted
    const added = change?.add.map(({ id }) => id) ?? []
    const members = (this.#proposer.accepted ?? knownView).members.filter(id => change?.remove.includes(id) !== true)
    const promisers = [...new Set([...asked, ...added])].sort()
    const isCommitting = this.#role.leads && without.length === 0 && knownView.live.length >= liveNeeded
    this.#proposer.propose({
      without: without.filter(id => members.includes(id)),
      members: [...new Set([...members, ...added])].sort(),
      cluster: knownView.cluster,
      founding: null,
      change,
      recovery: false,
      liveMin: demoted.length === 0 ? 0 : liveNeeded,
      askedFirst: isCommitting ? promisers.filter(id => !isLive(knownView, id)) : []
    }, promisers)
  }

  /** Whether promises from `reachable` could yield a view. */
  #isEnough (knownView: View, promised: number, reachable: readonly MemberId[], forced: readonly MemberId[]): boolean {
    if (!knownView.leaseFree) return this.#isQuorum(knownView, reachable)
    // A promise stops a member's reads. So without a majority, propose only if a newer promise already exists.
    if (
      areAllAccountedFor(knownView, reachable, forced) &&
      (promised > knownView.epoch || isQuorum(reachable, knownView, true))
    ) {
      return true
    }
    // A view accepted after the lease-free one already had every member's promise.
    const accepted = this.#proposer.accepted
    return (
      accepted !== null &&
      (accepted.leaseFree ? areAllAccountedFor(accepted, reachable, forced) : this.#isQuorum(knownView, reachable))
    )
  }

  /** Whose promises may be needed: the members, and those of a newer view that may have been chosen. */
  #voters (knownView: View): readonly MemberId[] {
    if (this.#proposer.accepted === null) return knownView.members
    return [
      ...new Set([...knownView.members, ...this.#proposer.accepted.members, ...this.#proposer.accepted.before])
    ].sort()
  }

  #isQuorum (knownView: View, ids: readonly MemberId[]): boolean {
    return (
      isQuorum(ids, knownView, true) &&
      (this.#proposer.accepted === null || isQuorum(ids, this.#proposer.accepted, false))
    )
  }

  /** The membership change to propose now; null if none. */
  #change (knownView: View, promised: number): Change | null {
    // Keep the change that is being proposed; unless a member that was believed to be down is back, and may be reading.
    const { proposal } = this.#proposer
    const isBack = proposal?.view === null && proposal.change?.forced.some(id => this.#peers.isUp(id)) === true
    if (proposal?.epoch === promised && proposal.change?.of === knownView.epoch && !isBack) return proposal.change
    // A possibly chosen lease-free view can lose only members that the operator declares dead.
    const without =
      this.#proposer.accepted?.leaseFree === true ? this.#membership.forcedExclusion(this.#proposer.accepted) : null
    if (without !== null) return without
    const isLeaderless =
      promised > knownView.epoch ||
      (knownView.coordinator !== this.#host.self &&
        !this.#peers.isUp(knownView.coordinator, knownView.coordinatorStart))
    if (isLeaderless && !knownView.leaseFree) return null
    // If no change is possible yet, exclude the dead member: its replacement may get no snapshot until then.
    const change = this.#membership.change(knownView, isLeaderless, id => this.#isReachable(id))
    return change ?? (isLeaderless && isLive(knownView, this.#host.self)
      ? this.#membership.forcedExclusion(knownView)
      : null)
  }

  #isReachable (id: MemberId): boolean {
    const { knownView } = this.#viewState
    if (id === this.#host.self) return true
    // A lease-free view excludes no member: ask silent ones, too.
    if (knownView?.leaseFree === true) return this.#peers.status(id)?.fit === true
    return this.#failureDetector.isReachable(id) && !(id === knownView?.coordinator && this.#canDepose(knownView))
  }

  #hasFailed (id: MemberId): boolean { return id !== this.#host.self && this.#failureDetector.verdict(id) === 'failed' }

  #isStalled (id: MemberId): boolean {
    return id !== this.#host.self && this.#failureDetector.verdict(id) === 'stalled'
  }

  /** Live members that do not keep up, other than the coordinator. */
  #stalled ({ live, coordinator }: View): MemberId[] {
    return live.map(({ id }) => id).filter(id => id !== coordinator && this.#isStalled(id))
  }

  /** Whether the coordinator has stalled, and a majority is reachable without it. */
  #canDepose ({ coordinator, members }: View): boolean {
    const mayVote = (id: MemberId): boolean =>
      id !== coordinator && (id === this.#host.self || this.#failureDetector.isReachable(id))
    return this.#isStalled(coordinator) && members.filter(mayVote).length >= majority(members)
  }

  /**
   * The reachable members to leave out of a proposal, because they would delay it again. Requires a healthy majority of
   * others, with enough replicas for writes.
   */
  #barred (knownView: View, promised: number): MemberId[] {
    if (knownView.leaseFree || this.#asksAll) return []
    const failing = this.#failing(knownView, promised)
    const held = this.#demotion.heldOut(knownView).filter(id => !this.#takeover.gained.includes(id))
    // An upgrade needs every member's promise.
    return held.length === 0 || this.#canUpgrade(knownView) ? failing : [...failing, ...held]
  }

  #failing (knownView: View, promised: number): MemberId[] {
    const { self } = this.#host
    const reachable = knownView.members.filter(id => this.#isReachable(id))
    const barred = reachable.filter(id => id !== self && (isLive(knownView, id)
      ? promised > knownView.epoch && this.#failureDetector.isOverBudget(id)
      : this.#failureDetector.isOverBudget(id) || this.#failureDetector.isOnProbation(id)))
    if (barred.length === 0) return barred
    const demoted = this.#toDemote(knownView)
    const rest = reachable.filter(id => !barred.includes(id) && !this.#isStalled(id) && !demoted.includes(id))
    const live = rest.filter(id => isLive(knownView, id) || this.#peers.status(id)?.caughtUp === true)
    return this.#isQuorum(knownView, rest) && live.some(id => this.#minConsensusOf(id) < live.length) ? barred : []
  }

  /** The members to demote; none after a proposal with insufficient promises. */
  #toDemote (knownView: View): MemberId[] { return this.#asksAll ? [] : this.#demotion.candidates(knownView) }

  /** Demoting a silent member is only worthwhile while writes wait. */
  get #areWritesWaiting (): boolean {
    const { undecided, queued } = this.#submissions
    const { end, committed } = this.#log
    return end > committed || undecided + queued > 0 || this.#role.coordinator?.sequencer.isEmpty === false
  }

  #minConsensusOf (id: MemberId): number {
    return id === this.#host.self ? this.#viewState.statedMinConsensus : this.#peers.status(id)?.minConsensus ?? 0
  }

  /** The epoch of the newest view that a member has installed, as it says. */
  installedBy (id: MemberId): number {
    return id === this.#host.self ? this.#viewState.promiseFields.installed : this.#peers.status(id)?.installed ?? 0
  }

  #isNeeded (knownView: View, promised: number): boolean {
    const { self, start } = this.#host
    const { leads } = this.#role
    const { epoch, coordinator, coordinatorStart } = knownView
    if (promised > epoch && !this.#isLeftToCoordinator(knownView)) return true
    if (coordinator === self) {
      if (coordinatorStart !== start) return true
      return leads && this.#wantsChange(knownView)
    }
    if (this.#peers.isUp(coordinator) && !this.#peers.isUp(coordinator, coordinatorStart)) return true
    if (this.#takeover.isDue && this.#host.awake >= this.#cooldownUntil) return true
    // A lease-free view keeps its coordinator, unless that is declared dead or cannot reach all live members.
    if (knownView.leaseFree) {
      return this.#change(knownView, promised)?.forced.includes(coordinator) === true || this.#isStranded(knownView)
    }
    return this.#hasFailed(coordinator) || this.#canDepose(knownView) ||
      (this.#areWritesWaiting && this.#toDemote(knownView).includes(coordinator) &&
        // A learner proposes this only if no live member hears the coordinator.
        (isLive(knownView, self) || !knownView.live.some(({ id }) => this.#peers.areConnected(id, coordinator, self))))
  }

  /**
   * Whether only non-live nodes connected to the coordinator have promised a later epoch. The coordinator may be
   * awaiting their slow disks or links, and a competing proposal would block writes.
   */
  #isLeftToCoordinator (knownView: View): boolean {
    const { self } = this.#host
    const { coordinator, epoch, members } = knownView
    return coordinator !== self && [...members, ...this.#peers.newHolders(knownView)].every(id => {
      const promised = id === self ? this.#viewState.vow.epoch : this.#peers.status(id)?.promised ?? 0
      return promised <= epoch || (!isLive(knownView, id) && this.#peers.haveSession(id, coordinator, self))
    })
  }

  /** Whether the coordinator has long been disconnected from a live member, while this node reaches all. */
  #isStranded (knownView: View): boolean {
    const { self, awake } = this.#host
    return this.#isStalled(knownView.coordinator) && isStranded(self, this.#peers, knownView) &&
      awake >= this.#cooldownUntil
  }

  /** Whether this node, which coordinates the view, wants another one. */
  #wantsChange (knownView: View): boolean {
    const { members, leaseFree, live } = knownView
    const { self } = this.#host
    const { member: preferred } = this.#locality
    const barred = this.#barred(knownView, knownView.epoch)
    if (this.#change(knownView, knownView.epoch) !== null) return true
    if (barred.length === 0 && this.#canUpgrade(knownView)) return true
    const data = holders(knownView)
    const strict = knownView.witnesses.length === 0 &&
      isStrict(data.map(id => this.#minConsensusOf(id)), this.#viewState.keepsLeases)
    const wantsMove =
      preferred !== null &&
      preferred !== self &&
      this.#role.stable &&
      isLive(knownView, preferred) &&
      live.every(
        ({ id }) => this.#isReachable(id) && (id === preferred || this.#peers.areConnected(id, preferred, self))
      )
    if (leaseFree) {
      return (!strict || wantsMove || this.#role.lost.length > 0) && members.every(id => this.#isReachable(id))
    }
    const unfit = [...this.#slow(knownView), ...this.#role.lost]
    if (live.some(({ id }) => this.#hasFailed(id) || unfit.includes(id))) return true
    if (this.#toDemote(knownView).some(id => this.#areWritesWaiting || this.#failureDetector.slowness.lags(id))) {
      return true
    }
    if (live.length < data.length) {
      return wantsMove || members.some(id => !barred.includes(id) && this.#isAdmissible(knownView, id))
    }
    return wantsMove || (strict && members.every(id => this.#isReachable(id)))
  }

  /** The members that block a protocol upgrade, being too old or disconnected. */
  get holdingBack (): MemberId[] {
    const { knownView } = this.#viewState
    if (knownView === null) return []
    const { self } = this.#host
    const wanted = wantedLevel(knownView.members.map(id => this.#proposer.versionsOf(id)))
    if (knownView.level >= wanted) return []
    // This node cannot see peers' support for levels above its own.
    const level = Math.min(wanted, this.#proposer.versionsOf(self).level)
    return knownView.level >= level
      ? [self]
      : knownView.members.filter(id => this.#proposer.versionsOf(id).level < level)
  }

  /** Whether all members support a newer schema, or a higher requested protocol level. */
  #canUpgrade (knownView: View): boolean {
    if (!knownView.members.every(id => this.#isReachable(id))) return false
    const areConnected = (a: MemberId, b: MemberId): boolean => this.#peers.areConnected(a, b, this.#host.self)
    if (isAnyLeaving(knownView, knownView.members, areConnected)) return false
    const { level, schema } = upgradedVersions(knownView, knownView.members.map(id => this.#proposer.versionsOf(id)))
    return level > knownView.level || schema > knownView.schema
  }

  /**
   * The stalled members to exclude, provided that a majority keeps up. Members awaiting admission do not count towards
   * it. Otherwise two members could keep replacing each other, each receiving a large write from the start.
   */
  #slow (knownView: View): readonly MemberId[] {
    const stalled = this.#stalled(knownView)
    const quick = knownView.members.filter(id => this.#isReachable(id) && !stalled.includes(id) &&
      (isLive(knownView, id) || this.#peers.status(id)?.caughtUp !== true))
    return quick.length >= majority(knownView.members) ? stalled : []
  }

  #isAdmissible (knownView: View, id: MemberId): boolean {
    const status = this.#peers.status(id)
    return !isLive(knownView, id) && status?.caughtUp === true && this.#isReachable(id) &&
      // Before restarting, the member may have granted a lease to an absent one. Writes would wait for it to expire.
      (this.#failureDetector.upFor(id) > withDrift(LEASE_LEFT_MAX_MS) ||
        knownView.members.every(id => this.#isReachable(id))) &&
      (knownView.live.every(member => this.#peers.areConnected(id, member.id, this.#host.self)) ||
        this.#takeover.canServe(knownView, id))
  }

  /**
   * Resets the backoff when another member or the proposer fails, since it only serves to end duels between proposers.
   */
  #resetBackOff ({ members }: View, promised: number): void {
    const { vow } = this.#viewState
    const spent = members.filter(id => id !== this.#host.self && this.#failureDetector.isOverBudget(id))
    if (spent.length > this.#backOffBase.spent) {
      this.#backOffBase = { epoch: promised - 1, spent: spent.length }
      this.#stagger = null
      this.#failures = this.#notBefore = 0
    } else if (vow.epoch === promised && spent.includes(vow.to) && !this.#failureDetector.isReachable(vow.to)) {
      this.#backOffBase.epoch = promised - 1
    }
  }

  /** Whether this node's staggered delay, which grows with each failed attempt, has passed. */
  #mayProposeNow (
    promised: number,
    knownView: View,
    reachable: readonly MemberId[],
    change: Change | null
  ): boolean {
    const { awake, self } = this.#host
    const { vow } = this.#viewState
    if (awake < this.#notBefore) return false
    // The coordinator proposes first, unless another proposal has begun.
    if (this.#role.leads && promised === knownView.epoch) {
      return awake >= this.#cooldownUntil ||
        (change !== null && change.add.length + change.remove.length > 0) ||
        knownView.live.some(({ id }) => this.#hasFailed(id))
    }
    if (this.#stagger?.epoch !== promised) this.#stagger = { epoch: promised, from: awake }
    const attempts = promised - Math.max(knownView.epoch, this.#backOffBase.epoch)
    const turns = reachable.indexOf(self) + (attempts > 0 && !(vow.epoch === promised && vow.to === self) ? 1 : 0)
    // Break ties: nodes with different connections may compute the same rank.
    const own = knownView.members.indexOf(self) / knownView.members.length
    return turns === 0 || awake >= this.#stagger.from + (turns + own) * this.#backOff(attempts)
  }

  #backOff (attempts: number): number {
    return STAGGER_MS * 2 ** Math.min(attempts, DOUBLINGS_MAX)
  }
}
