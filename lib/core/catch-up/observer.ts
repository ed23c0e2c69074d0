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

const RETRY_MS = 1000
const REPORT_INTERVAL_MS = 500

/**
 * Runs an observer: a non-member that follows the log, submits writes to the coordinator, and requests a read index for
 * `sync()`. See `spec/protocol.md`, "Observers".
 */
export class Observer {
  readonly #host: Host
  readonly #parts: ObserverParts
  /** The epoch for submitting writes; 0 without a route to the coordinator. */
  #epoch = 0
  /** The recipient of writes: the coordinator, or a relaying member. */
  #to: MemberId | null = null
  /** Whether this observer has caught up since it last had no source. */
  #isFollowing = false
  /**
   * Read index requests are numbered. `#wanted` is the highest number needed, `#asked` the highest sent, and `#reached`
   * the highest whose position is applied. Number 1 is requested at startup, before any write; later ones belong to
   * `sync()` calls.
   */
  #wanted = 1
  #asked = 0
  #reached = 0
  #askedOf: MemberId | null = null
  #askedAt = 0
  /** The received read index, until it is applied. */
  #position: number | null = null
  /** The cluster whose log `#position` refers to. */
  #cluster = ''
  /** The applied position last reported to the members; null after a new connection. */
  #reported: number | null = null
  #reportedAt = -Infinity

  constructor (host: Host, parts: ObserverParts) {
    this.#host = host
    this.#parts = parts
  }

  /** The number of the latest `sync()` call that may resolve. */
  get synced (): number {
    return Math.max(0, this.#reached - 1)
  }

  /** Whether this observer follows the log, and can reach the coordinator. */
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

  refresh (): void {
    const { viewState, eligibility: { hasCopy }, catchUp: { caughtUp } } = this.#parts
    const { knownView, installedView: view } = viewState
    // Persist the view once caught up, so that the observer knows its cluster after an offline restart.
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

  /** Updates the route for writes, which needs the coordinator's view to be open. */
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

  /** The coordinator if connected; otherwise a member that can relay to it, preferably the current one. */
  #routeTo ({ epoch, coordinator, coordinatorStart }: View): MemberId | null {
    const { peers } = this.#parts
    if (peers.isUp(coordinator, coordinatorStart)) {
      return peers.status(coordinator)?.installed === epoch ? coordinator : null
    }
    const relays = this.#sources.filter(id => peers.status(id)?.connected.includes(coordinator) === true)
    return relays.find(id => id === this.#to) ?? relays[0] ?? null
  }

  /**
   * Whether the log already has this incarnation, or a later one, before this process has registered. If so, its disk
   * was restored from an old image.
   */
  #hasStaleDisk (): boolean {
    const { self, start } = this.#host
    return [...this.#parts.applyScheduler.table.entries()].some(([, row]) => row.node === self && row.start >= start)
  }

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
    // A retry reuses the number, because the response may be in flight.
    if (this.#askedOf === null) this.#asked = this.#wanted
    this.#askedOf = sources.find(id => id !== this.#askedOf) ?? sources[0] as MemberId
    this.#askedAt = now
    this.#position = null
    this.#host.send(this.#askedOf, { type: 'readIndex', number: this.#asked })
  }
}
