import type { AutopilotEffect } from './autopilot.ts'
import type { Entry, Group, EntryId, MemberId } from './entry.ts'
import type { Denial, Message, SubmittedWrite } from './messages.ts'
import type { KeyRow } from './idempotency.ts'
import type { Lineage } from './lineage.ts'
import type { OriginRow } from './origins.ts'
import type { Unconfirmed } from './unconfirmed.ts'
import type { View, EpochPromise } from './view.ts'

/**
 * Something to be made durable, as one atomic step. Steps are executed in the order of their ids; several may be
 * executed as one. A message that depends on a durable step is emitted only after the `persisted` input.
 */
export interface Persist {
  readonly groups: readonly Group[]
  /** The log up to this name is kept, and the rest is deleted, before `groups` are appended. */
  readonly cut: EntryId | null
  readonly vow: EpochPromise | null
  readonly accepted: View | null
  readonly view: View | null
  /** The log up to this name is not needed any more; the name is kept. */
  readonly truncate: EntryId | null
  /** A copy begins: the whole log is deleted, and the state of the replicator is this. The data follow in chunks. */
  readonly reset: {
    readonly base: EntryId
    readonly seeded: boolean
    readonly rows: ReadonlyArray<readonly [number, OriginRow]>
    readonly keys: ReadonlyArray<readonly [number, KeyRow]>
    readonly lineage: Lineage
  } | null
  /** The copy is complete. */
  readonly copied: boolean
  /** The mark of an unconfirmed copy is stored, or deleted (null). Absent: it stays as it is. */
  readonly unconfirmed?: Unconfirmed | null
}

/** How far a copy of the data has come. */
export interface CopyState {
  /** All keys up to this one are copied; empty at the beginning; null at the end. */
  readonly after: Uint8Array | null
  /** The data are consistent once everything up to here is applied. */
  readonly high: number
}

/** Why a write was rejected. */
export type Rejection =
  | 'timeout'
  | 'withdrawn'
  | 'seeded'
  | 'differs'
  | 'conflict'
  | 'crowded'
  | 'ended'
  | 'unreachable'
  | 'copied'
  | 'closed'
  | 'failed'

export type Settlement =
  /** `repeated`: it had committed before, under the same key. */
  | { readonly outcome: 'committed', readonly repeated?: true }
  | { readonly outcome: 'aborted' | 'unknown', readonly why: Rejection, readonly transaction: string | null }

export interface WriteCall {
  /** Comes back in its settlement. */
  readonly ticket: number
  readonly write: SubmittedWrite
  readonly seed: boolean
  readonly deadline: number
  /** The write is not submitted before the read with this number is issued, because that read must not see it. */
  readonly afterRead?: number
}

export type Effect =
  | { readonly type: 'persist', readonly id: number, readonly persist: Persist }
  | { readonly type: 'send', readonly to: MemberId, readonly message: Message }
  /**
   * Apply these entries, in order, in one atomic batch with `rows` (those of the table of origins that changed, null
   * where one left), the rows of the keys of these entries, without those of the positions `gone`, `through` and
   * `seeded`. The next apply comes only after the `applied` input.
   */
  | {
    readonly type: 'apply'
    readonly groups: readonly Group[]
    readonly through: number
    readonly epoch: number
    readonly rows: ReadonlyMap<number, OriginRow | null>
    readonly gone: readonly number[]
    readonly lineage: Lineage
    readonly seeded: boolean
  }
  /**
   * Write a chunk of a copy: the keys after `after` up to `through` become exactly `entries`; `copy` is stored with
   * them. Like an apply, and never beside one; `restored` follows.
   */
  | {
    readonly type: 'restore'
    readonly after: Uint8Array
    readonly through: Uint8Array | null
    readonly entries: ReadonlyArray<readonly [Uint8Array, Uint8Array]>
    readonly copy: CopyState
  }
  /** Try to replace all data by an image of a member, at `applied` or later. Like a restore; `imaged` follows. */
  | { readonly type: 'image', readonly from: MemberId, readonly applied: number }
  /** Settle the caller of the write that was submitted with this ticket. */
  | { readonly type: 'settle', readonly ticket: number, readonly settlement: Settlement }
  /** Read about `bytes` of groups from the log, beginning with the one that holds `from`, for the `loaded` input. */
  | { readonly type: 'load', readonly to: MemberId, readonly from: number, readonly bytes: number }
  /** Read the user's entries after a key, up to `bytes`, for the `chunk` input. */
  | { readonly type: 'chunk', readonly to: MemberId, readonly after: Uint8Array, readonly bytes: number }
  /** Digest the user's data as they are in this very turn, for the `digested` input. */
  | { readonly type: 'digest', readonly position: number }
  /** The data differ from those of other members at the same position: the node stops. */
  | { readonly type: 'diverged', readonly position: number, readonly peer: MemberId }
  /** The peer broke the protocol, or cannot be served: end its session. `isFault`: false if it is not the peer's. */
  | { readonly type: 'disconnect', readonly peer: MemberId, readonly reason: string, readonly isFault?: boolean }
  /** This node's request to join, or to have a member removed, is refused; or it may not take part. */
  | { readonly type: 'denied', readonly id: MemberId, readonly why: Denial }
  | AutopilotEffect
  /** The cluster goes on without this node, for good. */
  | { readonly type: 'removed' }
  /**
   * This node cannot belong to the cluster that it has reached: it holds data of its own, or it has another role there.
   */
  | { readonly type: 'refused', readonly why: 'hasData' | 'role' | 'schema' }
  /** Founders hold different data, or have one name: no cluster is formed until a person decides. */
  | { readonly type: 'conflict', readonly of: 'names' | 'data', readonly why: string }

export type Input =
  /** A session is up. Its peer's messages follow in order, until `down`. `observer`: the peer is only that. */
  | {
    readonly type: 'up'
    readonly peer: MemberId
    readonly start: number
    readonly level: number
    readonly observer?: boolean
  }
  /** `byPeer`: the other side has closed or reset the connection, as it does when its process ends. */
  | { readonly type: 'down', readonly peer: MemberId, readonly byPeer?: boolean }
  | { readonly type: 'message', readonly from: MemberId, readonly message: Message }
  /**
   * All persists up to this id are durable. `applied`: what had been applied when the last synced write began is on
   * stable storage, too.
   */
  | { readonly type: 'persisted', readonly id: number, readonly applied: number }
  | { readonly type: 'applied', readonly through: number }
  | { readonly type: 'restored' }
  /** So many bytes of an image have arrived. */
  | { readonly type: 'imaging', readonly done: number, readonly total: number }
  /** The data are those of the image, which is of position `high`. Null: they are as before. */
  | {
    readonly type: 'imaged'
    readonly from: MemberId
    readonly image: { readonly high: number, readonly isUnconfirmed: boolean } | null
  }
  /** The receiver of an image needs the log after this position. Infinity: none does. */
  | { readonly type: 'pin', readonly position: number }
  | {
    readonly type: 'chunk'
    readonly to: MemberId
    readonly after: Uint8Array
    readonly through: Uint8Array | null
    readonly left: number
    readonly entries: ReadonlyArray<readonly [Uint8Array, Uint8Array]>
  }
  /** Empty: this store cannot give one. */
  | { readonly type: 'digested', readonly position: number, readonly digest: string }
  | { readonly type: 'loaded', readonly to: MemberId, readonly from: number, readonly groups: readonly Group[] }
  /** These writes were called here, in this order. */
  | { readonly type: 'writes', readonly calls: readonly WriteCall[] }
  /** No apply up to this position is deferred. Infinity: none at all. */
  | { readonly type: 'demand', readonly through: number }
  /** This node's reads up to this number have reached the store: see `WriteCall.afterRead`. */
  | { readonly type: 'issued', readonly number: number }
  /** Whether a scrub has found this node's data wrong: then it is not readable, but takes part as before. */
  | { readonly type: 'damaged', readonly isOn: boolean }
  /** Truncates the log at this end of a group, if all live members have durably applied it by now. */
  | { readonly type: 'truncate', readonly position: number }
  /** A comparison of all data has confirmed the copy that had this mark when it began. */
  | { readonly type: 'confirmed', readonly mark: Unconfirmed }
  /** A call of `sync()` on an observer waits until `synced` reaches this number. Numbers rise. */
  | { readonly type: 'sync', readonly number: number }
  /** Reads up to this number wait. A learner may answer them once `confirmedRead` reaches it. Numbers rise. */
  | { readonly type: 'read', readonly number: number }
  /** A caller asks what became of this write: if its origin cannot submit it any more, it is withdrawn. */
  | { readonly type: 'question', readonly origin: number, readonly number: number }
  /** These keys were due when everything up to `position` was applied. */
  | { readonly type: 'due', readonly position: number, readonly keys: readonly Uint8Array[] }
  /** A feature needs this level: the cluster is to rise once all members can. */
  | { readonly type: 'rise', readonly level: number }
  /** This node is about to stop: its own keys can go. */
  | { readonly type: 'resign' }
  /** This node is about to stop: autopilot removes it if the cluster can spare it. */
  | { readonly type: 'closing' }
  /** What is known of the configured peers. */
  | { readonly type: 'peers', readonly required: readonly MemberId[], readonly unresolved: number }
  /** A member is to be removed, or (not wanted) need not be any more. */
  | { readonly type: 'remove', readonly id: MemberId, readonly force: boolean, readonly wanted: boolean }
  /**
   * On the word of a person: these members, this node included, go on as a new cluster, with this id if this node
   * proposes it.
   */
  | { readonly type: 'recover', readonly members: readonly MemberId[], readonly cluster: string }
  /** Peers without which nothing commits have failed for good: waiting writes reject. */
  | { readonly type: 'unreachable' }
  /**
   * Several times a second. `receiving`: peers from which more of a message has come since the last, but not yet all of
   * it. `lateMs`: how long after it was due.
   */
  | { readonly type: 'tick', readonly receiving?: readonly MemberId[], readonly lateMs?: number }
  /** The end of a turn of the event loop. With `last`, no new entries are made: the node is about to stop. */
  | { readonly type: 'flush', readonly last: boolean }
  /** This node stops taking part: all waiting writes reject. */
  | { readonly type: 'stop', readonly why: 'closed' | 'failed' }

export type { Entry }
