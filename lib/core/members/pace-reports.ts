import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from './failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { PaceReport } from '../model/messages.ts'
import { LEARNER_VERSION, defaultPace } from '../model/messages.ts'
import type { ViewState } from './view-state.ts'
import type { StallDetector } from './stall-detector.ts'
import type { Peers } from './peers.ts'

type PaceReportParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  stallDetector: StallDetector
}>

/** Reports this member's pauses, disk speed and learner status to peers and the local failure detector. */
export class PaceReports {
  readonly #host: Host
  readonly #parts: PaceReportParts
  readonly #isDemotable: boolean
  #report: PaceReport
  /** When this process last took part in a view as a live member, by `Host.awake`. */
  #liveAt = -Infinity

  constructor (host: Host, parts: PaceReportParts, isDemotable: boolean) {
    this.#host = host
    this.#parts = parts
    this.#isDemotable = isDemotable
    this.#report = { ...defaultPace, isDemotable }
    parts.failureDetector.slowness.onReport(host.self, this.#report)
  }

  /**
   * Whether this member was excluded while connected to the coordinator. After a restart or reconnect, it is merely
   * catching up.
   */
  get isLearner (): boolean { return this.#report.isLearner }

  /** `isTakingPart`: this node coordinates, or follows the coordinator. */
  onTick (isTakingPart: boolean): void {
    if (isTakingPart) this.#liveAt = this.#host.awake
    this.update()
  }

  onUp (peer: MemberId): void {
    if (!isSame(this.#report, defaultPace)) this.#sendReport(peer)
  }

  /** Sends the report if it has changed. */
  update (): void {
    const { stallDetector: { pauseMs, hasSlowDisk }, failureDetector, peers } = this.#parts
    const isDemotable = this.#isDemotable
    const report = { isDemotable, isLearner: isDemotable && this.#isDemoted(), pauseMs, hasSlowDisk }
    if (isSame(report, this.#report)) return
    this.#report = report
    failureDetector.slowness.onReport(this.#host.self, report)
    for (const peer of peers.connected) this.#sendReport(peer)
  }

  #isDemoted (): boolean {
    const { viewState: { isBehind, knownView: view }, peers, failureDetector } = this.#parts
    return isBehind && view !== null && view.level > 1 && peers.level(view.coordinator) >= LEARNER_VERSION &&
      failureDetector.upFor(view.coordinator) > this.#host.awake - this.#liveAt
  }

  #sendReport (peer: MemberId): void {
    if (this.#parts.peers.level(peer) >= LEARNER_VERSION) this.#host.send(peer, { type: 'pace', ...this.#report })
  }
}

function isSame (a: PaceReport, b: PaceReport): boolean {
  return a.isDemotable === b.isDemotable && a.isLearner === b.isLearner && a.pauseMs === b.pauseMs &&
    a.hasSlowDisk === b.hasSlowDisk
}
