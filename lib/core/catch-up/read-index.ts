import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { LogClock } from '../members/log-clock.ts'
import type { Peers } from '../members/peers.ts'
import type { Eligibility } from './eligibility.ts'

type ReadIndexParts = Readonly<{ log: Log, eligibility: Eligibility, peers: Peers, clock: LogClock }>

interface ReadIndexRequest {
  readonly number: number
  /** The log's end, sampled once this node may serve reads; null until then. */
  position: number | null
  /** `Log.cuts` when `position` was sampled. */
  cuts: number
}

/**
 * Serves Raft's "read index" to observers and learners: a position that covers every write acknowledged before the
 * request. Any live member can answer, under its lease. Each peer has one request in flight.
 */
export class ReadIndexes {
  readonly #host: Host
  readonly #log: Log
  readonly #eligibility: Eligibility
  readonly #peers: Peers
  readonly #clock: LogClock
  readonly #requests = new Map<MemberId, ReadIndexRequest>()

  constructor (host: Host, { log, eligibility, peers, clock }: ReadIndexParts) {
    this.#host = host
    this.#log = log
    this.#eligibility = eligibility
    this.#peers = peers
    this.#clock = clock
  }

  onReadIndex (peer: MemberId, number: number): void {
    // A retry keeps its position, or it might chase the log's end forever.
    if (this.#requests.get(peer)?.number !== number) this.#requests.set(peer, { number, position: null, cuts: 0 })
    this.answer()
  }

  onDown (peer: MemberId): void {
    this.#requests.delete(peer)
  }

  answer (): void {
    if (this.#requests.size === 0) return
    const { committed, end, cuts } = this.#log
    const { isCurrent } = this.#eligibility
    for (const [peer, request] of this.#requests) {
      // After a cut of the log, wait for its new end.
      if (isCurrent && (request.position === null || request.cuts !== cuts)) {
        Object.assign(request, { position: end, cuts })
      }
      const { number, position } = request
      if (position === null || request.cuts !== cuts || position > committed) continue
      this.#requests.delete(peer)
      // Send the clock too: from the log, an observer learns only when the last write was, maybe long ago.
      const clock = this.#peers.isObserver(peer) ? this.#clock.reading : null
      if (clock !== null) this.#host.send(peer, { type: 'heartbeat', epoch: 0, sent: 0, applied: 0, clock })
      this.#host.send(peer, { type: 'index', number, position })
    }
  }
}
