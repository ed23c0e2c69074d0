import type { MemberId } from '../model/entry.ts'
import type { Schema } from '../model/level.ts'
import { firstSchema } from '../model/level.ts'
import type { Joining, StatusMessage } from '../model/messages.ts'
import type { View } from '../model/view.ts'

interface Peer {
  start: number
  up: boolean
  readonly observer: boolean
  /** The newest level that both sides know. */
  readonly level: number
  /** The level that it has asked for in this session; 0: none. */
  wanted: number
  schema: Schema
  status: StatusMessage | null
  /** The members that its status marks as silent. */
  silent: readonly MemberId[]
  /** Of an observer: the position that it has reported as applied, and the committed one of its last FETCH. */
  applied: number | null
  fetched: number
}

/**
 * An id with all bits inverted. Among the sessions in STATUS, the mark of a listed member says that it is silent, and
 * the coordinator's own mark that it allows a takeover. Releases up to 0.5.0 take a mark for a node that is no member.
 */
export function markOf (id: MemberId): MemberId {
  return Array.from(id, inverted).join('')
}

function inverted (digit: string): string {
  return 'fedcba9876543210'['0123456789abcdef'.indexOf(digit)] ?? digit
}

/** Each STATUS asks this of each id, and nearly always the first digit decides. */
function hasMarkOf (ids: readonly MemberId[], id: MemberId): boolean {
  const first = inverted(id.charAt(0))
  return ids.some(other => other.startsWith(first) && other === markOf(id))
}

/** What this node knows of the others: who is connected, and what they said last. */
export class Peers {
  readonly #peers = new Map<MemberId, Peer>()
  /** Null after a change. Most steps of the core ask for it. */
  #connected: readonly MemberId[] | null = null
  /** The members that have a session with this node, and are silent in it. */
  silent: readonly MemberId[] = []

  /** Without observers: there may be many, and nothing depends on them. */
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

  /** `level`: the newest that both sides know. */
  onUp (id: MemberId, start: number, observer = false, level = 1): void {
    const defaults = { wanted: 0, schema: firstSchema, status: null, silent: [], applied: null, fetched: 0 }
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

  /** Nothing is expected of this peer any more. */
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

  onObserverPosition (id: MemberId, kind: 'applied' | 'fetched', position: number): void {
    const peer = this.#peers.get(id)
    if (peer !== undefined) peer[kind] = position
  }

  /** How far an observer has followed the log; 0 if unknown. Up to release 0.4.0, only its FETCH tells. */
  observerPosition (id: MemberId): number {
    const peer = this.#peers.get(id)
    return peer?.applied ?? peer?.fetched ?? 0
  }

  /** The level that it asks for; 0 if none, or while it is away. */
  wanted (id: MemberId): number {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.wanted : 0
  }

  /** The newest level that both sides know; 0 while it is away. */
  level (id: MemberId): number {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.level : 0
  }

  schema (id: MemberId): Schema { return this.#peers.get(id)?.schema ?? firstSchema }

  isUp (id: MemberId, start?: number): boolean {
    const peer = this.#peers.get(id)
    return peer?.up === true && (start === undefined || peer.start === start)
  }

  /** What all that are connected have said last, in the order of their ids. */
  get statuses (): Array<[MemberId, StatusMessage]> {
    const statuses: Array<[MemberId, StatusMessage]> = []
    for (const id of this.connected) {
      const status = this.status(id)
      if (status !== null) statuses.push([id, status])
    }
    return statuses
  }

  /** Those of them that ask to become members of the cluster of this view; not of the one whose place it took. */
  joiners (knownView: View | null): Array<[MemberId, StatusMessage & { readonly joining: Joining }]> {
    return this.statuses.flatMap(([id, status]) => {
      const { joining, view } = status
      return joining === null || (view !== null && view.cluster !== knownView?.cluster)
        ? []
        : [[id, { ...status, joining }]]
    })
  }

  /** Those of them that will hold the data. */
  newHolders (knownView: View | null): MemberId[] {
    return this.joiners(knownView).filter(([, { joining }]) => !joining.witness).map(([id]) => id)
  }

  /** Live members that have installed this view, the newest known, and can be asked; not the coordinator first. */
  sources (knownView: View | null): MemberId[] {
    if (knownView === null) return []
    const sources = knownView.live.map(({ id }) => id).filter(id => this.status(id)?.installed === knownView.epoch)
    return sources.sort((a, b) => Number(a === knownView.coordinator) - Number(b === knownView.coordinator))
  }

  /** The last status of a connected peer. */
  status (id: MemberId): StatusMessage | null {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.status : null
  }

  /** The start of its session; null without one. */
  start (id: MemberId): number | null {
    const peer = this.#peers.get(id)
    return peer?.up === true ? peer.start : null
  }

  /** Whether a connected peer says that this member is silent. */
  reportsSilent (id: MemberId, member: MemberId): boolean {
    const peer = this.#peers.get(id)
    return peer?.up === true && peer.silent.includes(member)
  }

  /** Whether that coordinator lets another member take over while it could go on itself. */
  allowsTakeover (id: MemberId): boolean { return hasMarkOf(this.status(id)?.connected ?? [], id) }

  /** Both say that they are connected. */
  haveSession (a: MemberId, b: MemberId, self: MemberId): boolean {
    return this.#lists(a, b, self) && this.#lists(b, a, self)
  }

  /** Both say that they are connected, and neither says that the other is silent. */
  areConnected (a: MemberId, b: MemberId, self: MemberId): boolean {
    return this.#reaches(a, b, self) && this.#reaches(b, a, self)
  }

  /** How many of these it reaches, itself included. */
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
