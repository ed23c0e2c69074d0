import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Message, Silence } from '../model/messages.ts'
import { SILENT_VERSION } from '../model/messages.ts'
import type { Peers } from '../members/peers.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/**
 * Tells the live members which owners are silent, so that the next coordinator goes on counting.
 * A report is a promise not to answer these owners. So one that comes back is answered only when every member that may
 * have heard of its silence has noted a report without it. See `spec/protocol.md`, "Silent owners".
 */
export class SilenceReports {
  readonly #host: Host
  readonly #peers: Peers
  readonly #view: View
  readonly #silent: () => readonly Silence[]
  /** Of the newest report; 0: none was needed yet. */
  #number = 0
  #listed: ReadonlySet<number> = new Set()
  /** The members that were sent a report, with the newest that they have noted. */
  readonly #noted = new Map<MemberId, number>()
  /** Owners that are listed no more: the first report without them, and the answer that waits for it to be noted. */
  readonly #returned = new Map<number, { readonly number: number, answer: (() => void) | null }>()

  /** `silent`: who is, at this moment. */
  constructor (host: Host, peers: Peers, view: View, silent: () => readonly Silence[]) {
    this.#host = host
    this.#peers = peers
    this.#view = view
    this.#silent = silent
  }

  /** Sends a report if other owners are silent than in the last one. */
  update (): void {
    const owners = this.#silent()
    if (owners.length === this.#listed.size && owners.every(({ origin }) => this.#listed.has(origin))) return
    this.#report(owners)
  }

  /** A new session: the peer may have missed a report, or restarted. */
  onUp (peer: MemberId): void {
    if (this.#number === 0 || !isLive(this.#view, peer)) return this.update()
    // It runs an older program now, so it has restarted and forgotten all reports.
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

/** The newest report that a live member has got. It is in memory only: without one, a coordinator counts anew. */
export class ReceivedSilenceReport {
  readonly #host: Host
  #last: { readonly report: Message & { type: 'silent' }, readonly at: number } | null = null

  constructor (host: Host) {
    this.#host = host
  }

  /** Only in the epoch that this node has promised last: in a later one, it may have acted on the report before. */
  take (from: MemberId, report: Message & { type: 'silent' }): void {
    this.#last = { report, at: this.#host.awake }
    this.#host.send(from, { type: 'noted', epoch: report.epoch, number: report.number })
  }

  /** Since when, by `awake`, the coordinator of that epoch has not answered these owners. */
  of (epoch: number): Array<[origin: number, since: number]> {
    if (this.#last?.report.epoch !== epoch) return []
    const { report, at } = this.#last
    return report.owners.map(({ origin, ms }) => [origin, at - ms])
  }
}
