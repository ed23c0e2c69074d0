import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { LogClock } from '../members/log-clock.ts'
import type { Peers } from '../members/peers.ts'
import type { Eligibility } from './eligibility.ts'

type ReadIndexParts = Readonly<{ log: Log, eligibility: Eligibility, peers: Peers, clock: LogClock }>

interface ReadIndexRequest {
  readonly number: number
  /** The end of the log at a moment when this node was current, after the question came; null until then. */
  position: number | null
  /** The log that this position belongs to. */
  cuts: number
}

/**
 * Tells observers how far they have to follow the log to have everything that was acknowledged anywhere before they
 * asked: the "read index" of Raft's literature, here by the leases of any live member. One question for each peer is
 * under way.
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
    // A question that comes again goes on waiting for the same position: the end of the log may move on faster.
    if (this.#requests.get(peer)?.number !== number) this.#requests.set(peer, { number, position: null, cuts: 0 })
    this.answer()
  }

  onDown (peer: MemberId): void {
    this.#requests.delete(peer)
  }

  /** Answers what can be answered by now. */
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
      // The log shows an observer only the age of the last write, which may be long ago.
      const clock = this.#peers.isObserver(peer) ? this.#clock.reading : null
      if (clock !== null) this.#host.send(peer, { type: 'heartbeat', epoch: 0, sent: 0, applied: 0, clock })
      this.#host.send(peer, { type: 'index', number, position })
    }
  }
}
