import { ALL_OTHERS, MEMBERS_MAX } from '../model/constants.ts'
import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Denial, Joining, Removal } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { CoreAutopilot } from './autopilot.ts'
import type { Role } from './role.ts'
import type { Change } from './next-view.ts'
import type { View } from '../model/view.ts'
import { holders, isLive, majority, nameOf, liveSince } from '../model/view.ts'

/**
 * Turns requests to join, leave and remove into a membership change. The coordinator decides, unless a lease-free view
 * has lost it; then any member may. See `spec/protocol.md`, "Changing members".
 */
export class Membership {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #role: Role
  readonly #autopilot: CoreAutopilot | null
  /** This long after connecting, a joiner is denied if the member to replace is connected. */
  readonly #replaceTimeoutMs: number
  readonly #connectedAt = new Map<MemberId, number>()
  /** The denials sent to each node since its last STATUS, to avoid repeats. */
  readonly #denied = new Map<MemberId, Set<string>>()
  /** The peers with autopilot. Their `replaces` says that they have a member's name, not that the member is dead. */
  readonly #automatic = new Set<MemberId>()

  constructor (
    host: Host,
    { viewState, peers, role }: { viewState: ViewState, peers: Peers, role: Role },
    failureTimeoutMs: number,
    autopilot: CoreAutopilot | null = null
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#role = role
    this.#autopilot = autopilot
    this.#replaceTimeoutMs = 2 * failureTimeoutMs
  }

  onUp (peer: MemberId): void {
    this.#connectedAt.set(peer, this.#host.awake)
    this.#denied.delete(peer)
    this.#automatic.delete(peer)
  }

  forget (peer: MemberId): void {
    this.#connectedAt.delete(peer)
    this.#denied.delete(peer)
    this.#automatic.delete(peer)
  }

  /** Records that a peer has autopilot, before its first STATUS. */
  onAutopilot (peer: MemberId): void {
    this.#automatic.add(peer)
  }

  /** Forgets the peer's denials, since its requests may have changed. */
  onStatus (peer: MemberId): void {
    this.#denied.delete(peer)
  }

  /** The requested change that is possible now; null if none. */
  change (knownView: View, isLeaderless: boolean, isReachable: (id: MemberId) => boolean): Change | null {
    const { self } = this.#host
    const { leads, stable } = this.#role
    if (leads ? !stable : !(knownView.leaseFree && isLive(knownView, self))) return null
    const removals = this.#removals(knownView, isReachable)
    // Without a coordinator, only unreachable members may be removed or replaced, since they block an election.
    if (!leads) for (const id of removals.keys()) if (isReachable(id)) removals.delete(id)
    const add = this.#deferRemovals(knownView, removals, this.#additions(knownView, removals, isReachable), isReachable)
    if (removals.size === 0 && add.length === 0) return null
    // Ignore `force` for a connected member: it may serve reads, so its promise is needed.
    const forced = [...removals]
      .filter(([id, force]) => force && isLive(knownView, id) && !this.#isUp(id))
      .map(([id]) => id)
    if (!leads && (forced.length === 0 || !(isLeaderless || knownView.coordinator === self))) return null
    // Every live member has to promise; one that does not answer is excluded first.
    if (!knownView.live.every(({ id }) => isReachable(id) || forced.includes(id))) return null
    return { of: knownView.epoch, add, remove: [...removals.keys()].sort(), forced }
  }

  /** A change that excludes, without removing, the disconnected live members declared dead; null if none. */
  forcedExclusion (view: View): Change | null {
    const others = this.#peers.statuses.filter(([peer]) => view.members.includes(peer)).map(([, status]) => status)
    const removals = [this.#viewState, ...others].flatMap(({ removing }) => removing)
    const said = removals.filter(({ force }) => force).map(({ id }) => id)
    const replaced = this.#joiners(view).map(([, { joining }]) => memberOf(view, joining.replaces))
    const forced = view.live
      .map(({ id }) => id)
      .filter(id => !this.#isUp(id) && (said.includes(id) || replaced.includes(id)))
    return forced.length === 0 ? null : { of: 0, add: [], remove: [], forced }
  }

  /**
   * The nodes that ask to join. A node that would replace a member by autopilot is omitted while that member is
   * connected to it or to any member. In a lease-free view it is always omitted, because the old member may still be
   * serving reads.
   */
  #joiners (view: View): ReturnType<Peers['joiners']> {
    return this.#peers.joiners(view).filter(([id, { joining }]) => {
      const replaced = memberOf(view, joining.replaces)
      if (replaced === '' || !this.#automatic.has(id)) return true
      const answers = [id, ...view.members].some(peer => this.#peers.status(peer)?.connected.includes(replaced))
      return !answers && !view.leaseFree
    })
  }

  /** The members to remove, each with its `force` flag. */
  #removals (knownView: View, isReachable: (id: MemberId) => boolean): Map<MemberId, boolean> {
    const removals = new Map<MemberId, boolean>()
    const asked: Array<[MemberId, readonly Removal[]]> = [[this.#host.self, this.#viewState.removing]]
    for (const [peer, status] of this.#peers.statuses) {
      if (knownView.members.includes(peer)) asked.push([peer, status.removing])
    }

    for (const [asker, requests] of asked) {
      for (const { id, force } of requests) {
        if (!knownView.members.includes(id) || removals.get(id) === true || this.#wasDenied(asker, id)) continue
        const why = this.#whyNotRemove(knownView, [...removals.keys(), id], id, force)
        if (why !== null) this.#deny(asker, id, why)
        else if (
          this.#mayRemove(knownView, id, isReachable) &&
          this.#canSpare(knownView, [...removals.keys(), id], force || !isLive(knownView, id), isReachable)
        ) { removals.set(id, force) }
      }
    }
    // Operator removals go first, because autopilot counted the members without allowing for them.
    if (removals.size > 0 || !this.#role.leads) return removals
    for (const id of this.#autopilot?.removals(knownView) ?? []) {
      const gone = [...removals.keys(), id]
      if (
        this.#whyNotRemove(knownView, gone, id, false) === null &&
        this.#mayRemove(knownView, id, isReachable) &&
        this.#canSpare(knownView, gone, !isLive(knownView, id), isReachable)
      ) removals.set(id, false)
    }
    return removals
  }

  /** An unreachable live member must be excluded before its removal, unless the view is lease-free. */
  #mayRemove (knownView: View, id: MemberId, isReachable: (id: MemberId) => boolean): boolean {
    return !isLive(knownView, id) || isReachable(id) || knownView.leaseFree
  }

  /**
   * Whether removing `gone` leaves a reachable majority, a member with all commits and, unless `allowsFewer`, enough
   * live members for `minConsensus`.
   */
  #canSpare (
    knownView: View,
    gone: readonly MemberId[],
    allowsFewer: boolean,
    isReachable: (id: MemberId) => boolean
  ): boolean {
    const { self } = this.#host
    const left = knownView.members.filter(id => !gone.includes(id))
    const live = knownView.live.map(({ id }) => id).filter(id => left.includes(id))
    const sure = this.#survivorCount(knownView, gone)
    // Keep two complete replicas where possible, to survive losing another disk.
    const enough = allowsFewer ? 1 : Math.min(2, live.length)
    // If the coordinator goes, its followers have to be connected with one another: else the next view leaves some
    // behind.
    const isTogether =
      !gone.includes(self) || live.every((a, i) => live.slice(i + 1).every(b => this.#peers.areConnected(a, b, self)))
    const others = left.filter(id => !knownView.witnesses.includes(id)).length - 1
    return (
      left.filter(isReachable).length >= majority(left) &&
      sure >= enough &&
      (allowsFewer || (isTogether && !this.#asksForMore(live, live.length, others)))
    )
  }

  /** How many live members outside `gone` are sure to hold all committed entries. */
  #survivorCount (knownView: View, gone: readonly MemberId[]): number {
    const { self } = this.#host
    const { promiseFields } = this.#viewState
    const installed = (id: MemberId): number =>
      id === self ? promiseFields.installed : (this.#peers.status(id)?.installed ?? 0)
    return knownView.live.filter(({ id }) => {
      return !gone.includes(id) && installed(id) >= (liveSince(knownView, id) ?? Infinity)
    }).length
  }

  /**
   * Postpones removals that would leave one complete replica, until the joiners are complete too. Returns the joiners
   * that fit meanwhile, without duplicate names or exceeding `MEMBERS_MAX`.
   */
  #deferRemovals (
    knownView: View,
    removals: Map<MemberId, boolean>,
    add: Change['add'],
    isReachable: (id: MemberId) => boolean
  ): Change['add'] {
    const going = [...removals.keys()].filter(id => isLive(knownView, id) && isReachable(id))
    if (this.#survivorCount(knownView, [...removals.keys()]) > 1) return add
    const coming = add.filter(({ name }) => name === '' || !going.some(id => nameOf(knownView, id) === name))
    if (!coming.some(({ witness }) => !witness) || knownView.members.length + coming.length > MEMBERS_MAX) return add
    for (const id of going) removals.delete(id)
    return coming
  }

  /** Whether any member's `minConsensus` needs more than `count` replicas. `others` replaces `ALL_OTHERS`. */
  #asksForMore (members: readonly MemberId[], count: number, others: number): boolean {
    return members.some(member => {
      const m =
        member === this.#host.self
          ? this.#viewState.statedMinConsensus
          : (this.#peers.status(member)?.minConsensus ?? 0)
      return (m === ALL_OTHERS ? others : m) > count - 1
    })
  }

  /** Why `id` cannot be removed together with the others of `gone`. */
  #whyNotRemove (knownView: View, gone: readonly MemberId[], id: MemberId, force: boolean): Denial | null {
    if (!knownView.live.some(member => !gone.includes(member.id))) return 'last'
    if (force) return null
    if (knownView.leaseFree && !this.#isUp(id)) return 'down'
    const left = holders(knownView).filter(member => !gone.includes(member))
    const isHolder = !knownView.witnesses.includes(id)
    return isHolder && this.#asksForMore(left, left.length, left.length - 1) ? 'consensus' : null
  }

  /** The nodes that join. Adds the members that they replace to the removals. */
  #additions (
    knownView: View,
    removals: Map<MemberId, boolean>,
    isReachable: (id: MemberId) => boolean
  ): Array<Change['add'][number]> {
    const add: Array<Change['add'][number]> = []
    const replacedHere = new Set<MemberId>()
    // A joiner need not reach members that the same change removes.
    const joiners = this.#joiners(knownView)
    const replacedNow = joiners.map(([, { joining }]) => memberOf(knownView, joining.replaces))
    const leaving = [...removals.keys(), ...replacedNow.filter(id => id !== '' && !this.#peers.isUp(id))]
    for (const [id, { joining, caughtUp, connected, view }] of joiners) {
      if (knownView.members.includes(id) || !isReachable(id) || !(this.#role.leads || joining.replaces !== '')) continue
      const replaced = joining.replaces === '' ? null : memberOf(knownView, joining.replaces)
      const why = this.#whyNotJoin(knownView, id, joining, replaced, [...removals.keys()], add)
      if (why !== null) {
        this.#deny(id, id, why)
        continue
      }
      // Having caught up in an earlier view does not count.
      const follows = caughtUp && view?.epoch === knownView.epoch &&
        knownView.live.every(({ id }) => id === this.#host.self || leaving.includes(id) || connected.includes(id))
      if (!joining.witness && !follows) continue
      if (replaced !== null) {
        // If two would replace the same member, only the first can.
        if (this.#isUp(replaced) || replacedHere.has(replaced)) continue
        if (!this.#mayRemove(knownView, replaced, isReachable)) continue
        replacedHere.add(replaced)
        removals.set(replaced, true)
      }
      add.push({ id, name: joining.name, witness: joining.witness })
    }
    return add
  }

  #whyNotJoin (
    knownView: View,
    id: MemberId,
    joining: Joining,
    replaced: MemberId | '' | null,
    removed: readonly MemberId[],
    add: ReadonlyArray<Change['add'][number]>
  ): Denial | null {
    if (replaced === '') return 'unknown'
    if (replaced !== null && this.#isUp(replaced) &&
      this.#host.awake - (this.#connectedAt.get(id) ?? 0) > this.#replaceTimeoutMs) {
      return 'alive'
    }
    const isTaken = (name: string): boolean => name !== '' && name === joining.name
    const stay = knownView.members.filter(member => member !== replaced && !removed.includes(member))
    if (stay.some(member => isTaken(nameOf(knownView, member))) || add.some(({ name }) => isTaken(name))) return 'name'
    return stay.length + add.length >= MEMBERS_MAX ? 'full' : null
  }

  #isUp (id: MemberId): boolean {
    return id === this.#host.self || this.#peers.isUp(id)
  }

  #wasDenied (asker: MemberId, id: MemberId): boolean {
    return [...this.#denied.get(asker) ?? []].some(denial => denial.startsWith(`${id} `))
  }

  #deny (to: MemberId, id: MemberId, why: Denial): void {
    if (!this.#role.leads) return
    const denied = this.#denied.get(to) ?? new Set()
    this.#denied.set(to, denied)
    if (denied.has(`${id} ${why}`)) return
    denied.add(`${id} ${why}`)
    this.#host.send(to, { type: 'deny', id, why })
  }
}

/** Finds a member by id, then by name; empty if none. */
function memberOf (view: View, name: string): MemberId | '' {
  if (name === '' || view.members.includes(name)) return name
  return view.members.find(member => nameOf(view, member) === name) ?? ''
}
