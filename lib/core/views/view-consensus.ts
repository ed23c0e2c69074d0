import { Acceptor } from './acceptor.ts'
import { CoreAutopilot } from './autopilot.ts'
import type { CoreConfig } from '../model/config.ts'
import type { CatchUp } from '../catch-up/catch-up.ts'
import type { MemberId } from '../model/entry.ts'
import { EpochBound } from './epochs.ts'
import type { FoundersConfig } from './founders.ts'
import { Founders } from './founders.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Heartbeats } from '../members/heartbeats.ts'
import type { Host } from '../model/host.ts'
import type { TriggerConfig } from './view-change-trigger.ts'
import { ViewChangeTrigger } from './view-change-trigger.ts'
import type { Schema } from '../model/level.ts'
import { AUTOMATIC_LEVEL, firstSchema } from '../model/level.ts'
import type { Log } from '../log/log.ts'
import { Membership } from './membership.ts'
import type { AutopilotMessage, StatusMessage } from '../model/messages.ts'
import { LEARNER_VERSION } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { PaceReports } from '../members/pace-reports.ts'
import type { Peers } from '../members/peers.ts'
import { markOf } from '../members/peers.ts'
import type { WriteLocality } from '../members/write-locality.ts'
import type { ProposerConfig } from './proposer.ts'
import { Proposer } from './proposer.ts'
import type { Role } from './role.ts'
import type { Eligibility } from '../catch-up/eligibility.ts'
import type { Submissions } from '../origin/submissions.ts'
import type { View } from '../model/view.ts'
import { isLive, isQuorum, sameMembers } from '../model/view.ts'

type ConsensusParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  role: Role
  eligibility: Eligibility
  catchUp: CatchUp
  heartbeats: Heartbeats
  locality: WriteLocality
  paceReports: PaceReports
  log: Log
  submissions: Submissions
}>

type ConsensusConfig =
  FoundersConfig & TriggerConfig & ProposerConfig & Pick<CoreConfig, 'name' | 'autopilot' | 'observer'>

/**
 * Runs Paxos on views, and exchanges the STATUS messages that drive it. `ViewChangeTrigger` decides when to propose,
 * advised by `Founders`, `Membership`, `Demotion` and `Takeover`. `Proposer` and `Acceptor` run the rounds,
 * `nextView()` derives the view from the promises, and `Role` acts on it. See `spec/protocol.md`, "Views".
 */
export class ViewConsensus {
  readonly #host: Host
  readonly #parts: ConsensusParts
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #schema: Schema
  /** An observer gets neither heartbeats nor PACE, so a member's silence tells it nothing. */
  readonly #isObserver: boolean
  readonly #membership: Membership
  readonly #trigger: ViewChangeTrigger
  readonly #handsOver: boolean
  readonly #epochs = new EpochBound()
  /** The members that the last announcement has marked as silent. */
  #marked: readonly MemberId[] = []
  readonly autopilot: CoreAutopilot | null
  readonly founders: Founders
  readonly acceptor: Acceptor
  readonly proposer: Proposer

  constructor (host: Host, parts: ConsensusParts, config: ConsensusConfig) {
    const announce = (): void => { this.announce() }
    this.#host = host
    this.#parts = parts
    this.#viewState = parts.viewState
    this.#peers = parts.peers
    this.#schema = config.schema
    this.#isObserver = config.observer
    this.autopilot = config.autopilot == null ? null : new CoreAutopilot(host, parts, config.autopilot, config)
    this.#membership = new Membership(host, parts, config.failureTimeoutMs, this.autopilot)
    this.founders = new Founders(host, parts, config, announce)
    this.acceptor = new Acceptor(host, parts, this.#epochs, this)
    this.proposer = new Proposer(host, parts, config, why => { this.#trigger.onFailed(why) })
    this.#handsOver = config.handsOver
    this.#trigger = new ViewChangeTrigger(
      host, parts, this.#membership, this.founders, this.proposer, config, announce
    )
  }

  statusOf (peer: MemberId): StatusMessage | null {
    return this.#peers.status(peer)
  }

  /** Whether a majority has durably installed the newest known view, which then needs no former member. */
  get isInstalled (): boolean {
    const { knownView } = this.#viewState
    return (
      knownView !== null &&
      isQuorum(
        knownView.members.filter(id => this.#trigger.installedBy(id) >= knownView.epoch),
        knownView,
        true
      )
    )
  }

  /** A human-readable reason why a member is not live; empty if it is. */
  whyNotLive (id: MemberId): string {
    const { knownView } = this.#viewState
    if (knownView === null || isLive(knownView, id)) return ''
    if (knownView.witnesses.includes(id)) return 'a witness'
    if (this.#parts.failureDetector.slowness.causeOf(id) === 'silent') return 'silent'
    if (this.#parts.failureDetector.slowness.isLearner(id)) return 'demoted for being slow'
    if (id === this.#host.self) return this.#parts.catchUp.caughtUp ? 'about to be admitted' : 'catching up'
    const status = this.#peers.status(id)
    if (status === null) return 'not connected'
    if (!status.fit) return 'its store is stuck, or it is closing'
    if (!this.#isObserver && !this.#parts.failureDetector.isReachable(id)) return 'silent'
    return status.caughtUp ? 'about to be admitted' : 'catching up'
  }

  /**
   * The `connected` list for STATUS. Within its limit, members take priority over other peers, and peers over marks.
   */
  get #connected (): MemberId[] {
    const { connected } = this.#peers
    const { self } = this.#host
    const allowsTakeover = this.#handsOver && this.#viewState.knownView?.coordinator === self
    const marks = [...this.#marked, ...allowsTakeover ? [self] : []].map(markOf)
    if (connected.length <= 64) return [...new Set([...connected, ...marks])].slice(0, 64).sort()
    const { members = [] } = this.#viewState.knownView ?? {}
    const isMember = (id: MemberId): boolean => members.includes(id)
    return [...connected.filter(isMember), ...connected.filter(id => !isMember(id))].slice(0, 64).sort()
  }

  get status (): StatusMessage {
    const { vow, knownView, promiseFields, joining, removing, recovering } = this.#viewState
    return {
      type: 'status',
      promised: vow.epoch,
      view: knownView,
      installed: promiseFields.installed,
      connected: this.#connected,
      minConsensus: promiseFields.minConsensus,
      caughtUp: this.#parts.catchUp.caughtUp,
      fit: this.#parts.eligibility.fit,
      founding: this.founders.statement,
      joining,
      removing,
      recovering
    }
  }

  onUp (peer: MemberId, start: number, observer = false, level = 1): void {
    this.#peers.onUp(peer, start, observer, level)
    // SCHEMA must precede STATUS, on which the peer acts.
    if (level > 1 && !sameSchema(this.#schema, firstSchema)) {
      this.#host.send(peer, { type: 'schema', ...this.#schema })
    }
    // Do not announce observers to the other nodes.
    if (observer) return this.#host.send(peer, this.status)
    this.#parts.failureDetector.onUp(peer, start, level >= LEARNER_VERSION && !this.#isObserver)
    this.#parts.paceReports.onUp(peer)
    this.#sendWantedLevel(peer)
    this.#membership.onUp(peer)
    this.autopilot?.onUp(peer)
    this.announce()
  }

  /** `byPeer`: the other side has closed the connection. */
  onDown (peer: MemberId, byPeer = false): void {
    if (this.#peers.isObserver(peer)) return this.#peers.forget(peer)
    const { failureDetector } = this.#parts
    const { knownView } = this.#viewState
    this.#peers.onDown(peer)
    failureDetector.onDown(peer, byPeer)
    this.#membership.forget(peer)
    this.autopilot?.onDown(peer)
    if (this.proposer.onDown(peer) && knownView !== null && !isLive(knownView, peer)) failureDetector.onExcluded(peer)
    if (knownView?.members.includes(peer) === false) {
      this.#peers.forget(peer)
      failureDetector.forget(peer)
    }
    this.#parts.paceReports.update()
    this.announce()
  }

  onSchema (from: MemberId, schema: Schema): void { this.#peers.onSchema(from, schema) }

  onAutopilot (from: MemberId, message: AutopilotMessage): void {
    this.#membership.onAutopilot(from)
    this.autopilot?.onAutopilot(from, message)
  }

  /** Requests a protocol level, until this node stops. */
  requestLevel (level: number): void {
    if (level <= this.proposer.wantedLevel) return
    this.proposer.wantedLevel = level
    for (const peer of this.#peers.connected) this.#sendWantedLevel(peer)
    this.evaluate()
  }

  onRise (from: MemberId, level: number): void {
    this.#peers.onRise(from, level)
    this.evaluate()
  }

  /** Sends RISE if the known view is below the wanted level. A node that knows no view waits for `onLearned()`. */
  #sendWantedLevel (peer: MemberId): void {
    const [level, { knownView }] = [this.proposer.wantedLevel, this.#viewState]
    if (this.#isObserver || knownView === null || level <= Math.max(AUTOMATIC_LEVEL, knownView.level)) return
    if (this.#peers.level(peer) >= level) this.#host.send(peer, { type: 'rise', level })
  }

  onStatus (from: MemberId, status: StatusMessage): void {
    if (!this.checkEpoch(from, Math.max(status.promised, status.view?.epoch ?? 0), status.founding !== null)) return
    this.#peers.onStatus(from, status)
    this.#parts.failureDetector.onStatus(from, status.fit)
    this.#parts.failureDetector.slowness.onStatus(from, this.#peers.reportsSilent(from, this.#host.self))
    this.#membership.onStatus(from)
    this.founders.onStatus(from, status)
    if (status.view !== null) this.#parts.role.learn(status.view)
    this.#parts.role.onStatus()
    this.evaluate()
  }

  /** Returns whether a peer's reported epoch is plausible, and disconnects the peer if not. */
  checkEpoch (from: MemberId, epoch: number, isFounder = false): boolean {
    const { self, awake } = this.#host
    const { vow, knownView } = this.#viewState
    const others = this.#peers.statuses.map(([id]) => id)
    if (this.#epochs.allows(epoch, { self, awake, vow, knownView }, others, isFounder)) return true
    // Peers promise our proposed epoch before we do.
    if (epoch <= this.proposer.lastEpoch) return true
    const reason = 'tells of an epoch that nobody can have reached'
    this.#host.emit({ type: 'disconnect', peer: from, reason, isFault: !this.#epochs.isInDoubt })
    return false
  }

  /** Announces a change in this node's removal or recovery requests. */
  onRequestsChanged (): void {
    this.#membership.onStatus(this.#host.self)
    this.announce()
  }

  onLearned (before: View | null, view: View): void {
    const { failureDetector, paceReports } = this.#parts
    failureDetector.onView()
    paceReports.update()
    for (const { id } of before?.live ?? []) if (!isLive(view, id)) failureDetector.onExcluded(id)
    this.autopilot?.onLearned(before, view)
    const isDemoted = (id: MemberId): boolean => !isLive(view, id) && view.members.includes(id) &&
      (id === this.#host.self
        ? paceReports.isLearner
        : failureDetector.isReachable(id) && failureDetector.slowness.isDemotable(id))
    failureDetector.slowness.onView(before?.live.map(({ id }) => id).filter(isDemoted) ?? [])
    if (before?.level !== view.level) for (const peer of this.#peers.connected) this.#sendWantedLevel(peer)
    this.proposer.onLearned(view)
    this.#trigger.onLearned(before, view)
  }

  /** Announces a change in which members are silent. */
  onTick (): void {
    const { slowness } = this.#parts.failureDetector
    const { members = [] } = this.#viewState.knownView ?? {}
    this.#peers.silent = members.filter(id => slowness.isDemotable(id) && slowness.isSilent(id))
    if (sameMembers(this.#peers.silent, this.#marked)) this.evaluate()
    else this.announce()
  }

  /** Broadcasts this node's STATUS. */
  announce (): void {
    this.#marked = this.#peers.silent
    const { status } = this
    for (const peer of [...this.#peers.connected, ...this.#peers.observers]) this.#host.send(peer, status)
    this.evaluate()
  }

  evaluate (): void { this.#trigger.evaluate() }

  /** A human-readable reason why no view is proposed. */
  get waitingFor (): string { return this.#trigger.waitingFor }

  /** The members that block a protocol upgrade, being too old or disconnected. */
  get holdingBack (): MemberId[] { return this.#trigger.holdingBack }

  /** The connected members that block a protocol upgrade. */
  get tooOld (): MemberId[] { return this.holdingBack.filter(id => this.proposer.versionsOf(id).level > 0) }
}

function sameSchema (a: Schema, b: Schema): boolean { return a.newest === b.newest && a.oldest === b.oldest }
