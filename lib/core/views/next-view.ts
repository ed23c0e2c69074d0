import type { MemberId } from '../model/entry.ts'
import { compareEntryIds } from '../model/entry.ts'
import { LEASE_LEFT_MAX_MS } from '../members/leases.ts'
import { AUTOMATIC_LEVEL } from '../model/level.ts'
import type { PromiseMessage } from '../model/messages.ts'
import type { View } from '../model/view.ts'
import { holders, isQuorum, majority, nameOf, liveSince } from '../model/view.ts'

export interface FoundingView {
  readonly cluster: string
  readonly members: readonly MemberId[]
  readonly witnesses: readonly MemberId[]
  readonly names: readonly string[]
  readonly seeder: MemberId | null
}

/** A membership change, relative to a chosen view. */
export interface Change {
  /** The epoch of the view to change. */
  readonly of: number
  readonly add: ReadonlyArray<{ readonly id: MemberId, readonly name: string, readonly witness: boolean }>
  readonly remove: readonly MemberId[]
  /** The members that the operator declared dead. Their promises are not needed. */
  readonly forced: readonly MemberId[]
}

export interface NextViewInput {
  readonly epoch: number
  /** The founders, for a cluster's first view; otherwise null. */
  readonly founding: FoundingView | null
  readonly change: Change | null
  /** The new cluster requested by `recover()`; otherwise null. */
  readonly recovery: { readonly cluster: string, readonly members: readonly MemberId[] } | null
  /** The preferred coordinator; null: none. */
  readonly preferred: MemberId | null
  /** The members to exclude from the live set. */
  readonly without: readonly MemberId[]
  /** A view with fewer live members is worse than waiting for a slow one. Default: 0. */
  readonly liveMin?: number
  /** As in `isStrict()`. Default: false. */
  readonly keepsLeases?: boolean
  readonly promises: ReadonlyMap<MemberId, PromiseMessage>
  /** The incarnation of each node asked. */
  readonly starts: ReadonlyMap<MemberId, number>
  readonly areConnected: (a: MemberId, b: MemberId) => boolean
  readonly versionsOf: (id: MemberId) => ClusterVersions
}

export type NextViewResult =
  | { readonly view: View, readonly waitMs: number }
  /** `previous` is the newest accepted view, if any. */
  | { readonly view: null, readonly why: string, readonly previous: View | null }

/** The protocol level and schema that a view uses or a node supports. `wanted` is the level that a node requests. */
export type ClusterVersions = Pick<View, 'level' | 'schema'> & { readonly wanted?: number }

type Voters = Pick<View, 'cluster' | 'members' | 'before' | 'witnesses' | 'names' | 'seeder'>

/**
 * Computes the next view from a majority's promises. It builds on the newest accepted view, and prefers as coordinator
 * a *survivor*: a member that has been continuously live since a view that it installed, and so holds every committed
 * entry. See `spec/protocol.md`, "Succession".
 */
export function nextView (input: NextViewInput): NextViewResult {
  const { epoch, promises, preferred, change } = input
  const promised = [...promises.keys()].sort()
  const previous = newest(promises)
  const isChosen = previous !== null && [...promises.values()].some(({ known }) => known >= previous.epoch)
  const applied = change !== null && isChosen && previous.epoch === change.of ? change : null
  // Forced members count as dead even if another view has superseded the change.
  const forced = change?.forced ?? []
  const none = (why: string): NextViewResult => ({ view: null, why, previous })

  const next = votersAfter(input, previous, isChosen, applied)
  if (next === null) return none('waiting for other founders')
  const all = next.members.every(id => promises.has(id))
  if (input.recovery === null) {
    if (promised.filter(id => next.members.includes(id)).length < majority(next.members)) {
      return none('waiting for a majority of the members')
    }
    if (previous === null ? !all : !isQuorum(promised, previous, isChosen)) {
      return none('waiting for a majority of the members')
    }
    // If the previous coordinator promised without opening its view, nobody can ever read in that view.
    const mayBeOpen = previous !== null && (promises.get(previous.coordinator)?.installed ?? Infinity) >= previous.epoch
    if (previous?.leaseFree === true && mayBeOpen && !havePromised(promises, previous.members, forced)) {
      return none('waiting for members to connect')
    }
    // A membership change needs the promise of every previously live member, so that no lease outlives its grantors.
    if (
      applied !== null &&
      previous !== null &&
      !(
        havePromised(
          promises,
          previous.live.map(({ id }) => id),
          forced
        ) &&
        havePromised(
          promises,
          applied.add.map(({ id }) => id),
          []
        )
      )
    ) {
      return none('waiting for members to connect')
    }
  } else if (!all) return none('waiting for members to connect')

  const data = holders(next)
  const strict = isStrict(data.map(id => promises.get(id)?.minConsensus ?? data.length), input.keepsLeases)
  const complete = data.filter(id => promises.get(id)?.complete === true)
  const eligible = complete.filter(id => !input.without.includes(id))
  const mayBeLive = (id: MemberId): boolean =>
    previous === null || promise(input, id).caughtUp || liveSince(previous, id) !== null
  // A member cannot follow if the coordinator has truncated entries that it needs.
  const canFollow = (id: MemberId, coordinator: MemberId): boolean =>
    promise(input, id).committed >= promise(input, coordinator).base
  const liveUnder = (coordinator: MemberId): MemberId[] => eligible.filter(id => id === coordinator ||
    (mayBeLive(id) && canFollow(id, coordinator) && (strict || input.areConnected(id, coordinator))))

  const survivors = eligible.filter(id => previous !== null && isSurvivor(promise(input, id), liveSince(previous, id)))
  let coordinator: MemberId | undefined
  if (survivors.length > 0) {
    // Any survivor is safe. Prefer the one that keeps the most members live, then the one that reaches the most. Avoid
    // a coordinator that has just restarted, since it may crash whenever it leads. Remaining ties go to `preferred`,
    // then to the longest log, then to the current coordinator.
    const reach = (coordinator: MemberId): number =>
      liveUnder(coordinator).filter(id => id === coordinator || input.areConnected(id, coordinator)).length
    const hasRestarted = (id: MemberId): boolean =>
      id === previous?.coordinator && input.starts.get(id) !== previous.coordinatorStart
    coordinator = best(survivors, (a, b) => liveUnder(a).length - liveUnder(b).length ||
      reach(a) - reach(b) ||
      Number(hasRestarted(b)) - Number(hasRestarted(a)) ||
      Number(a === preferred) - Number(b === preferred) ||
      compareEntryIds(promise(input, a).end, promise(input, b).end) ||
      Number(a === previous?.coordinator) - Number(b === previous?.coordinator))
  } else if (mayElectNonSurvivor(input, previous)) {
    // Without a survivor, as in the first view, choose a member that holds everything known to be committed.
    const ahead = best(complete, (a, b) => promise(input, a).committed - promise(input, b).committed)
    const sure = eligible.filter(
      id => id === ahead || (ahead !== undefined && holdsAll(promise(input, id), promise(input, ahead)))
    )
    coordinator = best(sure, (a, b) => promise(input, a).installed - promise(input, b).installed ||
      compareEntryIds(promise(input, a).end, promise(input, b).end))
  }
  if (coordinator === undefined) return none('waiting for a member that is sure to hold everything')

  const live = liveUnder(coordinator)
  if (live.length < (input.liveMin ?? 0)) return none('waiting for members that keep up')
  const mayRise = all && (previous === null || !isAnyLeaving(previous, next.members, input.areConnected))
  const levels = mayRise
    ? upgradedVersions(previous, next.members.map(input.versionsOf))
    : { level: previous?.level ?? 1, schema: previous?.schema ?? 1 }
  return {
    waitMs: leaseWaitMs(promises, previous),
    view: {
      epoch,
      ...next,
      live: live.map(id => ({
        id,
        since: survivors.includes(id) && previous !== null ? liveSince(previous, id) as number : epoch
      })),
      coordinator,
      coordinatorStart: input.starts.get(coordinator) as number,
      ...levels,
      leaseFree: strict && all && next.witnesses.length === 0 && live.length === next.members.length
    }
  }
}

/**
 * Whether every member's `minConsensus` requires all others, so that no leases are needed. `keepsLeases` rules that out
 * for more than two members, where the others are a majority without any one of them.
 */
export function isStrict (minConsensus: readonly number[], keepsLeases = false): boolean {
  return !(keepsLeases && minConsensus.length > 2) && minConsensus.every(m => m >= minConsensus.length - 1)
}

/**
 * Whether a member is being removed, or a removed one is still connected. That blocks upgrades, because such a node
 * must still decode the new view.
 */
export function isAnyLeaving (
  previous: View,
  members: readonly MemberId[],
  areConnected: NextViewInput['areConnected']
): boolean {
  const isHere = (id: MemberId): boolean => members.some(member => areConnected(member, id))
  return (
    previous.members.some(id => !members.includes(id)) ||
    previous.before.some(id => !members.includes(id) && isHere(id))
  )
}

/** The level that an existing cluster with these members is to rise to. */
export function wantedLevel (versions: readonly ClusterVersions[]): number {
  return Math.max(AUTOMATIC_LEVEL, ...versions.map(({ wanted = 0 }) => wanted))
}

/** The versions to use once all members have promised. They never decrease. */
export function upgradedVersions (previous: View | null, versions: readonly ClusterVersions[]): ClusterVersions {
  const known = Math.min(...versions.map(({ level }) => level))
  const level = previous === null ? known : Math.max(previous.level, Math.min(known, wantedLevel(versions)))
  // A level 1 view cannot encode a schema.
  const schema = level === 1 ? 1 : Math.max(previous?.schema ?? 1, Math.min(...versions.map(({ schema }) => schema)))
  return { level, schema }
}

/**
 * True if a member that makes this promise holds everything that was committed before. `from`: see `LiveMember.since`.
 */
export function isSurvivor (
  { installed, intact, complete }: Pick<PromiseMessage, 'installed' | 'intact' | 'complete'>,
  from: number | null
): boolean {
  return from !== null && intact && complete && installed >= from
}

/**
 * Whether a member's log holds all that `other` knows to be committed. It must be long enough, and either end in the
 * same epoch or be aligned with a view at least as new as any that `other` knows.
 */
function holdsAll ({ end, installed }: PromiseMessage, other: PromiseMessage): boolean {
  return end.position >= other.committed && (end.epoch === other.end.epoch || installed >= other.known)
}

/** True for the first view, in a recovery, or if all members have promised and none is a survivor. */
function mayElectNonSurvivor ({ promises, recovery }: NextViewInput, previous: View | null): boolean {
  if (previous === null || recovery !== null) return true
  return (
    havePromised(promises, previous.members, []) &&
    ![...promises].some(([id, promise]) => isSurvivor(promise, liveSince(previous, id)))
  )
}

/**
 * The new view's voters; null without a previous view or founders. A membership change applies only to a view known to
 * be chosen: see `spec/protocol.md`, "Changing members".
 */
function votersAfter (
  input: NextViewInput,
  previous: View | null,
  isChosen: boolean,
  change: Change | null
): Voters | null {
  const { founding, recovery } = input
  if (previous === null) {
    if (founding === null) return null
    const { cluster, members, witnesses, names, seeder } = founding
    return { cluster, members, before: members, witnesses, names, seeder }
  }
  const { cluster, seeder } = previous
  if (recovery !== null) {
    return { cluster: recovery.cluster, before: recovery.members, seeder, ...among(previous, recovery.members) }
  }
  const before = isChosen ? previous.members : previous.before
  if (change === null) return { cluster, before, seeder, ...among(previous, previous.members) }
  const added = (id: MemberId): Change['add'][number] | undefined => change.add.find(joiner => joiner.id === id)
  const members = [
    ...previous.members.filter(id => !change.remove.includes(id)),
    ...change.add.map(({ id }) => id)
  ].sort()
  return {
    cluster,
    before,
    seeder,
    members,
    witnesses: members.filter(id => added(id)?.witness ?? previous.witnesses.includes(id)),
    names: members.map(id => added(id)?.name ?? nameOf(previous, id))
  }
}

function among (view: View, members: readonly MemberId[]): Pick<View, 'members' | 'witnesses' | 'names'> {
  return {
    members,
    witnesses: view.witnesses.filter(id => members.includes(id)),
    names: members.map(id => nameOf(view, id))
  }
}

/** How long a lease of a node that has not promised may last. One that has promised answers no more reads. */
function leaseWaitMs (promises: ReadonlyMap<MemberId, PromiseMessage>, previous: View | null): number {
  const someoneMay = previous !== null && ![...previous.members, ...previous.before].every(id => promises.has(id))
  const waits = [...promises.values()].flatMap(({ leases }) => leases)
    .filter(({ holder }) => holder === '' ? someoneMay : !promises.has(holder))
  // Cap the wait, so that a faulty report cannot block the cluster.
  return Math.min(LEASE_LEFT_MAX_MS, Math.max(0, ...waits.map(({ ms }) => ms)))
}

function newest (promises: ReadonlyMap<MemberId, PromiseMessage>): View | null {
  let newest: View | null = null
  for (const { accepted } of promises.values()) {
    if (accepted !== null && accepted.epoch > (newest?.epoch ?? 0)) newest = accepted
  }
  return newest
}

function havePromised (
  promises: ReadonlyMap<MemberId, PromiseMessage>,
  ids: readonly MemberId[],
  but: readonly MemberId[]
): boolean {
  return ids.every(id => promises.has(id) || but.includes(id))
}

function promise ({ promises }: NextViewInput, id: MemberId): PromiseMessage {
  return promises.get(id) as PromiseMessage
}

/** The maximum by `compare`; the first wins ties. */
function best (ids: readonly MemberId[], compare: (a: MemberId, b: MemberId) => number): MemberId | undefined {
  let found = ids[0]
  for (const id of ids) if (found !== undefined && compare(id, found) > 0) found = id
  return found
}
