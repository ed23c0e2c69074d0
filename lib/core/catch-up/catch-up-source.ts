import type { ApplyScheduler } from '../log/apply-scheduler.ts'
import type { SnapshotInstaller } from './snapshot-installer.ts'
import type { Input } from '../model/effects.ts'
import type { Group, MemberId } from '../model/entry.ts'
import { groupBytes, lastPosition } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { Message } from '../model/messages.ts'
import { Operations } from '../model/operations.ts'
import type { ViewState } from '../members/view-state.ts'
import { unconfirmedNotice } from '../model/unconfirmed.ts'
import type { Peers } from '../members/peers.ts'
import { WINDOW_BYTES, CatchUpWindow } from './catch-up-window.ts'
import type { Eligibility } from './eligibility.ts'

export const FETCH_GROUPS = 10_000
/** The most entries and operations in a response larger than `WINDOW_BYTES`: half of a frame's limit. */
const FETCH_ITEMS = 1_000_000
/** How long a caught-up peer's FETCH is held open. The empty response then serves as a heartbeat. */
const PARK_MS = 1000

type SourceParts = Readonly<{
  viewState: ViewState
  peers: Peers
  failureDetector: FailureDetector
  log: Log
  applyScheduler: ApplyScheduler
  installer: SnapshotInstaller
  eligibility: Eligibility
}>

/** A request that may wait for an apply, or for `#mayServe()`. At most one per peer. */
type Request = Message & { type: 'fetch' | 'copy' | 'verify' }

/**
 * Serves log entries and snapshot chunks to lagging peers, on request. Sends only committed data. See
 * `spec/protocol.md`, "Catching up".
 */
export class CatchUpSource {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #failureDetector: FailureDetector
  readonly #log: Log
  readonly #applyScheduler: ApplyScheduler
  readonly #installer: SnapshotInstaller
  readonly #eligibility: Eligibility
  /** An upper bound on the epoch that committed the data found on disk at startup. */
  readonly #promisedAtStart: number
  readonly #fetching = new Map<MemberId, { readonly from: number, readonly common: number, readonly bytes: number }>()
  readonly #logWindow = new CatchUpWindow()
  readonly #chunkWindow = new CatchUpWindow()
  readonly #waiting = new Map<MemberId, Request>()
  /** The FETCH requests held open until more commits, oldest first. */
  readonly #parked = new Map<
    MemberId,
    { readonly request: Message & { type: 'fetch' }, readonly committed: number, readonly since: number }
  >()

  /** The commit point at the last `#unpark()`. */
  #unparked = 0

  /** The caught-up observers. Other observers' requests are not held open: they need the empty response. */
  readonly #following = new Set<MemberId>()
  /** The chunk read in progress for each peer. A disconnect clears `isWanted`. */
  readonly #reading = new Map<MemberId, { readonly applied: number, isWanted: boolean }>()
  #digesting: { readonly peers: Set<MemberId>, readonly position: number } | null = null

  constructor (
    host: Host, { viewState, peers, failureDetector, log, applyScheduler, installer, eligibility }: SourceParts
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#failureDetector = failureDetector
    this.#log = log
    this.#applyScheduler = applyScheduler
    this.#installer = installer
    this.#eligibility = eligibility
    this.#promisedAtStart = viewState.vow.epoch
  }

  onDown (peer: MemberId): void {
    this.#fetching.delete(peer)
    this.#logWindow.end(peer)
    this.#chunkWindow.end(peer)
    this.#waiting.delete(peer)
    this.#parked.delete(peer)
    this.#following.delete(peer)
    this.#digesting?.peers.delete(peer)
    const reading = this.#reading.get(peer)
    if (reading !== undefined) reading.isWanted = false
  }

  onStatus (observer: MemberId, caughtUp: boolean): void {
    if (caughtUp) this.#following.add(observer)
    else this.#following.delete(observer)
  }

  onFetch (peer: MemberId, request: Message & { type: 'fetch' }, mayPark = true): void {
    const { tail, base, committed } = this.#log
    if (!this.#installer.complete || this.#fetching.has(peer)) return
    if (!this.#mayServe(peer)) {
      this.#waiting.set(peer, request)
      return
    }
    const common = tail.common(request.outline)
    if (mayPark && common >= committed && (this.#following.has(peer) || this.#isFollowingLearner(peer))) {
      this.#parked.delete(peer)
      this.#parked.set(peer, { request, committed, since: this.#host.now })
      return
    }
    const bytes = this.#logWindow.next(peer, this.#host.now)
    if (common < base.position || common >= tail.base || common >= committed) {
      this.#sendFetched(peer, common, tail.after(common), bytes)
    } else {
      this.#fetching.set(peer, { from: common + 1, common, bytes })
      this.#host.emit({ type: 'load', to: peer, from: common + 1, bytes })
    }
  }

  onLoaded (peer: MemberId, from: number, groups: readonly Group[]): void {
    const fetching = this.#fetching.get(peer)
    if (fetching?.from !== from) return
    this.#fetching.delete(peer)
    // This node has stopped being a source meanwhile, so the peer will ask another.
    if (!this.#mayServe(peer)) return
    // The requested groups may have left the log meanwhile.
    this.#sendFetched(peer, fetching.common, groups[0]?.first === from ? groups : [], fetching.bytes)
  }

  onRequest (peer: MemberId, request: Request): void {
    // Until seeding ends, a founder's store has data that the log lacks.
    if (!this.#installer.complete || !this.#eligibility.settledData) return
    this.#waiting.set(peer, request)
    this.serve()
  }

  get hasWaitingRequests (): boolean { return this.#waiting.size > 0 }

  /** Serves waiting peers, if it is possible now. Called before each apply. */
  serve (): void {
    this.#unpark()
    for (const [peer, request] of this.#waiting) {
      if (!this.#mayServe(peer)) continue
      if (request.type === 'fetch') {
        this.#waiting.delete(peer)
        this.onFetch(peer, request)
        continue
      }
      if (!this.#installer.atRest || this.#applyScheduler.applied < request.applied || this.#reading.has(peer)) continue
      // A damaged node serves no snapshot, but still serves digests: its repair may need the requester's vote.
      if (request.type === 'copy' && this.#host.isDamaged === true) continue
      this.#waiting.delete(peer)
      if (request.type === 'verify') {
        this.#verify(peer)
      } else if (request.after === null) {
        this.#host.send(peer, {
          type: 'snapshot',
          ...this.#applyScheduler.snapshot(this.#log.tail)
        })
      } else {
        this.#reading.set(peer, { applied: request.applied, isWanted: true })
        const bytes = this.#chunkWindow.next(peer, this.#host.now)
        this.#host.emit({ type: 'chunk', to: peer, after: request.after, bytes })
      }
    }
  }

  onChunk ({ to: peer, ...chunk }: Input & { type: 'chunk' }): void {
    const reading = this.#reading.get(peer)
    this.#reading.delete(peer)
    if (chunk.through === null) this.#chunkWindow.end(peer)
    if (reading?.isWanted === true) {
      this.#notifyIfUnconfirmed(peer)
      this.#host.send(peer, { ...chunk, applied: reading.applied, high: this.#applyScheduler.at })
    }
  }

  onDigested (position: number, digest: string): void {
    if (this.#digesting?.position !== position) return
    for (const peer of this.#digesting.peers) this.#host.send(peer, { type: 'digest', position, digest })
    this.#digesting = null
  }

  /**
   * Whether the peer has promised an epoch high enough for our data. Data that we got by catching up may come from any
   * view up to our own promise, even one that we never knew or forgot in a restart. A peer with a lower promise could
   * still follow a deposed coordinator, and would stop on finding that their logs differ. Observers follow no
   * coordinator.
   */
  #mayServe (peer: MemberId): boolean {
    const { knownView, installedView, vow, isPromised } = this.#viewState
    if (!isPromised || this.#peers.isObserver(peer)) return true
    const dataEpochMax = installedView?.epoch === knownView?.epoch ? this.#promisedAtStart : vow.epoch
    return Math.max(knownView?.epoch ?? 0, this.#peers.status(peer)?.promised ?? 0) >= dataEpochMax
  }

  #isFollowingLearner (peer: MemberId): boolean {
    return this.#peers.status(peer)?.caughtUp === true && this.#failureDetector.slowness.isLearner(peer)
  }

  #unpark (): void {
    if (this.#parked.size === 0) return
    const { now } = this.#host
    const { committed } = this.#log
    const hasAdvanced = committed !== this.#unparked
    this.#unparked = committed
    for (const [peer, parked] of this.#parked) {
      if (committed === parked.committed && now - parked.since < PARK_MS) {
        if (hasAdvanced) continue
        // The remaining requests are newer, so not due either.
        return
      }
      this.#parked.delete(peer)
      this.onFetch(peer, parked.request, false)
    }
  }

  #verify (peer: MemberId): void {
    const position = this.#applyScheduler.applied
    // Compute one digest at a time: each reads all data.
    if (this.#digesting !== null && this.#digesting.position !== position) {
      this.#host.send(peer, { type: 'digest', position: 0, digest: '' })
      return
    }
    if (this.#digesting === null) {
      this.#digesting = { peers: new Set(), position }
      this.#host.emit({ type: 'digest', position })
    }
    this.#digesting.peers.add(peer)
    this.#host.send(peer, { type: 'verifying', position })
    // Must follow VERIFYING, or older releases would take the notice for a refusal.
    this.#notifyIfUnconfirmed(peer)
  }

  #notifyIfUnconfirmed (peer: MemberId): void {
    if (this.#installer.unconfirmed !== null) this.#host.send(peer, unconfirmedNotice)
  }

  #sendFetched (peer: MemberId, common: number, log: readonly Group[], bytesMax: number): void {
    const { base, committed, tail } = this.#log
    // The log may also have been truncated during the read.
    if (common < base.position) {
      this.#logWindow.end(peer)
      this.#notifyIfUnconfirmed(peer)
      this.#host.send(peer, { type: 'fetched', common, commonEpoch: 0, committed, truncated: true, groups: [] })
      return
    }
    const groups: Group[] = []
    let bytes = 0
    let items = 0
    for (const group of log) {
      // The groups that were read may have been cut since.
      if (!tail.holds(group)) break
      if (lastPosition(group) > committed || groups.length === FETCH_GROUPS) break
      const size = groupBytes(group)
      if (bytesMax > WINDOW_BYTES) items += itemsOf(group)
      if (bytes >= WINDOW_BYTES && (bytes + size > bytesMax || items > FETCH_ITEMS)) break
      groups.push(group)
      bytes += size
    }
    const last = groups[groups.length - 1]
    if (last === undefined || lastPosition(last) === committed) this.#logWindow.end(peer)
    this.#host.send(peer, {
      type: 'fetched',
      common,
      commonEpoch: tail.nameAt(common).epoch,
      committed,
      truncated: false,
      groups
    })
  }
}

function itemsOf ({ entries }: Group): number {
  let items = entries.length
  for (const entry of entries) if (entry.kind === 'write') items += new Operations(entry.body).count
  return items
}
