import type { ApplyScheduler } from '../log/apply-scheduler.ts'
import type { CatchUp } from './catch-up.ts'
import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Message } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { Eligibility } from './eligibility.ts'
import type { Submissions } from '../origin/submissions.ts'
import type { View } from '../model/view.ts'

type ObserverParts = Readonly<{
  viewState: ViewState
  peers: Peers
  applyScheduler: ApplyScheduler
  eligibility: Eligibility
  catchUp: CatchUp
  submissions: Submissions
}>

/** A question to a member that is not answered by then is asked again. */
const RETRY_MS = 1000
/** The members are told of a new position at most this often. */
const REPORT_INTERVAL_MS = 500

/**
 * An observer's part: it is no member, catches up all the time, submits its writes to the coordinator, and asks members
 * how far it has to follow the log for `sync()`. See `spec/protocol.md`, "Observers".
 */
export class Observer {
  readonly #host: Host
  readonly #parts: ObserverParts
  /** The epoch in which it submits; 0 while there is no way to the coordinator. */
  #epoch = 0
  /** Where it submits: the coordinator, or a member that passes on; null: nowhere. */
  #to: MemberId | null = null
  /** It had once caught up since it last was without a source. */
  #isFollowing = false
  /**
   * Each `sync()` waits for a number: the highest that is waited for, the one asked for (0: none), and the highest
   * reached. No caller waits for the first: it is asked for at the start, before anything is submitted.
   */
  #wanted = 1
  #asked = 0
  #reached = 0
  #askedOf: MemberId | null = null
  #askedAt = 0
  /** The answer: this is to be applied. */
  #position: number | null = null
  /** The cluster to whose log that belongs. */
  #cluster = ''
  /** The position that all connected members were told; null if one was not. */
  #reported: number | null = null
  #reportedAt = -Infinity

  constructor (host: Host, parts: ObserverParts) {
    this.#host = host
    this.#parts = parts
  }

  /** Everything that was acknowledged before this number was asked for is applied here. */
  get synced (): number {
    return Math.max(0, this.#reached - 1)
  }

  /** It follows the log, and there is a way to the coordinator. */
  get ready (): boolean {
    return this.#isFollowing && this.#epoch > 0 && this.#parts.eligibility.hasCopy
  }

  onUp (): void { this.#reported = null }

  /** Tells the members how far the log is applied here, so that they can show the lag. Epoch 0 asks for no lease. */
  onTick (): void {
    const { now } = this.#host
    const { applyScheduler, eligibility, peers } = this.#parts
    const applied = eligibility.hasCopy ? applyScheduler.applied : 0
    if (applied === this.#reported || now - this.#reportedAt < REPORT_INTERVAL_MS) return
    this.#reported = applied
    this.#reportedAt = now
    for (const peer of peers.connected) this.#host.send(peer, { type: 'heartbeat', epoch: 0, sent: 0, applied })
  }

  onSync (number: number): void {
    this.#wanted = Math.max(this.#wanted, number + 1)
  }

  onIndex ({ number, position }: Message & { type: 'index' }): void {
    // The member that was asked first may answer late.
    if (this.#askedOf !== null && number === this.#asked) this.#position ??= position
  }

  /** After each input. */
  refresh (): void {
    const { viewState, eligibility: { hasCopy }, catchUp: { caughtUp } } = this.#parts
    const { knownView, installedView: view } = viewState
    // It has all that the log of this view began with. A restart without a connection is to know where it belongs.
    if (knownView !== null && hasCopy && caughtUp && view?.epoch !== knownView.epoch) {
      viewState.installedView = knownView
      this.#host.persist({ view: knownView })
    }
    if (knownView !== null && knownView.cluster !== this.#cluster) {
      this.#cluster = knownView.cluster
      this.#position = this.#askedOf = null
    }
    this.#isFollowing = this.#sources.length > 0 && (this.#isFollowing || caughtUp)
    this.#askIndex()
    this.#submitTo(knownView)
  }

  /** The coordinator takes writes once it has opened its view. */
  #submitTo (knownView: View | null): void {
    const { submissions } = this.#parts
    const to = knownView === null || this.#reached === 0 ? null : this.#routeTo(knownView)
    const epoch = knownView === null || to === null ? 0 : knownView.epoch
    if (to === this.#to && epoch === this.#epoch) return
    this.#epoch = epoch
    this.#to = to
    submissions.disconnect()
    if (to !== null) submissions.connect(to, epoch)
  }

  /** The coordinator, if it is connected, or a member that is connected with it: the same one as long as it is. */
  #routeTo ({ epoch, coordinator, coordinatorStart }: View): MemberId | null {
    const { peers } = this.#parts
    if (peers.isUp(coordinator, coordinatorStart)) {
      return peers.status(coordinator)?.installed === epoch ? coordinator : null
    }
    const relays = this.#sources.filter(id => peers.status(id)?.connected.includes(coordinator) === true)
    return relays.find(id => id === this.#to) ?? relays[0] ?? null
  }

  /**
   * This process has not registered yet, and the log knows its start, or a later one: so its disk was put back to an
   * old image. What was written under that start, another process wrote.
   */
  #hasStaleDisk (): boolean {
    const { self, start } = this.#host
    return [...this.#parts.applyScheduler.table.entries()].some(([, row]) => row.node === self && row.start >= start)
  }

  /** The members that it can ask. */
  get #sources (): MemberId[] { return this.#parts.peers.sources(this.#parts.viewState.knownView) }

  #askIndex (): void {
    const { now } = this.#host
    const { applied } = this.#parts.applyScheduler
    const sources = this.#sources
    if (this.#position !== null && applied >= this.#position) {
      this.#position = this.#askedOf = null
      if (this.#reached === 0 && this.#hasStaleDisk()) {
        this.#wanted = 0
        return this.#host.emit({ type: 'denied', id: this.#host.self, why: 'stale' })
      }
      this.#reached = this.#asked
    }
    const isUnderWay =
      this.#askedOf !== null &&
      sources.includes(this.#askedOf) &&
      (this.#position !== null || now - this.#askedAt < RETRY_MS)
    if (this.#wanted === this.#reached || isUnderWay || sources.length === 0) return
    // The same question, if it has no answer yet: one may be on its way.
    if (this.#askedOf === null) this.#asked = this.#wanted
    this.#askedOf = sources.find(id => id !== this.#askedOf) ?? sources[0] as MemberId
    this.#askedAt = now
    this.#position = null
    this.#host.send(this.#askedOf, { type: 'readIndex', number: this.#asked })
  }
}
