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
  /** How many keys of writes the table keeps at least. */
  readonly keysMax: number
  /** Which others it keeps. */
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
  /** No body is larger: it would not fit into a frame. */
  readonly bodyBytesMax: number
  /** How much is kept of the newest writes, to tell whether what a transaction has read still holds. */
  readonly recentBytesMax: number
  /** For so many keys, the last write that touches them is known in any case. */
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
  /** It asks for an id when there is a write to submit, not before. */
  readonly registersLate: boolean
}

export interface CoreConfig extends ApplyLimits, SequencerLimits, SubmissionLimits {
  readonly self: MemberId
  /** Deferred entries are applied at the next tick, or once they take this many bytes. 0: at once. */
  readonly deferredBytesMax: number
  /** Counts the starts of this node; durable. */
  readonly start: number
  /** The cluster id to use if this node founds one. */
  readonly freshCluster: string
  /** Null: as many as there are configured peers. */
  readonly minConsensus: number | null
  /** What people call this node. */
  readonly name: string
  /** It only votes. */
  readonly witness: boolean
  /** It follows the log, and is never a member. */
  readonly observer: boolean
  /** The newest level that this node may use. */
  readonly level: number
  /** The level that it asks an existing cluster for, from its start. Default: `AUTOMATIC_LEVEL`. */
  readonly wantedLevel?: number
  /** The versions of the application's data that this node can read and write. */
  readonly schema: Schema
  /** What an observer of a sublevel copies: its keys, and then their expiry records. Null: all data. */
  readonly copiedParts: readonly ReplicatedPrefix[] | null
  /** Its store can give a digest of one moment, to compare with that of another node. */
  readonly compares: boolean
  /** It tries to get an image before it asks for chunks. */
  readonly takesImages?: boolean
  /** This founder has restored records beside its data, so it seeds even if no other founder lacks the data. */
  readonly seeds?: boolean
  /** It may found a cluster, with at least so many nodes. */
  readonly mayFound: boolean
  readonly founders: number
  /**
   * It may do so without some of its configured peers: a person says that there is no cluster yet, and that all of
   * these list one another.
   */
  readonly beginsWithout: boolean
  /** The only cluster that it joins; empty: any. */
  readonly cluster: string
  /** Where it joins a cluster, its own data are overwritten. */
  readonly overwrite: boolean
  /** The name or id of a member whose place it takes when it joins; empty if none. */
  readonly replaces: string
  /** Null or absent: a person looks after the members. */
  readonly autopilot?: AutopilotConfig | null
  /** It hands the coordination over to where most writes come from, or to a member that reaches more members. */
  readonly handsOver: boolean
  /** The others may demote it when it is slow. */
  readonly isDemotable: boolean
  /** A member that is silent for this long, in milliseconds, is excluded. */
  readonly failureTimeoutMs: number
  /**
   * Above this many bytes, the log is truncated to what all live members have applied; below, to what all members have.
   */
  readonly logBytesMax: number
}

/** The end of a group, with the bytes of the log up to there. */
export interface LogMark {
  readonly position: number
  readonly bytes: number
}

/** What was found on this node's disk. */
export interface Recovered {
  readonly vow: EpochPromise
  /** The newest view installed. */
  readonly view: View | null
  /** The newest view accepted. */
  readonly accepted: View | null
  /** False: a crash of the machine may have taken the end of the log. */
  readonly intact: boolean
  /** The name of the log where it was truncated; (0, 0) if it never was. */
  readonly base: EntryId
  /** How the bytes of the log are spread; the last is its end. */
  readonly logMarks: readonly LogMark[]
  /** Null unless a copy is under way. */
  readonly copy: CopyState | null
  /** Absent unless the data are an unconfirmed copy. */
  readonly unconfirmed?: Unconfirmed
  readonly applied: number
  /** The outline of the log up to *applied*, `base` first if it was truncated. */
  readonly runs: readonly EntryId[]
  /** The log after *applied*. */
  readonly groups: readonly Group[]
  /** The table of origins at *applied*. */
  readonly rows: Iterable<[number, OriginRow]>
  /** The table of keys there, in order. */
  readonly keys: Iterable<[number, KeyRow]>
  readonly lineage: Lineage
  readonly seeded: boolean
  /** Empty without user data, or with a view; else a digest of them for a founder, and anything for other nodes. */
  readonly data: string
}
