import type { AutopilotConfig } from './autopilot.ts'
import type { CopyState } from './effects.ts'
import type { Group, EntryId, MemberId } from './entry.ts'
import type { KeyRow, RecentKeys } from './idempotency.ts'
import type { Schema } from './level.ts'
import type { Lineage } from './lineage.ts'
import type { OriginRow } from './origins.ts'
import type { ReplicatedPrefix } from './replicated-prefix.ts'
import type { Unconfirmed } from './unconfirmed.ts'
import type { View, EpochPromise } from './view.ts'

export interface ApplyLimits {
  /** How many origins the table keeps. */
  readonly originsMax: number
  /** The minimum number of idempotency keys retained. */
  readonly keysMax: number
  /** The limits for retaining idempotency keys beyond `keysMax`. */
  readonly recentKeys: RecentKeys
  /** An apply takes groups up to this many bytes. */
  readonly applyBytesMax: number
}

export interface SequencerLimits {
  /** A group takes entries up to this many bytes; a single larger entry makes a group of its own. */
  readonly groupBytesMax: number
  /** No group is formed while the entries that are not yet applied here take more than this. */
  readonly tailBytesMax: number
  /** How many entries may wait for a position. More come only from a peer that ignores its window. */
  readonly incomingMax: number
  readonly incomingBytesMax: number
  /** The largest write body that fits into a frame. */
  readonly bodyBytesMax: number
  /** The bytes of recent writes retained for conflict checks. */
  readonly recentBytesMax: number
  /** The number of recently written keys tracked for conflict checks. */
  readonly changedKeysMax: number
}

export interface SubmissionLimits {
  /** How many writes, and how many bytes of them, may be submitted and undecided at a time. */
  readonly windowWrites: number
  readonly windowBytes: number
  /** A message takes writes up to this many bytes; a single larger one goes in a message of its own. */
  readonly submitBytesMax: number
  /** How long before its deadline a submitted write is withdrawn, in milliseconds. */
  readonly withdrawMs: number
  /** Whether to request an origin id only at the first write. */
  readonly registersLate: boolean
}

export interface CoreConfig extends ApplyLimits, SequencerLimits, SubmissionLimits {
  readonly self: MemberId
  /** Deferred entries are applied at the next tick, or once they take this many bytes. 0: at once. */
  readonly deferredBytesMax: number
  /** The incarnation: a durable count of this node's starts. */
  readonly start: number
  /** The cluster id to use if this node founds one. */
  readonly freshCluster: string
  /** How many peers must hold a write; null for all. */
  readonly minConsensus: number | null
  readonly name: string
  readonly witness: boolean
  readonly observer: boolean
  /** The highest protocol level that this node may use. */
  readonly level: number
  /** The protocol level to request from an existing cluster. Default: `AUTOMATIC_LEVEL`. */
  readonly wantedLevel?: number
  /** The versions of the application's data that this node can read and write. */
  readonly schema: Schema
  /** The sorted prefixes that a sublevel's observer copies: keys, expiry records, `RESTORING`. Null for all data. */
  readonly copiedParts: readonly ReplicatedPrefix[] | null
  /** Whether the store can compute a point-in-time digest for verification. */
  readonly compares: boolean
  /** Whether a snapshot transfer tries an image before chunks. */
  readonly takesImages?: boolean
  /** Whether this founder holds restored records. It must then seed the log, even if all founders have the data. */
  readonly seeds?: boolean
  /** Whether this node may found a cluster, of at least `founders` nodes. */
  readonly mayFound: boolean
  readonly founders: number
  /**
   * Whether founding may proceed without some configured peers. The operator asserts that no cluster exists, and that
   * all peers list one another.
   */
  readonly beginsWithout: boolean
  /** The only cluster id to join; empty for any. */
  readonly cluster: string
  /** Whether joining a cluster may overwrite this node's data. */
  readonly overwrite: boolean
  /** The name or id of the member that this node replaces; empty if none. */
  readonly replaces: string
  /** Null or absent if membership is managed manually. */
  readonly autopilot?: AutopilotConfig | null
  /** Whether this node, as coordinator, yields to a member that writes more or is better connected. */
  readonly handsOver: boolean
  readonly isDemotable: boolean
  /** A member that is silent for this long, in milliseconds, is excluded. */
  readonly failureTimeoutMs: number
  /**
   * Above this many bytes, the log is truncated to what all live members have applied; below, to what all members have.
   */
  readonly logBytesMax: number
}

/** A group's last position, with the log's cumulative size there. */
export interface LogMark {
  readonly position: number
  readonly bytes: number
}

/** The state loaded from disk at startup. */
export interface Recovered {
  readonly vow: EpochPromise
  /** The newest view installed. */
  readonly view: View | null
  /** The newest view accepted. */
  readonly accepted: View | null
  /** False if a machine crash may have lost the log's end. */
  readonly intact: boolean
  /** The last truncated entry; (0, 0) if none. */
  readonly base: EntryId
  /** Sampled byte offsets of the log, through its end. */
  readonly logMarks: readonly LogMark[]
  /** The progress of an unfinished snapshot transfer, or null. */
  readonly copy: CopyState | null
  /** Set while an installed snapshot awaits confirmation by an independent member. */
  readonly unconfirmed?: Unconfirmed
  readonly applied: number
  /** The last entry of each epoch up to `applied`, starting with `base` if truncated. */
  readonly runs: readonly EntryId[]
  /** The log after *applied*. */
  readonly groups: readonly Group[]
  /** The table of origins at *applied*. */
  readonly rows: Iterable<[number, OriginRow]>
  /** The idempotency keys at `applied`, in log order. */
  readonly keys: Iterable<[number, KeyRow]>
  readonly lineage: Lineage
  readonly seeded: boolean
  /**
   * Describes the user data from before this node joined a cluster: a digest on a founder, any non-empty string on
   * other nodes. Empty if there are no such data, or the node has a view.
   */
  readonly data: string
}
