import { assert } from '../../base/errors.ts'
import type { CoreConfig } from '../model/config.ts'
import { Coordinator } from '../commit/coordinator.ts'
import type { SnapshotInstaller } from '../catch-up/snapshot-installer.ts'
import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Heartbeats } from '../members/heartbeats.ts'
import type { Host } from '../model/host.ts'
import type { SequencerParts } from '../commit/sequencer.ts'
import { withDrift } from '../members/leases.ts'
import { lineName } from '../model/lineage.ts'
import type { ViewState } from '../members/view-state.ts'
import { Owners } from '../commit/owners.ts'
import { Participant } from '../commit/participant.ts'
import type { WriteLocality } from '../members/write-locality.ts'
import { ReceivedSilenceReport } from '../commit/silence-reports.ts'
import type { Submissions } from '../origin/submissions.ts'
import type { View, EpochPromise } from '../model/view.ts'
import { isLive } from '../model/view.ts'

type RoleParts = SequencerParts & Readonly<{
  viewState: ViewState
  installer: SnapshotInstaller
  submissions: Submissions
  heartbeats: Heartbeats
  locality: WriteLocality
  failureDetector: FailureDetector
}>

interface StatusAnnouncer {
  announce (): void
  onLearned (before: View | null, view: View): void
}

/**
 * This node's role: none, coordinator (after `open()` is durable), or participant (after `follow()`). Promising a later
 * epoch returns it to none. A view is opened only once. See `spec/protocol.md`, "Views".
 */
export class Role {
  readonly silences: ReceivedSilenceReport
  readonly #host: Host
  readonly #parts: RoleParts
  readonly #config: CoreConfig
  readonly #announcer: StatusAnnouncer
  #coordinator: Coordinator | null = null
  /** The ephemeral-key session timers of the last view that this process coordinated. */
  #lastOwners: { readonly epoch: number, readonly owners: Owners } | null = null
  #participant: Participant | null = null
  /** The last view that this node was told to open. */
  #opening = 0
  /** Whether the opened view continues the known cluster, and so lists every possible lease holder. */
  #knowsLeaseHolders = false
  /** Backs `memberAhead`. Kept after that member disconnects. */
  #ahead: { readonly member: MemberId, readonly epoch: number } | null = null

  constructor (host: Host, parts: RoleParts, config: CoreConfig, announcer: StatusAnnouncer) {
    this.#host = host
    this.#parts = parts
    this.#config = config
    this.#announcer = announcer
    this.silences = new ReceivedSilenceReport(host)
  }

  get coordinator (): Coordinator | null { return this.#coordinator }

  get participant (): Participant | null { return this.#participant }

  get none (): boolean { return this.#coordinator === null && this.#participant === null }

  get leads (): boolean { return this.#coordinator !== null }

  /** On the coordinator, the live members that cannot follow in this epoch. */
  get lost (): readonly MemberId[] { return this.#coordinator?.lost ?? [] }

  /**
   * For diagnostics: a member that has committed beyond the coordinator's log, and so refuses to follow. That implies a
   * disk that lost writes, such as a restored volume.
   */
  get memberAhead (): MemberId | null {
    return this.#ahead?.epoch === this.#parts.viewState.vow.epoch ? this.#ahead.member : null
  }

  /** Notes what FOLLOW or ALIGN tells of a member's commit point, and of the end of the coordinator's log. */
  compareLogs (member: MemberId, committed: number, end: number): void {
    if (committed > end) this.#ahead = { member, epoch: this.#parts.viewState.vow.epoch }
    else if (this.#ahead?.member === member) this.#ahead = null
  }

  /** Whether this node coordinates or follows, with enough live members connected. */
  get isInView (): boolean {
    const { viewState, peers } = this.#parts
    const view = this.#coordinator?.view ?? (this.#participant?.installed === true ? viewState.installedView : null)
    if (view === null) return false
    let live = 0
    for (const { id } of view.live) if (peers.isUp(id)) live++
    return Math.min(live, this.#coordinator?.following ?? live) >= viewState.minConsensus
  }

  get opening (): boolean {
    const { knownView, vow } = this.#parts.viewState
    return this.#opening > (knownView?.epoch ?? 0) && this.#opening === vow.epoch
  }

  /**
   * Whether this node coordinates, all live members follow (unless lease-free), earlier leases have expired, and
   * seeding is done.
   */
  get stable (): boolean {
    const coordinator = this.#coordinator
    return (
      coordinator !== null &&
      (coordinator.allFollow || coordinator.view.leaseFree) &&
      coordinator.waited &&
      (coordinator.view.seeder === null || this.#parts.applyScheduler.seeded)
    )
  }

  /** Promises an epoch, and leaves the current role. Calls `then` once durable. */
  promise (vow: EpochPromise, then: () => void): void {
    const { viewState, eligibility } = this.#parts
    assert(vow.epoch > viewState.vow.epoch, 'promises rise')
    viewState.promisedComplete = true
    viewState.vow = vow
    this.leave()
    this.#host.persist({ vow }, () => {
      viewState.promisedComplete = eligibility.promiseFields.complete
      then()
    })
  }

  accept (view: View, then: () => void): void {
    this.#parts.viewState.acceptedView = view
    this.#host.persist({ accepted: view }, then)
  }

  /** Adopts a chosen view. */
  learn (view: View): void {
    const { viewState, locality } = this.#parts
    const before = viewState.knownView
    if (!viewState.learn(view)) return
    this.#announcer.onLearned(before, view)
    locality.onView(before, view, this.#host.now)
    const { vow } = viewState
    if (view.epoch > vow.epoch) {
      this.promise({ epoch: view.epoch, to: '', members: view.members, cluster: view.cluster }, () => {})
    } else if (vow.cluster !== view.cluster) {
      // After a restart, a promise to other founders must not pass for a promise to join.
      const to = view.members.includes(this.#host.self) ? vow.to : ''
      this.#host.persist({ vow: (viewState.vow = { ...vow, to, cluster: view.cluster }) })
    }
    if (viewState.removed) this.leave()
    // A witness has no log to align, but must remember its membership after a restart.
    else if (this.#config.witness && view.members.includes(this.#host.self)) {
      this.#host.persist({ view }, () => {
        viewState.installedView = view
        this.#announcer.announce()
      })
    }
    this.#announcer.announce()
  }

  /** Opens a view as coordinator. Nothing commits for `waitMs`. Nobody has coordinated since epoch `predecessor`. */
  open (view: View, waitMs: number, predecessor: number): void {
    // A node with a partial snapshot cannot lead. The others will propose again.
    if (!this.#parts.installer.complete || this.#opening >= view.epoch) return
    const waitUntil = this.#host.now + withDrift(waitMs)
    this.#opening = view.epoch
    // After `recover()`, the lost members may have led in between.
    const ledLast = view.cluster === this.#parts.viewState.knownView?.cluster ? predecessor : 0
    this.#knowsLeaseHolders = ledLast > 0
    // Persist before announcing: if every node that knew the first view forgot it, the cluster would be stuck.
    this.#host.persist({ view }, () => {
      this.learn(view)
      this.#enter(view)
      const { viewState, log, applyScheduler, peers, submissions } = this.#parts
      if (viewState.vow.epoch !== view.epoch) return
      const atEnd = applyScheduler.atEnd(log.tail)
      const line = lineName(this.#config.freshCluster, view.epoch)
      const coordinator = new Coordinator(
        this.#host,
        this.#parts,
        view,
        { ...atEnd, seeded: atEnd.seeded || view.seeder === null },
        waitUntil,
        this.#config,
        line,
        this.#ownersAfter(ledLast, waitUntil)
      )
      this.#coordinator = coordinator
      // A faulty member may have claimed this epoch first.
      this.#participant = null
      this.#lastOwners = { epoch: view.epoch, owners: coordinator.sequencer.owners }
      this.#announcer.announce()
      for (const peer of peers.connected) coordinator.onUp(peer)
      submissions.connect(this.#host.self, view.epoch)
      this.onStatus()
    })
  }

  /**
   * Ends the wait for leases once all members know this view. They read in no earlier one, and after a crash no
   * majority would grant them a lease there. A promise in STATUS is not enough, because it may not be durable yet.
   */
  onStatus (): void {
    const coordinator = this.#coordinator
    if (coordinator === null || coordinator.waited || !this.#knowsLeaseHolders) return
    const { epoch, members, before } = coordinator.view
    const knowsView = (id: MemberId): boolean =>
      id === this.#host.self || (this.#parts.peers.status(id)?.view?.epoch ?? 0) >= epoch
    if (members.every(knowsView) && before.every(knowsView)) coordinator.endWait()
  }

  /** Becomes a participant, once the coordinator announces its view. */
  follow (view: View): void {
    const { self } = this.#host
    const { viewState, installer, failureDetector } = this.#parts
    const { knownView, vow } = viewState
    // Without a promise of this very epoch, this node is not live in it.
    if (knownView?.epoch !== view.epoch || vow.epoch !== view.epoch || !isLive(view, self) || !installer.complete) {
      return
    }
    // An epoch has one coordinator, so only a faulty member claims this node's.
    if (this.leads) return
    const onInstalled = (participant: Participant): void => { this.#onInstalled(participant) }
    const isInstalled = viewState.installedView?.epoch === view.epoch
    const { tailBytesMax } = this.#config
    this.#participant = new Participant(this.#host, this.#parts, view, isInstalled, tailBytesMax, onInstalled)
    // Restart the coordinator's response timer.
    failureDetector.onProgress(view.coordinator)
  }

  /** Gives up the current role. */
  leave (): void {
    this.#coordinator?.depose()
    this.#coordinator = null
    this.#participant = null
    this.#parts.submissions.disconnect()
  }

  onDown (peer: MemberId): void {
    this.#coordinator?.onDown(peer)
    if (this.#participant?.view.coordinator !== peer) return
    this.#participant = null
    this.#parts.submissions.disconnect()
  }

  /**
   * Carries over the session timers of ephemeral keys, or frequent view changes would keep dead owners alive. Timers
   * that are not known here start at `waitUntil`, because an earlier coordinator may renew sessions until then.
   */
  #ownersAfter (predecessor: number, waitUntil: number): Owners {
    const { now, awake } = this.#host
    if (this.#lastOwners?.epoch === predecessor) return this.#lastOwners.owners.resume(awake)
    return new Owners(awake + Math.max(0, waitUntil - now), this.silences.of(predecessor))
  }

  #onInstalled (participant: Participant): void {
    const { view } = participant
    const { viewState, submissions } = this.#parts
    if ((viewState.installedView?.epoch ?? 0) < view.epoch) {
      this.#enter(view)
      this.#announcer.announce()
    }
    // The step may have become durable after the session was lost, or after a later promise.
    if (this.#participant === participant) submissions.connect(view.coordinator, view.epoch)
  }

  #enter (view: View): void {
    const { viewState, failureDetector, heartbeats } = this.#parts
    viewState.installedView = view
    if (view.coordinator !== this.#host.self) failureDetector.onProgress(view.coordinator)
    heartbeats.onEntered()
  }
}
