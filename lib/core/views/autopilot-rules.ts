/** The decisions of autopilot, as functions of what a node knows. See `spec/autopilot.md`. */
import type { Expulsion } from '../model/autopilot.ts'
import { EXPULSIONS_MAX } from '../model/autopilot.ts'
import type { MemberId } from '../model/entry.ts'
import type { StatusMessage } from '../model/messages.ts'
import type { View } from '../model/view.ts'
import { isLive, majority, nameOf } from '../model/view.ts'

/** A member, as one node sees it. */
export interface MemberState {
  readonly id: MemberId
  readonly isWitness: boolean
  readonly isLive: boolean
  /** Whether the member is demoted. It is readmitted as soon as needed. */
  readonly isLearner: boolean
  readonly isReachable: boolean
  readonly isClosing: boolean
  /** The member's `members` option; 0 without autopilot or a connection. */
  readonly wanted: number
  /** How long the member has been disconnected from all others, excluding cluster outages. */
  readonly absentMs: number
}

/** The members that hold every write, and will go on running. */
function staying (members: readonly MemberState[]): MemberState[] {
  return members.filter(member => member.isLive && member.isReachable && !member.isClosing)
}

/** How many members the cluster should have: the most that a staying member wants. 0 if none has autopilot. */
export function targetOf (members: readonly MemberState[]): number {
  return Math.max(0, ...staying(members).map(({ wanted }) => wanted))
}

/** The members to remove because they are gone. `urgentMs` applies where one more failure would lose the majority. */
export function deadMembers (members: readonly MemberState[], deadAfterMs: number, urgentMs: number): MemberId[] {
  const target = targetOf(members)
  if (target === 0 || staying(members).length < target) return []
  const voters = members.filter(member => member.isReachable && !member.isClosing)
  const isUrgent = voters.length <= majority(members.map(({ id }) => id))
  const limitMs = isUrgent ? Math.min(urgentMs, deadAfterMs) : deadAfterMs
  return members.filter(member => !member.isWitness && member.absentMs >= limitMs).map(({ id }) => id)
}

/** The closing members that the cluster can spare. */
export function leavingMembers (members: readonly MemberState[]): MemberId[] {
  const target = targetOf(members)
  const running = members
    .filter(({ isLive, isLearner, isReachable, isClosing }) => (isLive || isLearner) && isReachable && !isClosing)
  // A shutdown of the whole cluster removes nobody.
  if (target === 0 || running.length <= target / 2) return []
  const holders = members.filter(member => !member.isWitness)
  // In a scale-down, the last member to restart still has the higher target. Do not remove it if more members than the
  // new target keep running.
  const isSurplus = holders.filter(member => member.isReachable && !member.isClosing).length > target
  const closing = holders
    .filter(member => member.isClosing && member.isReachable && !(isSurplus && member.wanted > target))
  return closing.slice(0, Math.max(0, holders.length - target)).map(({ id }) => id)
}

/** The member that has this name, unless that is `self` or a witness; null if there is none. */
export function namesakeOf (view: View, name: string, self: MemberId): MemberId | null {
  return view.members.find(id => id !== self && nameOf(view, id) === name && !view.witnesses.includes(id)) ?? null
}

/** Whether `id` belongs to a member with a different name. */
export function isOtherMember (view: View, id: MemberId, name: string): boolean {
  return view.members.includes(id) && nameOf(view, id) !== name
}

/**
 * The view in which a majority works without the data of `self`; null if none. `isOwn` matches that data's cluster and
 * its successors. `name` is this node's name.
 */
export function workingView (
  statuses: ReadonlyMap<MemberId, StatusMessage>, self: MemberId, name: string, isOwn: (cluster: string) => boolean
): View | null {
  const views = [...statuses.values()].flatMap(({ view }) => view !== null && isOwn(view.cluster) ? [view] : [])
  const view = views.sort((a, b) => b.epoch - a.epoch)[0]
  if (view === undefined) return null
  const answering = view.members.filter(id => {
    const status = statuses.get(id)
    if (status?.fit !== true || status.view?.cluster !== view.cluster) return false
    const takesPart = isLive(view, id) || view.witnesses.includes(id)
    return takesPart && status.installed === view.epoch && status.promised === view.epoch
  })
  // A member with this id that still answers is another process, on a copy of the disk. It may be the coordinator.
  const others = answering.filter(id => id !== self)
  const isAwaited = isLive(view, self) && !others.every(id => statuses.get(id)?.connected.includes(self))
  const working = isOtherMember(view, self, name) ? answering : others
  return working.length >= majority(view.members) && answering.includes(view.coordinator) && !isAwaited
    ? view
    : null
}

/** Merges the lists in a deterministic order, keeping the newest expulsions. */
export function mergeExpulsions (...lists: ReadonlyArray<readonly Expulsion[]>): Expulsion[] {
  const all = lists.flat().sort((a, b) => b.epoch - a.epoch || Number(a.id > b.id) - Number(a.id < b.id))
  return all.filter(({ id }, i) => all.findIndex(other => other.id === id) === i).slice(0, EXPULSIONS_MAX)
}
