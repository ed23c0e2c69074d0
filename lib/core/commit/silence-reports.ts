import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Message, Silence } from '../model/messages.ts'
import { SILENT_VERSION } from '../model/messages.ts'
import type { Peers } from '../members/peers.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/**
 * Reports silent owners of ephemeral keys to the live members, so that the next coordinator continues their timeouts. A
 * report promises not to renew these owners. A returning owner is therefore renewed only after every recipient has
 * acknowledged a report without it. See `spec/protocol.md`, "Silent owners".
 */
export class SilenceReports {
  readonly #host: Host
  readonly #peers: Peers
  readonly #view: View
  readonly #silent: () => readonly Silence[]
  /** The latest report's number; 0 if none. */
  #number = 0
  #listed: ReadonlySet<number> = new Set()
  /** The latest report that each recipient has acknowledged. */
  readonly #noted = new Map<MemberId, number>()
  /**
   * For each returned owner, the first report without it, and the response that awaits that report's acknowledgement.
   */
  readonly #returned = new Map<number, { readonly number: number, answer: (() => void) | null }>()

  constructor (host: Host, peers: Peers, view: View, silent: () => readonly Silence[]) {
    this.#host = host
    this.#peers = peers
    this.#view = view
    this.#silent = silent
  }

  /** Sends a report if the set of silent owners has changed. */
  update (): void {
    const owners = this.#silent()
    if (owners.length === this.#listed.size && owners.every(({ origin }) => this.#listed.has(origin))) return
    this.#report(owners)
  }

  /** Reports again, because a reconnected peer may have missed a report, or restarted. */
  onUp (peer: MemberId): void {
    if (this.#number === 0 || !isLive(this.#view, peer)) return this.update()
    // A downgraded peer has restarted, and so forgotten all reports.
    if (this.#peers.level(peer) < SILENT_VERSION) this.#noted.delete(peer)
    this.#report(this.#silent())
  }

  onNoted (peer: MemberId, number: number): void {
    const noted = this.#noted.get(peer)
    if (noted === undefined || number > this.#number) return
    this.#noted.set(peer, Math.max(noted, number))
    this.#release()
  }

  /** Calls `answer` when no member counts this owner as silent any more, unless it is listed again before that. */
  whenRetracted (origin: number, answer: () => void): void {
    if (this.#listed.has(origin)) this.update()
    const returned = this.#returned.get(origin)
    if (returned === undefined) answer()
    else returned.answer = answer
  }

  #report (owners: readonly Silence[]): void {
    const number = ++this.#number
    const listed = new Set(owners.map(({ origin }) => origin))
    for (const origin of this.#listed) this.#returned.set(origin, { number, answer: null })
    for (const origin of listed) this.#returned.delete(origin)
    this.#listed = listed
    for (const { id } of this.#view.live) {
      if (id === this.#host.self || this.#peers.level(id) < SILENT_VERSION) continue
      this.#noted.set(id, this.#noted.get(id) ?? 0)
      this.#host.send(id, { type: 'silent', epoch: this.#view.epoch, number, owners })
    }
    this.#release()
  }

  #release (): void {
    const noted = Math.min(...this.#noted.values())
    for (const [origin, { number, answer }] of this.#returned) {
      if (number > noted) continue
      this.#returned.delete(origin)
      answer?.()
    }
  }
}

/**
 * The coordinator's latest report of silent owners. Not persisted: without it, a new coordinator restarts their
 * timeouts.
 */
export class ReceivedSilenceReport {
  readonly #host: Host
  #last: { readonly report: Message & { type: 'silent' }, readonly at: number } | null = null

  constructor (host: Host) {
    this.#host = host
  }

  /**
   * Stores and acknowledges a report. Call only for reports of the promised epoch: after a later promise, this node may
   * already have acted on the previous report.
   */
  take (from: MemberId, report: Message & { type: 'silent' }): void {
    this.#last = { report, at: this.#host.awake }
    this.#host.send(from, { type: 'noted', epoch: report.epoch, number: report.number })
  }

  /** The owners reported in `epoch`, and when each fell silent, by `Host.awake`. */
  of (epoch: number): Array<[origin: number, since: number]> {
    if (this.#last?.report.epoch !== epoch) return []
    const { report, at } = this.#last
    return report.owners.map(({ origin, ms }) => [origin, at - ms])
  }
}
