// In a browser, `lib/browser/core-autopilot.ts` takes the place of this file.
import type { MemberState } from './autopilot-rules.ts'
import { deadMembers, leavingMembers, mergeExpulsions, namesakeOf } from './autopilot-rules.ts'
import type { AutopilotConfig, AutopilotEffect, Expulsion } from '../model/autopilot.ts'
import { AUTOPILOT_VERSION } from '../model/autopilot.ts'
import { MEMBERS_MAX } from '../model/constants.ts'
import type { CoreConfig } from '../model/config.ts'
import type { MemberId } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { AutopilotMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { View } from '../model/view.ts'
import { isLive, majority, nameOf } from '../model/view.ts'

/**
 * The delay before removing a closing member, because a full shutdown reaches the nodes at slightly different times.
 */
const CLOSING_MS = 300

type AutopilotParts = Readonly<{ viewState: ViewState, peers: Peers, failureDetector: FailureDetector }>

/**
 * Autopilot's component in the core. It feeds `autopilot-rules.ts`, and suggests removals to `Membership`, which checks
 * them like an operator's. See `spec/autopilot.md`.
 */
export class CoreAutopilot {
  readonly #host: Host
  readonly #parts: AutopilotParts
  readonly #config: AutopilotConfig
  readonly #name: string
  readonly #urgentMs: number
  /** The `members` option of each connected peer with autopilot. */
  readonly #wanted = new Map<MemberId, number>()
  /** The expulsions of connected peers. They count once the peer is known to be a member. */
  readonly #reported = new Map<MemberId, readonly Expulsion[]>()
  /** When each node, this one included, announced its shutdown. */
  readonly #closing = new Map<MemberId, number>()
  readonly #absentMs = new Map<MemberId, number>()
  #expulsions: readonly Expulsion[]
  /** The dead members whose removal this node has asked for in the present view. */
  #dead: readonly MemberId[] = []
  #lastTick = 0
  #lastWait = ''

  constructor (
    host: Host, parts: AutopilotParts, config: AutopilotConfig, own: Pick<CoreConfig, 'name' | 'failureTimeoutMs'>
  ) {
    this.#host = host
    this.#parts = parts
    this.#config = config
    this.#name = own.name
    this.#urgentMs = 3 * own.failureTimeoutMs
    this.#expulsions = config.expulsions
  }

  /** The members that a person has removed. */
  get expulsions (): readonly Expulsion[] { return this.#expulsions }

  get isClosing (): boolean { return this.#closing.has(this.#host.self) }

  /**
   * Whether closing members are about to be removed. That needs every live member's promise, so none should exit yet.
   */
  get awaitsLeaving (): boolean {
    const { knownView } = this.#parts.viewState
    const { self } = this.#host
    if (knownView === null || !knownView.members.includes(self)) return false
    const { coordinator } = knownView
    const isDecided = coordinator === self || this.#wanted.has(coordinator) || !this.#parts.peers.isUp(coordinator)
    return isDecided && leavingMembers(this.#statesOf(knownView)).length > 0
  }

  /** Describes a blocker that only an operator or another node can resolve; empty if none. */
  get waitingFor (): string {
    const { viewState: { knownView, joining }, peers } = this.#parts
    if (knownView === null) return ''
    const namesake = joining === null ? null : namesakeOf(knownView, this.#name, this.#host.self)
    if (namesake !== null && this.#isSeen(knownView, namesake)) {
      return 'another node with this name is a member, and answers: this node takes its place when it has stopped'
    }
    if (joining !== null && namesake === null && knownView.members.length >= MEMBERS_MAX) {
      return 'the cluster has as many members as it can have'
    }
    const joiners = [joining, ...peers.joiners(knownView).map(([, status]) => status.joining)]
    const lost = knownView.members.filter(id => id !== this.#host.self && !peers.isUp(id) &&
      joiners.some(joiner => joiner?.replaces === id || (joiner?.name || null) === nameOf(knownView, id)))
    const left = knownView.members.filter(id => !lost.includes(id))
    if (left.length >= majority(knownView.members)) {
      return namesake === null || !knownView.leaseFree
        ? ''
        : 'the member with this name does not answer, but may still serve reads, since this cluster uses no leases: ' +
          'if it is down for good, remove it with force'
    }
    const names = (ids: MemberId[]): string => ids.map(id => nameOf(knownView, id) || id).sort().join(', ')
    return `the data of ${names(lost)} are lost, and the other members are no majority: ` +
      `bring one of these disks back, or call recover() on ${names(left)}`
  }

  /** The members that the coordinator should remove now. */
  removals (view: View): readonly MemberId[] {
    // A fast path, since this runs after most inputs.
    if (this.#closing.size + this.#absentMs.size === 0) return []
    const states = this.#statesOf(view)
    this.#dead = deadMembers(states, this.#config.deadAfterMs, this.#urgentMs)
    const leaving = leavingMembers(states)
    const isDue = leaving.some(id => this.#host.awake - (this.#closing.get(id) ?? Infinity) >= CLOSING_MS)
    return isDue ? [...this.#dead, ...leaving] : this.#dead
  }

  onUp (peer: MemberId): void {
    this.onDown(peer)
    this.#absentMs.delete(peer)
    this.#sendState([peer])
  }

  onDown (peer: MemberId): void {
    for (const map of [this.#wanted, this.#reported, this.#closing]) map.delete(peer)
  }

  onAutopilot (from: MemberId, { members, closing, expulsions }: AutopilotMessage): void {
    this.#wanted.set(from, members)
    this.#reported.set(from, expulsions)
    if (closing && !this.#closing.has(from)) this.#closing.set(from, this.#host.awake)
    this.#merge([])
  }

  onClosing (): void {
    this.#closing.set(this.#host.self, this.#host.awake)
    this.#sendState(this.#parts.peers.connected)
  }

  /** Counts absences only while this node `isReady`, so that an outage gets nobody removed. */
  onTick (isReady: boolean): void {
    const { knownView } = this.#parts.viewState
    const { awake } = this.#host
    const elapsedMs = isReady ? awake - this.#lastTick : 0
    this.#lastTick = awake
    if (knownView === null) return
    for (const id of knownView.members) {
      if (this.#isSeen(knownView, id)) this.#absentMs.delete(id)
      else this.#absentMs.set(id, (this.#absentMs.get(id) ?? 0) + elapsedMs)
    }
    const waitingFor = isReady ? '' : this.waitingFor
    if (waitingFor !== this.#lastWait && waitingFor !== '') this.#report('wait')
    this.#lastWait = waitingFor
  }

  /** Records and reports a new view's membership changes, before the view is announced. */
  onLearned (before: View | null, view: View): void {
    const { viewState, peers } = this.#parts
    const { self } = this.#host
    const gone = before?.members.filter(id => !view.members.includes(id)) ?? []
    const statuses = before?.members.flatMap(id => peers.status(id) ?? []) ?? []
    const asked = [viewState, ...statuses].flatMap(({ removing }) => removing.map(({ id }) => id))
    this.#merge(gone.filter(id => asked.includes(id)).map(id => ({ id, epoch: view.epoch })))
    for (const id of this.#absentMs.keys()) if (!view.members.includes(id)) this.#absentMs.delete(id)
    const dead = this.#dead
    this.#dead = []
    if (before === null) return

    for (const id of gone) if (dead.includes(id)) this.#report('remove', id, nameOf(before, id))
    if (gone.includes(self) && this.isClosing) this.#report('leave')
    if (before.members.includes(self) || !view.members.includes(self)) return
    const replaced = namesakeOf(before, this.#name, self)
    if (replaced === null) this.#report('join')
    else this.#report('replace', replaced)
  }

  /** Whether this node, or a connected member, has a session with `id`. */
  #isSeen (view: View, id: MemberId): boolean {
    const { peers } = this.#parts
    return id === this.#host.self || peers.isUp(id) ||
      view.members.some(other => peers.status(other)?.connected.includes(id))
  }

  #statesOf (view: View): MemberState[] {
    const { self } = this.#host
    return view.members.map(id => ({
      id,
      isWitness: view.witnesses.includes(id),
      isLive: isLive(view, id),
      isLearner: this.#parts.failureDetector.slowness.isLearner(id),
      isReachable: id === self || (this.#parts.peers.isUp(id) && this.#parts.failureDetector.isReachable(id)),
      isClosing: this.#closing.has(id),
      wanted: id === self ? this.#config.members : this.#wanted.get(id) ?? 0,
      absentMs: this.#absentMs.get(id) ?? 0
    }))
  }

  /** Adds these expulsions and those that members report, and passes on what is new. */
  #merge (seen: readonly Expulsion[]): void {
    const members = this.#parts.viewState.knownView?.members ?? []
    const merged = mergeExpulsions(this.#expulsions, seen, ...members.map(id => this.#reported.get(id) ?? []))
    if (JSON.stringify(merged) === JSON.stringify(this.#expulsions)) return
    this.#expulsions = merged
    this.#report('expel')
    this.#sendState(this.#parts.peers.connected)
  }

  #sendState (peers: readonly MemberId[]): void {
    const message: AutopilotMessage =
      { type: 'autopilot', members: this.#config.members, closing: this.isClosing, expulsions: this.#expulsions }
    for (const peer of peers) if (this.#parts.peers.level(peer) >= AUTOPILOT_VERSION) this.#host.send(peer, message)
  }

  #report (action: AutopilotEffect['action'], id = this.#host.self, name = this.#name): void {
    this.#host.emit({ type: 'autopilot', action, member: { id, name } })
  }
}
