import type { MemberId } from '../model/entry.ts'
import type { Schema } from '../model/level.ts'
import { firstSchema } from '../model/level.ts'
import type { Joining, StatusMessage } from '../model/messages.ts'
import type { View } from '../model/view.ts'

interface Peer {
  start: number
  up: boolean
  readonly observer: boolean
  /** The highest protocol level that both sides support. */
  readonly level: number
  /** The protocol level that the peer requests; 0 if none. */
  wanted: number
  schema: Schema
  status: StatusMessage | null
  /** The members that the peer reports as silent. */
  silent: readonly MemberId[]
  /** An observer's reported applied position; 0 if unknown. */
  applied: number
}

/**
 * An id's *mark*: the id with all bits inverted, sent as a flag in `StatusMessage.connected`. Another member's mark
 * reports that member as silent. The coordinator's own mark allows a takeover. Releases up to 0.5.0 take a mark for the
 * id of a non-member.
 */
export function markOf (id: MemberId): MemberId {
  return Array.from(id, inverted).join('')
}

function inverted (digit: string): string {
  return 'fedcba9876543210'['0123456789abcdef'.indexOf(digit)] ?? digit
}

/** Compares the first digit first, because this runs for every id of every STATUS. */
function hasMarkOf (ids: readonly MemberId[], id: MemberId): boolean {
  const first = inverted(id.charAt(0))
  return ids.some(other => other.startsWith(first) && other === markOf(id))
}

/** Tracks each peer's session and latest STATUS. */
export class Peers {
  readonly #peers = new Map<MemberId, Peer>()
  /** Caches `connected`, which most steps read. */
  #connected: readonly MemberId[] | null = null
  /** The members that are connected but silent. */
  silent: readonly MemberId[] = []

  /** The connected peers, sorted. Excludes observers, which may be many and affect no decision. */
  get connected (): MemberId[] {
    this.#connected ??= [...this.#peers].filter(([, { up, observer }]) => up && !observer).map(([id]) => id).sort()
    return this.#connected.slice()
  }

  get observers (): MemberId[] {
    return [...this.#peers].filter(([, { observer }]) => observer).map(([id]) => id)
  }

  isObserver (id: MemberId): boolean {
    return this.#peers.get(id)?.observer === true
  }

  onUp (id: MemberId, start: number, observer = false, level = 1): void {
    const defaults = { wanted: 0, schema: firstSchema, status: null, silent: [], applied: 0 }
    this.#peers.set(id, { start, up: true, observer, level, ...defaults })
    this.#connected = null
  }

  onDown (id: MemberId): void {
    const peer = this.#peers.get(id)
    if (peer !== undefined) peer.up = false
    this.#connected = null
    this.endSilence(id)
  }

  endSilence (id: MemberId): void {
    if (this.silent.length > 0) this.silent = this.silent.filter(other => other !== id)
  }

  forget (id: MemberId): void {
    this.#peers.delete(id)
    this.#connected = null
  }

  onStatus (id: MemberId, status: StatusMessage): void {
    const peer = this.#peers.get(id)
    if (peer === undefined) return
    peer.status = status
    peer.silent = status.connected.filter(other => hasMarkOf(status.connected, other))
  }

  onSchema (id: MemberId, schema: Schema): void {
    const peer = this.#peers.get(id)
    if (peer !== undefined) peer.schema = schema
  }

  onRise (id: MemberId, level: number): void {
    const peer = this.#peers.get(id)
    if (peer !== undefined) peer.wanted = level
  }

  onObserverPosition (id: MemberId, position: number): void {
    const peer = this.#peers.get(id)
    if (peer !== undefined) peer.applied = position
  }

  /** An observer's log position; 0 if unknown. */
  observerPosition (id: MemberId): number {
    return this.#peers.get(id)?.applied ?? 0
  }

  /** The protocol level that a peer requests; 0 if none, or disconnected. */
  wanted (id: MemberId): number {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.wanted : 0
  }

  /** The highest protocol level shared with a peer; 0 if disconnected. */
  level (id: MemberId): number {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.level : 0
  }

  schema (id: MemberId): Schema { return this.#peers.get(id)?.schema ?? firstSchema }

  isUp (id: MemberId, start?: number): boolean {
    const peer = this.#peers.get(id)
    return peer?.up === true && (start === undefined || peer.start === start)
  }

  /** The latest STATUS of each connected peer, sorted by id. */
  get statuses (): Array<[MemberId, StatusMessage]> {
    const statuses: Array<[MemberId, StatusMessage]> = []
    for (const id of this.connected) {
      const status = this.status(id)
      if (status !== null) statuses.push([id, status])
    }
    return statuses
  }

  /** The peers that ask to join this view's cluster, rather than its predecessor. */
  joiners (knownView: View | null): Array<[MemberId, StatusMessage & { readonly joining: Joining }]> {
    return this.statuses.flatMap(([id, status]) => {
      const { joining, view } = status
      return joining === null || (view !== null && view.cluster !== knownView?.cluster)
        ? []
        : [[id, { ...status, joining }]]
    })
  }

  /** The joining peers that are not witnesses. */
  newHolders (knownView: View | null): MemberId[] {
    return this.joiners(knownView).filter(([, { joining }]) => !joining.witness).map(([id]) => id)
  }

  /** The connected live members that have installed this view, with the coordinator last. */
  sources (knownView: View | null): MemberId[] {
    if (knownView === null) return []
    const sources = knownView.live.map(({ id }) => id).filter(id => this.status(id)?.installed === knownView.epoch)
    return sources.sort((a, b) => Number(a === knownView.coordinator) - Number(b === knownView.coordinator))
  }

  status (id: MemberId): StatusMessage | null {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.status : null
  }

  /** The peer's incarnation; null if disconnected. */
  start (id: MemberId): number | null {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.start : null
  }

  reportsSilent (id: MemberId, member: MemberId): boolean {
    const peer = this.#peers.get(id)
    return peer?.up === true && peer.silent.includes(member)
  }

  /** Whether this coordinator allows a takeover even while it can still commit. */
  allowsTakeover (id: MemberId): boolean { return hasMarkOf(this.status(id)?.connected ?? [], id) }

  /** Whether `a` and `b` both report their session. */
  haveSession (a: MemberId, b: MemberId, self: MemberId): boolean {
    return this.#lists(a, b, self) && this.#lists(b, a, self)
  }

  /** Whether `a` and `b` have a session, and neither reports the other as silent. */
  areConnected (a: MemberId, b: MemberId, self: MemberId): boolean {
    return this.#reaches(a, b, self) && this.#reaches(b, a, self)
  }

  /** How many of `members` the node `id` reaches, itself included. */
  reach (id: MemberId, members: readonly MemberId[], self: MemberId): number {
    return members.filter(member => member === id || this.#reaches(id, member, self)).length
  }

  #reaches (a: MemberId, b: MemberId, self: MemberId): boolean {
    const misses = (one: MemberId, other: MemberId): boolean =>
      one === self ? this.silent.includes(other) : this.reportsSilent(one, other)
    return this.#lists(a, b, self) && !misses(a, b) && !misses(b, a)
  }

  #lists (a: MemberId, b: MemberId, self: MemberId): boolean {
    return a === self ? this.isUp(b) : this.status(a)?.connected.includes(b) === true
  }
}
