import type { Expulsion } from './autopilot.ts'
import { AUTOPILOT_VERSION } from './autopilot.ts'
import type { Group, EntryId, MemberId } from './entry.ts'
import type { KeyRow } from './idempotency.ts'
import type { Lineage } from './lineage.ts'
import type { OriginRow } from './origins.ts'
import type { ReadSet } from './read-set.ts'
import type { View } from './view.ts'

/** A founder's configuration and state, before a cluster has formed. */
export interface Founding {
  readonly name: string
  readonly witness: boolean
  /** The minimum number of founders; 0 if unspecified. */
  readonly founders: number
  /** The ids of the founder's configured peers. */
  readonly required: readonly MemberId[]
  /** How many configured addresses have not answered yet. */
  readonly unresolved: number
  /** A digest of the founder's user data; empty without data. */
  readonly data: string
  /** The founders that a promise binds this node to; empty if none. */
  readonly vowed: readonly MemberId[]
}

/** A node's request to become a member. */
export interface Joining {
  readonly name: string
  readonly witness: boolean
  /** The name or id of the dead member to replace; empty if none. */
  readonly replaces: string
}

export interface Removal {
  readonly id: MemberId
  /** Whether the operator declares the member permanently down. */
  readonly force: boolean
}

/** Why a node does not become a member, or a member is not removed. The numbers are those of the wire. */
export const denials = {
  /** Another member has the name of the node that would join. */
  name: 0,
  /** The member to replace is alive. */
  alive: 1,
  /** The member to replace does not exist. */
  unknown: 2,
  /** No more members are possible. */
  full: 3,
  /** No live member with the data would be left. */
  last: 4,
  /** Fewer members would be left than a minConsensus asks for. */
  consensus: 5,
  /** The member is unreachable, and a lease-free view needs its promise. */
  down: 6,
  /** The node has lost acknowledged entries: its disk was restored from an old copy. */
  stale: 7
} as const
export type Denial = keyof typeof denials

/** A node's state, sent when a session begins and on each change. */
export interface StatusMessage {
  readonly type: 'status'
  /** The highest epoch promised. */
  readonly promised: number
  /** The newest view known to be chosen; null if none. */
  readonly view: View | null
  /** The epoch of the newest view installed (or opened, as coordinator); 0 if none. */
  readonly installed: number
  /** The sender's connected peers, plus flags (see `markOf()`). Sorted; at most 64. */
  readonly connected: readonly MemberId[]
  /** How many peers must hold the sender's writes, or `ALL_OTHERS`. */
  readonly minConsensus: number
  /** Whether the sender, while not live, has fetched all of the recently committed log. */
  readonly caughtUp: boolean
  /** False if the sender is stopping or removed, or its store has stalled. */
  readonly fit: boolean
  /** Null unless the sender is trying to found a cluster. */
  readonly founding: Founding | null
  /** Null unless the sender is waiting to become a member. */
  readonly joining: Joining | null
  /** The removals that the sender requests, possibly including its own. */
  readonly removing: readonly Removal[]
  /** The survivors passed to `recover()` on the sender, sorted; otherwise empty. */
  readonly recovering: readonly MemberId[]
}

/** The remaining time of a lease that an acceptor has granted. */
export interface LeaseLeft {
  /** Empty if any member may hold the lease. */
  readonly holder: MemberId
  /** The remaining time, rounded up. */
  readonly ms: number
}

/** A Paxos promise, with the state that `lib/core/views/next-view.ts` needs. */
export interface PromiseMessage {
  readonly type: 'promise'
  readonly epoch: number
  /** The newest view accepted; null if none. */
  readonly accepted: View | null
  /** The epoch of the newest view known to be chosen; 0 if none. */
  readonly known: number
  /** The epoch of the newest view installed; 0 if none. */
  readonly installed: number
  /** False if a crash may have lost acknowledged entries. */
  readonly intact: boolean
  /** False without usable data: on a witness, or while a snapshot transfer is due or running. */
  readonly complete: boolean
  readonly caughtUp: boolean
  readonly minConsensus: number
  /** The sender's last durable entry. */
  readonly end: EntryId
  /** The sender's last truncated position. */
  readonly base: number
  /** The sender's commit point. */
  readonly committed: number
  readonly leases: readonly LeaseLeft[]
}

/** The last position of each epoch in a log beyond `base`, oldest first. */
export interface LogOutline {
  /** A position that is certainly committed. */
  readonly base: number
  readonly runs: readonly EntryId[]
}

/** An owner of ephemeral keys whose session has not been renewed for `ms`. */
export interface Silence {
  readonly origin: number
  readonly ms: number
}

/** The first session version with SILENT, NOTED, and LEAD's `predecessor`. */
export const SILENT_VERSION = 3

/** The sender's autopilot state. Sent before a session's first STATUS, and whenever the state changes. */
export interface AutopilotMessage {
  readonly type: 'autopilot'
  readonly members: number
  /** The sender is shutting down, and waits to be removed if the cluster can spare it. */
  readonly closing: boolean
  readonly expulsions: readonly Expulsion[]
}

/** The first session version with PACE and learners. */
export const LEARNER_VERSION = 4

/** A member's report on its own slowness. */
export interface PaceReport {
  /** Whether the member's options allow its demotion. */
  readonly isDemotable: boolean
  /** Whether the member is currently demoted. */
  readonly isLearner: boolean
  /** The member's longest recent process pause; 0 if none. */
  readonly pauseMs: number
  readonly hasSlowDisk: boolean
}

/** The report assumed until a member sends PACE. */
export const defaultPace: PaceReport = { isDemotable: true, isLearner: false, pauseMs: 0, hasSlowDisk: false }

export type Message =
  | StatusMessage
  | AutopilotMessage
  /**
   * The versions of the application's data that the sender can read and write. Precedes the first STATUS, unless the
   * sender supports only version 1.
   */
  | { readonly type: 'schema', readonly newest: number, readonly oldest: number }
  /** The sender asks the cluster to rise to this level, for as long as this session lasts. */
  | { readonly type: 'rise', readonly level: number }
  | PromiseMessage
  /**
   * Requests a promise for `epoch`. `known`: the proposer's newest chosen epoch, or 0. `without`: the live members to
   * exclude. `recover`: whether these members form a new cluster by `recover()`.
   */
  | {
    readonly type: 'propose'
    readonly epoch: number
    readonly known: number
    readonly cluster: string
    readonly members: readonly MemberId[]
    readonly without: readonly MemberId[]
    readonly recover: boolean
  }
  /** Refuses a promise. The preceding STATUS shows why. */
  | { readonly type: 'refuse', readonly epoch: number }
  /** Paxos phase 2: asks the nodes that promised to accept the view. */
  | { readonly type: 'accept', readonly view: View }
  /** Confirms that the view is durably accepted. */
  | { readonly type: 'accepted', readonly epoch: number }
  /**
   * Asks the coordinator of a chosen view to open it. Nothing commits for `waitMs`, while excluded members may hold
   * leases. `predecessor` is the previous view's epoch; it defaults to `view.epoch - 1`.
   */
  | { readonly type: 'lead', readonly view: View, readonly waitMs: number, readonly predecessor?: number }
  /** Denies the recipient's request to join or follow (`id` is its own), or to remove member `id`. */
  | { readonly type: 'deny', readonly id: MemberId, readonly why: Denial }
  /** The coordinator announces that it has opened the view. */
  | { readonly type: 'view', readonly view: View }
  /**
   * Asks the coordinator for missing entries. `intact`: whether the sender still has every entry that it acknowledged.
   */
  | { readonly type: 'follow', readonly epoch: number, readonly outline: LogOutline, readonly intact: boolean }
  /**
   * Answers FOLLOW: keep the log up to `common`. The view is installed once the log reaches `openEnd`, and nothing
   * acknowledged is missing once it reaches `end`. PREPAREs from `common` + 1 follow.
   */
  | {
    readonly type: 'align'
    readonly epoch: number
    readonly common: number
    readonly commonEpoch: number
    readonly openEnd: number
    readonly end: number
  }
  /** Phase 1. As in COMMIT, `committed` is this epoch's commit point, initially 0. */
  | { readonly type: 'prepare', readonly epoch: number, readonly committed: number, readonly group: Group }
  /** A yes vote for everything up to `end`, if `installed`; else only a receipt. */
  | { readonly type: 'ack', readonly epoch: number, readonly end: number, readonly installed: boolean }
  /** Phase 2, unless a PREPARE carries the commit point. */
  | { readonly type: 'commit', readonly epoch: number, readonly committed: number }
  /** Requests an origin id for this incarnation. */
  | { readonly type: 'register', readonly epoch: number, readonly start: number }
  /** Submits an origin's writes, numbered consecutively from `first`. */
  | {
    readonly type: 'submit'
    readonly epoch: number
    readonly origin: number
    readonly first: number
    readonly writes: readonly SubmittedWrite[]
  }
  /** Cancels a write that has no position yet. Other nodes may do so only once its origin cannot submit it. */
  | { readonly type: 'withdraw', readonly epoch: number, readonly origin: number, readonly number: number }

  /**
   * Sent regularly between non-observers. `epoch`: asks for a lease in this epoch, unless 0. `sent` is the sender's
   * clock, in milliseconds. `applied` is its durably applied position. `clock` is sent from level 2 on.
   */
  | {
    readonly type: 'heartbeat'
    readonly epoch: number
    readonly sent: number
    readonly applied: number
    readonly clock?: ClockReading
  }
  /** Grants the lease that was asked for at `sent`, counted from there. */
  | { readonly type: 'grant', readonly epoch: number, readonly sent: number }
  | ({ readonly type: 'pace' } & PaceReport)
  /** Asks a live member for the committed log after the common prefix. */
  | { readonly type: 'fetch', readonly outline: LogOutline }
  /** Answers FETCH: `groups` replace the log after `common`. If `truncated`, a snapshot is needed. */
  | {
    readonly type: 'fetched'
    readonly common: number
    readonly commonEpoch: number
    readonly committed: number
    readonly truncated: boolean
    readonly groups: readonly Group[]
  }
  /** Requests a snapshot's header (`after` is null) or next chunk, at position `applied` or later. */
  | { readonly type: 'copy', readonly after: Uint8Array | null, readonly applied: number }
  /** A snapshot's header: its base entry, origins and idempotency keys. */
  | {
    readonly type: 'snapshot'
    readonly base: EntryId
    readonly seeded: boolean
    readonly rows: ReadonlyArray<readonly [number, OriginRow]>
    readonly keys: ReadonlyArray<readonly [number, KeyRow]>
    readonly lineage: Lineage
  }
  /**
   * A snapshot chunk: the keys in (`after`, `through`], or to the end if `through` is null. Each value dates from a
   * position between the requested `applied` and `high`. `left` estimates the remaining bytes; 0 if unknown.
   */
  | {
    readonly type: 'chunk'
    readonly after: Uint8Array
    readonly through: Uint8Array | null
    readonly applied: number
    readonly high: number
    readonly left: number
    readonly entries: ReadonlyArray<readonly [Uint8Array, Uint8Array]>
  }
  /** Asks for a digest of the data at `applied` or later. */
  | { readonly type: 'verify', readonly applied: number }
  /** The digest will be of this position: apply exactly that far. */
  | { readonly type: 'verifying', readonly position: number }
  /** `digest` is empty if the store cannot compute one. */
  | { readonly type: 'digest', readonly position: number, readonly digest: string }
  /** An observer or a learner asks for a position that covers everything acknowledged before, on any node. */
  | { readonly type: 'readIndex', readonly number: number }
  /** Answers READ INDEX with a committed position. */
  | { readonly type: 'index', readonly number: number, readonly position: number }
  /** Renews the session of an origin's ephemeral keys, or `ends` it. `sent` is the sender's clock. */
  | {
    readonly type: 'renew'
    readonly epoch: number
    readonly origin: number
    readonly sent: number
    readonly ends: boolean
  }
  /** Answers RENEW: the origin still owned its keys at `sent`. */
  | { readonly type: 'renewed', readonly node: MemberId, readonly origin: number, readonly sent: number }
  /** From the coordinator to the live members: all owners that are silent. Reports are numbered in each epoch. */
  | { readonly type: 'silent', readonly epoch: number, readonly number: number, readonly owners: readonly Silence[] }
  /** Acknowledges a SILENT report, which replaces earlier ones. */
  | { readonly type: 'noted', readonly epoch: number, readonly number: number }
  /** Forwards an observer's message to the coordinator. `start` is the observer's incarnation. */
  | { readonly type: 'relay', readonly node: MemberId, readonly start: number, readonly message: RelayedMessage }
  /** The coordinator refused a message relayed for this observer. */
  | { readonly type: 'unrelayed', readonly node: MemberId }

export type RelayedMessage = Extract<Message, { readonly type: 'register' | 'submit' | 'withdraw' | 'renew' }>

export function epochOf (message: Message): number | null {
  if (message.type === 'relay') return message.message.epoch
  return 'epoch' in message ? message.epoch : null
}

/** The protocol level needed to decode this message. */
export function levelOf (message: Message): number {
  if (message.type === 'relay') return levelOf(message.message)
  if (message.type === 'submit') {
    return message.writes.some(({ reads, sessionMs }) => reads !== undefined || sessionMs !== undefined) ? 2 : 1
  }
  if (message.type === 'rise') return 3
  if (message.type === 'autopilot') return AUTOPILOT_VERSION
  if (message.type === 'pace') return LEARNER_VERSION
  if (message.type === 'silent' || message.type === 'noted') return SILENT_VERSION
  if (message.type === 'renew' || message.type === 'renewed') return 2
  const view = message.type === 'promise' ? message.accepted : 'view' in message ? message.view : null
  return view?.level ?? 1
}

/** Ignored from non-members, as late or early. Observers are checked against `allowedFromObservers` instead. */
export const membersOnly: ReadonlySet<Message['type']> = new Set([
  'follow',
  'ack',
  'register',
  'submit',
  'withdraw',
  'relay',
  'unrelayed'
])
/** Observers may send only these: they take no part in agreement. */
export const allowedFromObservers: ReadonlySet<Message['type']> = new Set([
  'status',
  'register',
  'submit',
  'withdraw',
  'renew',
  'heartbeat',
  'fetch',
  'copy',
  'verify',
  'readIndex'
])

/**
 * `write` is a user's write, `seed` carries a founder's initial data, and `seeded` ends those. The numbers are wire
 * codes.
 */
export const submissionKinds = { write: 0, seeded: 1, seed: 2 } as const
export type SubmissionKind = keyof typeof submissionKinds

export interface SubmittedWrite {
  readonly body: Uint8Array
  readonly kind: SubmissionKind
  /** The idempotency key; empty if none. */
  readonly key?: string
  /** A transaction's reads, which must be unchanged for it to commit. From level 2 on. */
  readonly reads?: ReadSet
  /** The origin's session timeout, if the write has ephemeral keys. From level 2 on. */
  readonly sessionMs?: number
}

/** A member's clocks, as sent in heartbeats. */
export interface ClockReading {
  readonly wall: number
  /** The sender's estimate of the log's age. */
  readonly age: number
}
