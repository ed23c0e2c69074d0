import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import type { MemberId } from '../core/model/entry.ts'
import { successorClusterId } from '../core/members/successor-cluster.ts'
import type { Denial } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import { isLive, isQuorum, nameOf, sameMembers } from '../core/model/view.ts'
import type { Environment } from '../base/env.ts'
import type { Outcome } from '../base/errors.ts'
import { codes, ReplicatorError, secondsOf } from '../base/errors.ts'
import { Conditions } from '../base/wait.ts'

export interface MemberChangesHost {
  readonly id: MemberId
  readonly core: Core | null
  readonly stopping: boolean
  readonly stopError: ReplicatorError
  readonly requests: { readonly callers: { readonly size: number } }
  readonly waitingFor: string
}

interface Removal {
  callers: number
  denial: ReplicatorError | null
}

/** Tracks the membership changes requested on this node until they complete, are denied or time out. */
export class MemberChanges {
  /** The number of pending `leave()` calls. One may time out before the others. */
  #leaveCalls = 0
  #isRemovalConfirmed = false
  readonly #host: MemberChangesHost
  readonly #env: Environment
  readonly #limitMs: number
  readonly #input: (input: Input) => void
  readonly #removals = new Map<MemberId, Removal>()
  /** The members passed to the latest `recover()` call. */
  #survivors: readonly MemberId[] = []
  readonly #changed: Conditions

  constructor (host: MemberChangesHost, env: Environment, limitMs: number, input: (input: Input) => void) {
    this.#host = host
    this.#env = env
    this.#limitMs = limitMs
    this.#input = input
    this.#changed = new Conditions(env)
  }

  get leaving (): boolean { return this.#leaveCalls > 0 }

  /** Whether this node was removed, and the remaining members know it. */
  get isRemovalConfirmed (): boolean { return this.#isRemovalConfirmed }

  assertMayLeave (): void {
    const { core, id } = this.#host
    // A node that is already removed may call `leave()`, which then only waits for the members' confirmation.
    const isRemoved = core?.knownView?.members.includes(id) === false && core.joining === null
    if (!isRemoved && this.#requireMember().knownView?.members.length === 1) {
      throw refused('This node is the last member of its cluster, and cannot leave it: close it instead')
    }
  }

  /** Waits for earlier writes, then requests this node's removal. On failure, the node accepts writes again. */
  async leave (force: boolean): Promise<void> {
    this.assertMayLeave()
    this.#leaveCalls++
    try {
      if (this.#isWriting) await this.#changed.until(() => !this.#isWriting)
      // The writes may have settled only because this node stopped.
      this.#assertRunning()
      if (!this.#isRemovalConfirmed) await this.#remove(this.#host.id, force)
    } finally {
      this.#leaveCalls--
    }
  }

  /** Removes a member, given by id or name. Resolves once the cluster no longer needs that member's disk. */
  async remove (member: string, force: boolean): Promise<void> {
    const core = this.#requireMember()
    const id = idOf(core, member)
    if (id === this.#host.id) throw refused('A node cannot remove itself: call leave()')
    const { members, before } = core.knownView as View
    // An unknown member may already be removed, or may have only just joined.
    if (!members.includes(id) && (!before.includes(id) || core.agreement.isInstalled)) {
      throw refused(`This node knows no member with the name or id '${member}': see stats().members`)
    }
    await this.#remove(id, force)
  }

  /** Forms a new cluster from these members (ids or names), as a last resort. Each of them must make the same call. */
  async recover (members: readonly string[]): Promise<void> {
    const core = this.#requireMember()
    const { knownView } = core
    const ids = [...new Set(members.map(member => idOf(core, member)))].sort()
    if (knownView === null || !ids.includes(this.#host.id) || !ids.every(id => knownView.members.includes(id))) {
      throw refused('recover() takes the names or ids of members, this node included')
    }
    if (ids.every(id => knownView.witnesses.includes(id))) {
      throw refused('All these members are witnesses: one that holds the data must be among them')
    }
    // `ready` alone is not enough: without a majority, a member stays ready until its lease ends, and a witness while
    // it reaches any coordinator.
    if (core.ready && this.#hasMajority) {
      throw refused('The cluster works: there is nothing to recover')
    }
    if (!core.complete) {
      throw refused(
        'This node has only a part of a copy of the data: close it, call recover() on the others without it, ' +
          'and let it join them with an empty database'
      )
    }
    const { seeder } = core
    // Only a live node knows that seeding is unfinished; any other may just be behind.
    if (seeder !== null && !ids.includes(seeder) && isLive(knownView, this.#host.id)) {
      throw refused(
        `The data with which this cluster begins are not whole without ${labelOf(knownView, seeder)}: release() the ` +
          'database of a founder that held the same data, with { purge: true, force: true }, empty the others, ' +
          'and begin again'
      )
    }
    const connected = knownView.members.find(id => core.connected.includes(id) && !ids.includes(id))
    if (connected !== undefined) {
      throw refused(`${labelOf(knownView, connected)} is connected, and so a survivor: name it, too`)
    }
    await this.#recover(ids, knownView.cluster)
  }

  /** Wakes the callers whose change has completed. Called after each core step. */
  observe (): void { this.#changed.check() }

  /** Handles the confirmation of this node's removal. Returns whether `leave()` requested it. */
  onRemoved (): boolean {
    this.#isRemovalConfirmed = true
    this.observe()
    return this.leaving
  }

  /** Rejects the callers that wait for this removal. Returns whether there were any. */
  onDenied (id: MemberId, why: Denial): boolean {
    const removal = this.#removals.get(id)
    if (removal === undefined) return false
    this.#removals.delete(id)
    removal.denial = why === 'down' ? this.#downError() : deniedError(why)
    this.observe()
    return true
  }

  end (error: ReplicatorError): void { this.#changed.end(error) }

  async #remove (id: MemberId, force: boolean): Promise<void> {
    const removal = this.#removals.get(id) ?? { callers: 0, denial: null }
    this.#removals.set(id, removal)
    removal.callers++
    this.#input({ type: 'remove', id, force, wanted: true })
    try {
      const isDone = (): boolean => {
        if (removal.denial !== null) throw removal.denial
        return this.#isRemoved(id)
      }
      if (await this.#changed.until(isDone, { timeoutMs: this.#limitMs })) return
      const error = this.#timeoutError(id, force)
      if (removal.callers === 1) this.#input({ type: 'remove', id, force, wanted: false })
      throw error
    } finally {
      if (--removal.callers === 0 && this.#removals.get(id) === removal) this.#removals.delete(id)
    }
  }

  /**
   * Whether the removal is final. The caller may then delete the member's disk, so no restart may make it necessary
   * again.
   */
  #isRemoved (id: MemberId): boolean {
    const { core, id: self } = this.#host
    return id === self
      ? this.#isRemovalConfirmed
      : core?.knownView?.members.includes(id) === false && core.agreement.isInstalled
  }

  #timeoutError (id: MemberId, force: boolean): ReplicatorError {
    const { knownView, connected } = this.#host.core ?? {}
    const isSelf = id === this.#host.id
    const missing = this.#waitingSuffix(isSelf ? '' : id)
    if (knownView?.members.includes(id) === false) {
      return new ReplicatorError(
        codes.timeout,
        isSelf
          ? `This node was removed, but too few members have confirmed that: it stays until they do${missing}`
          : 'The member was removed, but too few others have confirmed that: ' +
              `keep its disk until another call says that there is no such member${missing}`
      )
    }
    // Without a coordinator no denial arrives, so derive the same error here.
    const isDown = connected?.includes(id) === false && !isSelf
    if (!force && knownView?.leaseFree === true && isDown) return this.#downError()
    const advice = isSelf || this.#hasMajority ? 'It may still be: see stats().members' : tooFew
    return new ReplicatorError(
      codes.timeout,
      `${isSelf ? 'This node' : 'The member'} was not removed within ` +
        `${secondsOf(this.#limitMs)}${missing}. ${advice}`
    )
  }

  /** Suggests `force` only if a majority is connected, since it cannot help otherwise. */
  #downError (): ReplicatorError {
    return this.#hasMajority
      ? deniedError('down')
      : refused(`The member does not answer${this.#waitingSuffix('')}. ${tooFew}`)
  }

  get #isWriting (): boolean {
    return this.#host.requests.callers.size > 0 || this.#host.core?.mustSeed === true
  }

  get #hasMajority (): boolean {
    const { core, id } = this.#host
    return core?.knownView != null && isQuorum([id, ...core.connected], core.knownView, true)
  }

  /** Describes what a change waits for, as the suffix of an error message. */
  #waitingSuffix (except: MemberId): string {
    const { core, waitingFor, id: self } = this.#host
    if (waitingFor !== '') return ` (${waitingFor})`
    const knownView = core?.knownView ?? null
    const away =
      knownView?.members
        .filter(id => id !== self && id !== except && core?.connected.includes(id) === false)
        .map(id => labelOf(knownView, id)) ?? []
    return away.length === 0 ? '' : ` (not connected: ${away.join(', ')})`
  }

  async #recover (members: readonly MemberId[], from: string): Promise<void> {
    this.#survivors = members
    this.observe()
    this.#input({ type: 'recover', members, cluster: successorClusterId(from, this.#env.randomBytes(5).toHex()) })
    const haveMet = (): boolean => {
      if (this.#survivors !== members) throw refused('recover() was called again')
      const view = this.#host.core?.knownView ?? null
      return view !== null && view.cluster !== from && sameMembers(view.members, members)
    }
    if (await this.#changed.until(haveMet, { timeoutMs: this.#limitMs })) return
    const { waitingFor } = this.#host
    this.#input({ type: 'recover', members: [], cluster: '' })
    throw new ReplicatorError(
      codes.timeout,
      `The survivors have not met within ${secondsOf(this.#limitMs)}${waitingFor === '' ? '' : ` (${waitingFor})`}: ` +
        'call recover() on each of them, with the same members'
    )
  }

  #requireMember (): Core {
    this.#assertRunning()
    const { core, id } = this.#host
    if (core?.knownView?.members.includes(id) !== true) {
      throw new ReplicatorError(
        codes.notMember,
        'This node is no member of a cluster yet: wait for ready(). An observer never is one'
      )
    }
    return core
  }

  #assertRunning (): void {
    if (this.#host.stopping) throw this.#host.stopError
  }
}

function labelOf (view: View, id: MemberId): string {
  const name = nameOf(view, id)
  return name === '' ? id : name
}

/**
 * Resolves a member's id or name to its id, with ids taking precedence. Finds a removed member until its removal is
 * installed here. Returns unknown text unchanged.
 */
function idOf ({ knownView, installedView: view }: Core, member: string): MemberId {
  const views = [knownView, view].filter(view => view !== null)
  if (views.some(({ members }) => members.includes(member))) return member
  for (const { names, members } of views) {
    const index = names.indexOf(member)
    if (index !== -1) return members[index] as MemberId
  }
  return member
}

function refused (message: string): ReplicatorError {
  return new ReplicatorError(codes.changeRefused, message)
}

const tooFew =
  'Too few members are up to decide anything. Bring the others back; only if they are gone for good, ' +
  'call recover() on those that are left'

const reasons: Readonly<Record<Denial, string>> = {
  name:
    'Another member has the name of this node. If that member has lost its data or is gone for good, ' +
    "take its place with the option 'replaces'. Otherwise choose another name",
  alive: "The member that the option 'replaces' names is alive: let it leave(), or leave the option out",
  unknown: "The option 'replaces' names no member: correct it, or leave it out to join beside the others",
  full: 'The cluster has as many members as it can have: remove one first',
  last: 'No live member that holds the data would be left',
  consensus: 'Too few members would be left for the minConsensus of one of them: lower that first, or say force: true',
  down: 'The member does not answer, and this cluster waits for each member: if it is down for good, say force: true',
  stale:
    'This node has forgotten writes that it had acknowledged: an old copy of its disk was put back. ' +
    "Delete its database, and start it with the option 'replaces', set to its own name or id"
}

export function deniedError (why: Denial): ReplicatorError {
  const code = why === 'name' ? codes.nameTaken : why === 'stale' ? codes.staleIdentity : codes.changeRefused
  return new ReplicatorError(code, reasons[why])
}

export function removedError (): ReplicatorError {
  return new ReplicatorError(
    codes.removed,
    'This node was removed from its cluster. It can join again as a new node: release({ purge: true, ' +
      'force: true }) it, and delete its data'
  )
}

/** The error for a node whose data, role or schema do not fit its cluster. */
export function incompatibleError (
  why: 'hasData' | 'role' | 'schema', role: 'member' | 'witness' | 'observer', isFounder = false, hasAutopilot = false
): ReplicatorError {
  const isWitness = role === 'witness'
  if (why === 'schema') {
    return new ReplicatorError(
      codes.upgrade,
      "The data of this cluster are of a version that this program cannot read (option 'schema'): " +
        'start the program that the other nodes run'
    )
  }
  if (why === 'role') {
    // A member must leave in its old role before it can take another.
    const [is, was] =
      role === 'observer'
        ? ['a member', "'member' (or 'witness', if it was one)"]
        : isWitness
          ? ['no witness', "'member'"]
          : ['a witness', "'witness'"]
    return refused(
      `This node is ${is} of its cluster. To change that, start it with role: ${was}, let it leave(), ` +
        'and begin with an empty database'
    )
  }
  return new ReplicatorError(codes.hasData, isWitness
    ? 'A witness needs an empty database, and this one has data'
    : 'This node would join a cluster, and its database has data of its own: begin with an empty one' +
      (hasAutopilot
        ? ''
        : `, or ${isFounder ? "leave the option 'founders' out and " : ''}say overwrite: true to have them deleted`))
}

export function levelError (level: number, known: number): ReplicatorError {
  return new ReplicatorError(
    codes.upgrade,
    `This node belongs to a cluster of level ${level}, and its option 'level' allows only ${known}. ` +
      `A cluster never goes back: leave the option out, or set it to ${level}`
  )
}

export function founderConflictError (of: 'names' | 'data', why: string): ReplicatorError {
  return of === 'names'
    ? new ReplicatorError(codes.nameTaken, `These nodes cannot found a cluster: ${why}. Give each a name of its own`)
    : new ReplicatorError(
      codes.dataConflict,
        `These nodes cannot found a cluster: ${why}. Keep the data of one of them, ` +
          'and start the others with empty databases'
    )
}

export function prefixMismatchError (): ReplicatorError {
  return refused(
    "This database holds another part of the data than the option 'sublevel' says, " +
      'and that cannot change: begin with an empty database'
  )
}

export function witnessError (outcome?: Outcome): ReplicatorError {
  return new ReplicatorError(
    codes.witness,
    'A witness holds no data: read and write on another node',
    outcome === undefined ? {} : { outcome }
  )
}
