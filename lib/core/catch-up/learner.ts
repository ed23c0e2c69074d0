import type { ApplyScheduler } from '../log/apply-scheduler.ts'
import type { CatchUp } from './catch-up.ts'
import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { Message } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { PaceReports } from '../members/pace-reports.ts'
import type { Peers } from '../members/peers.ts'
import type { Eligibility } from './eligibility.ts'
import type { Submissions } from '../origin/submissions.ts'

type LearnerParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  paceReports: PaceReports
  log: Log
  applyScheduler: ApplyScheduler
  eligibility: Eligibility
  catchUp: CatchUp
  submissions: Submissions
}>

/** A READ INDEX that has no answer after this long is also sent to another member. */
const RETRY_MS = 500
/** The most READ INDEX responses that may wait for their position to be applied. */
const ANSWERS_MAX = 2

/**
 * Serves the callers of a demoted member: it submits their writes, and asks a live member how far
 * the log has to be applied before each of their reads. See `spec/protocol.md`, "Learners".
 *
 * Reads are numbered in the order of their calls, and one READ INDEX covers all that were called before it.
 */
export class Learner {
  readonly #host: Host
  readonly #parts: LearnerParts
  #isActive = false
  /** The epoch in which this node submits; 0 if in none. */
  #epoch = 0
  #lastRead = 0
  #confirmed = 0
  #request: { readonly number: number, readonly to: MemberId, readonly at: number } | null = null
  #answers: Array<{ readonly number: number, readonly position: number }> = []

  constructor (host: Host, parts: LearnerParts) {
    this.#host = host
    this.#parts = parts
  }

  /** Whether this node is a learner with complete data. */
  get isActive (): boolean { return this.#isActive && !this.#parts.eligibility.stopped }

  /** The number of the last read that may be answered now. */
  get confirmed (): number { return this.isActive ? this.#confirmed : 0 }

  /** Whether this learner has caught up, and its writes can commit. */
  get ready (): boolean {
    const { viewState: { knownView, minConsensus }, catchUp, peers, eligibility } = this.#parts
    if (this.#epoch === 0 || knownView === null || !catchUp.caughtUp || !eligibility.fit) return false
    const { live } = knownView
    return live.length > minConsensus && live.filter(({ id }) => peers.isUp(id)).length >= minConsensus
  }

  onRead (number: number): void { this.#lastRead = Math.max(this.#lastRead, number) }

  onIndex ({ number, position }: Message & { type: 'index' }): void {
    // A stale response does not cover the reads called since.
    if (number !== this.#request?.number) return
    this.#request = null
    this.#answers.push({ number, position })
  }

  refresh (): void {
    const { paceReports, eligibility } = this.#parts
    if (!paceReports.isLearner && !this.#isActive) return
    this.#isActive = paceReports.isLearner && eligibility.hasCopy
    if (this.#isActive) {
      this.#confirm()
      this.#requestIndex()
    } else {
      this.#request = null
      this.#answers = []
    }
    this.#connect()
  }

  #confirm (): void {
    const { applied } = this.#parts.applyScheduler
    for (let first = this.#answers[0]; first !== undefined && applied >= first.position; first = this.#answers[0]) {
      this.#confirmed = first.number
      this.#answers.shift()
    }
  }

  #requestIndex (): void {
    const { viewState, peers, failureDetector } = this.#parts
    const { now } = this.#host
    const request = this.#request
    if (this.#lastRead === (this.#answers.at(-1)?.number ?? this.#confirmed)) return
    if (this.#answers.length >= ANSWERS_MAX) return
    const sources = peers.sources(viewState.knownView).filter(id => !failureDetector.slowness.isCutOff(id))
    if (request !== null && sources.includes(request.to) && now - request.at < RETRY_MS) return
    const to = sources.find(id => id !== request?.to) ?? sources[0]
    if (to === undefined) return
    // A retry reuses the number, so that a late response still counts.
    this.#request = { number: request?.number ?? this.#lastRead, to, at: now }
    this.#host.send(to, { type: 'readIndex', number: this.#request.number })
  }

  #connect (): void {
    const { viewState: { knownView: view, vow }, peers, log, submissions } = this.#parts
    // Wait until the log reaches this epoch. Earlier entries may still be cut, and must be resubmitted before later
    // writes.
    const submits = this.#isActive && view !== null && vow.epoch === view.epoch && log.tail.end.epoch === view.epoch &&
      peers.isUp(view.coordinator, view.coordinatorStart)
    const epoch = submits ? view.epoch : 0
    if (epoch === this.#epoch) return
    this.#epoch = epoch
    if (submits) submissions.connect(view.coordinator, epoch)
    else submissions.disconnect()
  }
}
