import type { Expulsion } from './autopilot.ts'
import { AUTOPILOT_VERSION } from './autopilot.ts'
import type { Group, EntryId, MemberId } from './entry.ts'
import type { KeyRow } from './idempotency.ts'
import type { Lineage } from './lineage.ts'
import type { OriginRow } from './origins.ts'
import type { ReadSet } from './read-set.ts'
import type { View } from './view.ts'

/** What a founder brings along, before a cluster has formed. */
export interface Founding {
  readonly name: string
  /** It would only vote. */
  readonly witness: boolean
  /** So many nodes have to found a cluster together, at least; 0: not said. */
  readonly founders: number
  /** The members behind its configured addresses. */
  readonly required: readonly MemberId[]
  /** How many of its configured addresses have not answered yet. */
  readonly unresolved: number
  /** A digest of the user data that it holds; empty without data. */
  readonly data: string
  /** The founders to whom it is bound by a vow; empty if it is not. */
  readonly vowed: readonly MemberId[]
}

/** What a node says of itself that asks to become a member. */
export interface Joining {
  readonly name: string
  readonly witness: boolean
  /** The name or id of a member that is gone for good, whose place it takes; empty if none. */
  readonly replaces: string
}

/** A member to be removed. */
export interface Removal {
  readonly id: MemberId
  /** A person says that it is down for good. */
  readonly force: boolean
}

/** Why a node does not become a member, or a member is not removed. The numbers are those of the wire. */
export const denials = {
  /** Another member has the name of the node that would join. */
  name: 0,
  /** The member whose place it would take is alive. */
  alive: 1,
  /** There is no member whose place it could take. */
  unknown: 2,
  /** No more members are possible. */
  full: 3,
  /** No live member with the data would be left. */
  last: 4,
  /** Fewer members would be left than a minConsensus asks for. */
  consensus: 5,
  /** It does not answer, and this view excludes no member without its promise. */
  down: 6,
  /** It has forgotten what it has acknowledged: an old copy of its disk was put back. */
  stale: 7
} as const
export type Denial = keyof typeof denials

/** Where a member stands: the first message of each session, and sent again when it changes. */
export interface StatusMessage {
  readonly type: 'status'
  /** The highest epoch promised. */
  readonly promised: number
  /** The newest view known to be chosen; null if none. */
  readonly view: View | null
  /** The epoch of the newest view installed (or opened, as coordinator); 0 if none. */
  readonly installed: number
  /** With whom it has sessions, sorted; at most 64. */
  readonly connected: readonly MemberId[]
  /** How many peers must hold a write beside one node; `ALL_OTHERS`: all others that hold the data. */
  readonly minConsensus: number
  /** It is not live in the newest view that it knows, and has all of the log that was committed a moment ago. */
  readonly caughtUp: boolean
  /** False while it can take no part in a view: its store does not get on, or it is about to stop. */
  readonly fit: boolean
  /** Null once it belongs to a cluster, or if it founds none. */
  readonly founding: Founding | null
  /** Null unless it belongs to a cluster of which it is no member yet. */
  readonly joining: Joining | null
  /** Whose removal it asks for; its own id: it wants to leave. */
  readonly removing: readonly Removal[]
  /** With these members alone, it would go on as a new cluster; empty if not. Sorted. */
  readonly recovering: readonly MemberId[]
}

/** What an acceptor knows of a lease that it has granted. */
export interface LeaseLeft {
  /** Empty: any member. */
  readonly holder: MemberId
  /** What is left of it, in milliseconds, rounded up. */
  readonly ms: number
}

/** Tells the state of a member at its promise, see `lib/core/views/next-view.ts`. */
export interface PromiseMessage {
  readonly type: 'promise'
  readonly epoch: number
  /** The newest view accepted; null if none. */
  readonly accepted: View | null
  /** The epoch of the newest view known to be chosen; 0 if none. */
  readonly known: number
  /** The epoch of the newest view installed; 0 if none. */
  readonly installed: number
  /** False if a crash may have taken what this log held when that view was installed. */
  readonly intact: boolean
  /** False while a copy is under way: the data and the log cannot be used. */
  readonly complete: boolean
  readonly caughtUp: boolean
  readonly minConsensus: number
  /** The end of its log, durable. */
  readonly end: EntryId
  /** Where its log begins: the last position that was truncated. */
  readonly base: number
  /** Everything up to here is committed, and in its log or its data. */
  readonly committed: number
  readonly leases: readonly LeaseLeft[]
}

/** The last position of each epoch in a log beyond `base`, oldest first. */
export interface LogOutline {
  /** A position that is certainly committed. */
  readonly base: number
  readonly runs: readonly EntryId[]
}

/** An owner of keys that the coordinator has not answered for so long. */
export interface Silence {
  readonly origin: number
  readonly ms: number
}

/** From this version of a session on, there are SILENT, NOTED, and the predecessor in LEAD. */
export const SILENT_VERSION = 3

/** Goes before the first STATUS of a session, and before each STATUS that follows a change of it. */
export interface AutopilotMessage {
  readonly type: 'autopilot'
  readonly members: number
  /** The sender is shutting down, and waits to be removed if the cluster can spare it. */
  readonly closing: boolean
  readonly expulsions: readonly Expulsion[]
}

/** From this version of a session on, there are PACE and learners. */
export const LEARNER_VERSION = 4

/** What a member reports of how it keeps up. */
export interface PaceReport {
  /** Its options allow the others to demote it. */
  readonly isDemotable: boolean
  /** It was demoted, and serves its callers through the live members. */
  readonly isLearner: boolean
  /** The longest recent pause of its process, in milliseconds; 0 if there was none. */
  readonly pauseMs: number
  readonly hasSlowDisk: boolean
}

/** What holds for a member that has sent no PACE in its session. */
export const defaultPace: PaceReport = { isDemotable: true, isLearner: false, pauseMs: 0, hasSlowDisk: false }

export type Message =
  | StatusMessage
  | AutopilotMessage
  /**
   * The versions of the application's data that the sender can read and write. Goes before the first STATUS, if there
   * are others than version 1.
   */
  | { readonly type: 'schema', readonly newest: number, readonly oldest: number }
  /** The sender asks the cluster to rise to this level, for as long as this session lasts. */
  | { readonly type: 'rise', readonly level: number }
  | PromiseMessage
  /**
   * Asks for the promise of epoch `epoch`. `known`: the epoch of the newest view that the proposer knows to be chosen,
   * 0 if none. `without`: live members that the proposer means to exclude. `recover`: on the word of a person, a new
   * cluster of these members alone.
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
  /** Not given. The status that goes before it says why. */
  | { readonly type: 'refuse', readonly epoch: number }
  /** Asks those that have promised to accept the view. */
  | { readonly type: 'accept', readonly view: View }
  /** Accepted, durably. */
  | { readonly type: 'accepted', readonly epoch: number }
  /**
   * The view is chosen: from the proposer to the member whose log it goes on with. Nothing commits in it before
   * `waitMs` have passed: so long a lease of an excluded member may last. `predecessor`: the epoch of the view
   * that it goes on from, if that is not the epoch right before.
   */
  | { readonly type: 'lead', readonly view: View, readonly waitMs: number, readonly predecessor?: number }
  /**
   * The joining of the node that this goes to (`id` is its own), or a removal that it asked for, is not possible; or it
   * may not take part.
   */
  | { readonly type: 'deny', readonly id: MemberId, readonly why: Denial }
  /** From the coordinator that has opened the view. */
  | { readonly type: 'view', readonly view: View }
  /** Asks the coordinator for what this log lacks. `intact`: all that it ever acknowledged is in it. */
  | { readonly type: 'follow', readonly epoch: number, readonly outline: LogOutline, readonly intact: boolean }
  /**
   * The answer: keep the log up to `common`; the view is installed once the log reaches `openEnd`, and holds everything
   * that was ever acknowledged once it reaches `end`. PREPAREs from `common` + 1 follow.
   */
  | {
    readonly type: 'align'
    readonly epoch: number
    readonly common: number
    readonly commonEpoch: number
    readonly openEnd: number
    readonly end: number
  }
  /** Phase one. `committed` is the point reached in this epoch, 0 before that; so is that of COMMIT. */
  | { readonly type: 'prepare', readonly epoch: number, readonly committed: number, readonly group: Group }
  /** A yes vote for everything up to `end`, if `installed`; else only a receipt. */
  | { readonly type: 'ack', readonly epoch: number, readonly end: number, readonly installed: boolean }
  /** Phase two, where no PREPARE carries it. */
  | { readonly type: 'commit', readonly epoch: number, readonly committed: number }
  /** An origin starts: asks for an id. */
  | { readonly type: 'register', readonly epoch: number, readonly start: number }
  /** Consecutive numbers from `first` under one id. */
  | {
    readonly type: 'submit'
    readonly epoch: number
    readonly origin: number
    readonly first: number
    readonly writes: readonly SubmittedWrite[]
  }
  /**
   * A number that shall become a skip if it has no position yet. From another member than its origin: if that one
   * cannot submit it any more.
   */
  | { readonly type: 'withdraw', readonly epoch: number, readonly origin: number, readonly number: number }

  /**
   * Regularly to every peer. `epoch`: asks for a lease in this epoch, unless 0. `sent` is the sender's clock, in
   * milliseconds. `applied`: all up to there is applied durably. `clock`: from level 2 on.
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
  /** Sent when it changes. */
  | ({ readonly type: 'pace' } & PaceReport)
  /** A member that is not live asks any that is for the committed log after the common prefix. */
  | { readonly type: 'fetch', readonly outline: LogOutline }
  /** The answer. Everything beyond `common` is to be cut; `truncated`: the log does not reach back so far, copy. */
  | {
    readonly type: 'fetched'
    readonly common: number
    readonly commonEpoch: number
    readonly committed: number
    readonly truncated: boolean
    readonly groups: readonly Group[]
  }
  /**
   * Asks for a copy of the data: for its beginning (null), or the chunk after a key, at a state of `applied` or later.
   */
  | { readonly type: 'copy', readonly after: Uint8Array | null, readonly applied: number }
  /** The beginning of a copy: the log name, and the tables of origins and keys with which it starts. */
  | {
    readonly type: 'snapshot'
    readonly base: EntryId
    readonly seeded: boolean
    readonly rows: ReadonlyArray<readonly [number, OriginRow]>
    readonly keys: ReadonlyArray<readonly [number, KeyRow]>
    readonly lineage: Lineage
  }
  /**
   * All entries after key `after` up to `through` (null: to the end of the data), each as it was at some position
   * between `applied`, what the asker had applied when it asked, and `high`. `left`: about how many bytes of data
   * follow; 0 if that is not known.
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
  /** Empty: this store cannot give one. */
  | { readonly type: 'digest', readonly position: number, readonly digest: string }
  /** An observer or a learner asks for a position that covers everything acknowledged before, on any node. */
  | { readonly type: 'readIndex', readonly number: number }
  /** The answer: that position is committed. */
  | { readonly type: 'index', readonly number: number, readonly position: number }
  /** From an origin that owns keys: it is there at `sent`, by its clock; or, with `ends`, it stops. */
  | {
    readonly type: 'renew'
    readonly epoch: number
    readonly origin: number
    readonly sent: number
    readonly ends: boolean
  }
  /** The answer, to that start of this node: at that time, it owned its keys. */
  | { readonly type: 'renewed', readonly node: MemberId, readonly origin: number, readonly sent: number }
  /** From the coordinator to the live members: all owners that are silent. Reports are numbered in each epoch. */
  | { readonly type: 'silent', readonly epoch: number, readonly number: number, readonly owners: readonly Silence[] }
  /** The answer: this report has replaced those before. */
  | { readonly type: 'noted', readonly epoch: number, readonly number: number }
  /**
   * From a member to the coordinator: what an observer has sent that reaches only the member, with the start of its
   * session there.
   */
  | { readonly type: 'relay', readonly node: MemberId, readonly start: number, readonly message: RelayedMessage }
  /** The answer: a message of this observer was not taken. */
  | { readonly type: 'unrelayed', readonly node: MemberId }

/** What may be relayed. */
export type RelayedMessage = Extract<Message, { readonly type: 'register' | 'submit' | 'withdraw' | 'renew' }>

/** The epoch of the view that it belongs to; null: none. */
export function epochOf (message: Message): number | null {
  if (message.type === 'relay') return message.message.epoch
  return 'epoch' in message ? message.epoch : null
}

/** Which level a node has to know to read this message. */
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

/** Only members may send these. From other nodes, they are late, or early, and are ignored. */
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
 * A user's write; one of the data that a founder brought along; the mark that ends those. The numbers are those of the
 * wire.
 */
export const submissionKinds = { write: 0, seeded: 1, seed: 2 } as const
export type SubmissionKind = keyof typeof submissionKinds

export interface SubmittedWrite {
  readonly body: Uint8Array
  readonly kind: SubmissionKind
  /** Under which its caller may repeat it; empty if none. */
  readonly key?: string
  /** Of a transaction, from level 2 on: it enters the log only as long as this holds. */
  readonly reads?: ReadSet
  /** Some of its keys belong to its origin, which may be silent for so long, in milliseconds. From level 2 on. */
  readonly sessionMs?: number
}

/** What a member tells of its clocks, with its heartbeats. */
export interface ClockReading {
  readonly wall: number
  /** The age of the log, as it reckons. */
  readonly age: number
}
