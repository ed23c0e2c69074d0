import type { MemberId } from './entry.ts'

export interface LiveMember {
  readonly id: MemberId
  /** The epoch since which this member has been continuously live. */
  readonly since: number
}

/** Who takes part, and who leads, in one epoch. */
export interface View {
  readonly epoch: number
  /** 32 hex digits, the same in every view of a cluster. */
  readonly cluster: string
  /** All voters, sorted. */
  readonly members: readonly MemberId[]
  /**
   * The members of the last view known to be chosen when this one was proposed. Choosing this view needs majorities of
   * both `before` and `members`.
   */
  readonly before: readonly MemberId[]
  /** The members that only vote: they hold no data and are never live. Sorted. */
  readonly witnesses: readonly MemberId[]
  /** The human-readable names, parallel to `members`; empty strings for unnamed members. */
  readonly names: readonly string[]
  /** The members that must hold an entry before it commits, sorted by id. */
  readonly live: readonly LiveMember[]
  readonly coordinator: MemberId
  /** The coordinator's incarnation. No other incarnation may lead this epoch. */
  readonly coordinatorStart: number
  /** The founder whose data are written into the log before anything else, if founders' data differed. */
  readonly seeder: MemberId | null
  /** Whether reads need no leases, because all members are live and none may be excluded. */
  readonly leaseFree: boolean
  /** The cluster's protocol level: see `level.ts`. Never decreases. */
  readonly level: number
  /** The version of the application's data that may be written. Never decreases. */
  readonly schema: number
}

/** A durable Paxos promise to take no further part in epochs below `epoch`. */
export interface EpochPromise {
  readonly epoch: number
  /** The proposer; empty if the epoch was learned from others. */
  readonly to: MemberId
  /**
   * The members of the view that was proposed. As long as this node belongs to no cluster, these are founders, and no
   * promise is given for any other set: so there is never a second cluster with one of these founders.
   */
  readonly members: readonly MemberId[]
  /** The cluster to which this node belongs, once there is one: it takes part in no other. Empty before. */
  readonly cluster: string
}

export const noPromise: EpochPromise = { epoch: 0, to: '', members: [], cluster: '' }

export function sameMembers (a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i])
}

export function majority (members: readonly MemberId[]): number {
  return Math.floor(members.length / 2) + 1
}

/** Whether `ids` include a majority of the view's members and, unless `isChosen`, of its previous members. */
export function isQuorum (ids: readonly MemberId[], view: View, isChosen: boolean): boolean {
  const isMajority = (voters: readonly MemberId[]): boolean =>
    voters.filter(id => ids.includes(id)).length >= majority(voters)
  return isMajority(view.members) && (isChosen || isMajority(view.before))
}

/** The members that hold the data. */
export function holders ({ members, witnesses }: Pick<View, 'members' | 'witnesses'>): MemberId[] {
  return members.filter(id => !witnesses.includes(id))
}

/** A member's name; empty if unnamed or unknown. */
export function nameOf ({ members, names }: View, id: MemberId): string {
  return names[members.indexOf(id)] ?? ''
}

/** The first epoch of the member's unbroken liveness in this view; null if it is not live. */
export function liveSince (view: View, id: MemberId): number | null {
  return view.live.find(member => member.id === id)?.since ?? null
}

export function isLive (view: View, id: MemberId): boolean {
  return liveSince(view, id) !== null
}

/**
 * The commit point: what all live members have appended durably. `acknowledged` holds, for each live member of the
 * view, the end that it acknowledged *in this epoch*, 0 before that, the coordinator's own included.
 */
export function commitPoint (acknowledged: Iterable<number>): number {
  let lowest = Number.MAX_SAFE_INTEGER
  let some = false
  for (const end of acknowledged) {
    some = true
    if (end < lowest) lowest = end
  }
  return some ? lowest : 0
}

/** Whether two views have the same members, roles, lease mode and versions. */
export function sameRoles (a: View, b: View): boolean {
  return (
    a.leaseFree === b.leaseFree &&
    a.level === b.level &&
    a.schema === b.schema &&
    sameMembers(a.members, b.members) &&
    a.coordinator === b.coordinator &&
    a.coordinatorStart === b.coordinatorStart &&
    sameMembers(
      a.live.map(({ id }) => id),
      b.live.map(({ id }) => id)
    )
  )
}

/** Whether every member is reachable, or declared permanently down. */
export function areAllAccountedFor (
  { members }: View, reachable: readonly MemberId[], forced: readonly MemberId[]
): boolean {
  return members.every(id => reachable.includes(id) || forced.includes(id))
}
