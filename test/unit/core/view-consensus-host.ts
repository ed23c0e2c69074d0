import { firstSchema } from '../../../lib/core/model/level.ts'
import { ViewConsensus } from '../../../lib/core/views/view-consensus.ts'
import type { Effect } from '../../../lib/core/model/effects.ts'
import type { Founding, Joining, Message, PromiseMessage, Removal, StatusMessage } from '../../../lib/core/model/messages.ts'
import type { AwaitedResponse } from '../../../lib/core/members/failure-detector.ts'
import { FailureDetector } from '../../../lib/core/members/failure-detector.ts'
import { Peers } from '../../../lib/core/members/peers.ts'
import type { View, EpochPromise } from '../../../lib/core/model/view.ts'
import { liveOf, promiseOf, statusOf, viewOf } from '../../support/core-parts.ts'
import { PartHost, playedBy } from './part-host.ts'

export const members = ['a', 'b', 'c']

export function view (epoch: number, coordinator = 'a', live = 'abc'): View {
  return viewOf({ epoch, live: liveOf(live), coordinator })
}

/** No peer here knows learners. */
const paceReports = { isLearner: false, onUp () {}, update () {} }

/** Node a, of which the test is the disk, the others and the clock. The view of epoch 4 is known, and led by b. */
export class FakeHost extends PartHost {
  vow: EpochPromise = { epoch: 4, to: 'b', members, cluster: 'k' }
  knownView: View | null = view(4, 'b')
  accepted: View | null = view(4, 'b')
  founding: Founding | null = null
  joining: Joining | null = null
  removing: Removal[] = []
  recovering: string[] = []
  recoveryCluster = 'recovered'
  minConsensus = 1
  caughtUp = false
  mustCopy = false
  fit = true
  leads = false
  lost: string[] = []
  opening = false
  stable = false
  preferred: string | null = null
  /** Up to where each member has once told that it had applied the log. */
  readonly appliedOf = new Map<string, number>()
  /** Steps that are on their way to the disk. */
  readonly disk: Array<() => void> = []
  readonly opened: View[] = []
  readonly conflicts: string[] = []
  readonly stallMs = 1000
  readonly peers = new Peers()
  readonly running = 0
  readonly lateMs = 0
  readonly failureDetector = new FailureDetector(this, 1000, 'a')
  readonly consensus: ViewConsensus
  #sent: Array<readonly [string, Message]> = []

  constructor (beginsWithout = false) {
    super()
    this.consensus = new ViewConsensus(this, playedBy(this, { peers: this.peers, failureDetector: this.failureDetector, paceReports }), { name: '', freshCluster: 'fresh', failureTimeoutMs: 1000, beginsWithout, handsOver: true, observer: false, level: 1, schema: firstSchema })
  }

  get promiseFields (): Omit<PromiseMessage, 'type' | 'epoch'> {
    const { accepted, knownView, minConsensus } = this
    const installed = knownView === null ? 0 : 4
    const { type, epoch, ...rest } = promiseOf({ accepted, known: knownView?.epoch ?? 0, installed, minConsensus })
    return rest
  }

  /** To oneself, too: it is the test that hands it back. */
  get newestAccepted (): View | null { return this.accepted }
  get statedMinConsensus (): number { return this.minConsensus }
  get member (): string | null { return this.preferred }

  override emit (effect: Effect): void { if (effect.type === 'conflict') this.conflicts.push(effect.why) }

  override send (to: string, message: Message): void { this.#sent.push([to, message]) }

  onStatus (): void {}

  appliedBy ([member = '']: string[]): number { return this.appliedOf.get(member) ?? 0 }

  promise (vow: EpochPromise, then: () => void): void {
    this.vow = vow
    this.disk.push(then)
  }

  accept (accepted: View, then: () => void): void {
    this.accepted = accepted
    this.disk.push(then)
  }

  open (opened: View): void { this.opened.push(opened) }
  learn (learned: View): void { if (learned.epoch > (this.knownView?.epoch ?? 0)) this.knownView = learned }

  hear (ids: string): void { for (const id of ids) this.failureDetector.onHeard(id) }

  /** These are heard, and owe something for so long. */
  owe (ids: string, debt: AwaitedResponse, ms: number): void {
    for (const passed of [0, ms]) {
      this.awake += passed
      this.hear('bc')
      this.failureDetector.onTick({ members: ['b', 'c'], view: 'open', committed: 0, isPending: true, debt, debtors: [...ids] })
    }
  }

  connect (...ids: string[]): this {
    for (const id of ids) this.consensus.onUp(id, 1)
    for (const id of ids) this.consensus.onStatus(id, this.status())
    this.sent()
    return this
  }

  status (more: Partial<StatusMessage> = {}): StatusMessage {
    return statusOf({ promised: 4, view: view(4, 'b'), installed: 4, connected: members, ...more })
  }

  propose (from: string, epoch: number, more: Partial<Message & { type: 'propose' }> = {}): void {
    this.consensus.acceptor.onPropose(from, { type: 'propose', epoch, known: 4, cluster: 'k', members, without: [], recover: false, ...more })
  }

  promiseOf (epoch: number, more: Partial<PromiseMessage> = {}): PromiseMessage {
    return { type: 'promise', epoch, ...this.promiseFields, ...more }
  }

  /** What was sent since, without statuses, in short. */
  sent (): string[] {
    const lines = this.#sent.map(([to, message]) => `${to} ${message.type}${'view' in message && message.view !== null ? ` ${message.view.epoch}` : 'epoch' in message ? ` ${message.epoch}` : ''}`)
    this.#sent = []
    return lines.filter(line => !/ status/.test(line))
  }

  /** What was proposed since. */
  proposals (): Array<Message & { type: 'propose' }> {
    return this.#sent.flatMap(([, message]) => message.type === 'propose' ? [message] : [])
  }

  views (): View[] {
    return this.#sent.flatMap(([, message]) => message.type === 'accept' ? [message.view] : [])
  }
}
