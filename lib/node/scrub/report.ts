import type { DamageRecord } from '../../store/damage.ts'

export interface ScrubOptions {
  /** Ends the scrub, which then rejects with LEVEL_ABORTED. A repair that has begun goes on. */
  signal?: AbortSignal | undefined
}

/** What a scrub has checked and found. Times are milliseconds since 1970. */
export interface ScrubSummary {
  startedAt: number
  endedAt: number
  /** The LevelDB tables of this node whose checksums were checked, and their size. 0 for other stores. */
  tables: number
  tableBytes: number
  /** The entries that were compared with other members, and their size. A TTL or an owner is an entry of its own. */
  keys: number
  bytes: number
  /** The entries on which a member was outvoted, added up over all members, and how many of them are repaired. */
  damagedKeys: number
  repairedKeys: number
  /** The entries on which members differ without a majority. They were left as they are. */
  disputedKeys: number
}

/** The part of one member in a scrub. */
export interface ScrubbedMember {
  id: string
  name: string
  /** All of its data were compared. */
  compared: boolean
  /** How many tables it has checked; null if it has not answered. */
  tables: number | null
  damagedKeys: number
  repairedKeys: number
}

/** Damage in the files of one node. */
export interface DamageReport extends DamageRecord {
  /** The node as it is now: one that has set its data aside has a new id. */
  id: string
  name: string
  /** `'stopped'`: it still has the damaged data. `'set-aside'`: it has moved them away, to take a new copy. */
  state: 'stopped' | 'set-aside'
}

/** The result of `replicator.scrub()`. */
export interface ScrubReport extends ScrubSummary {
  /** False if a member that holds data could not be checked, or not repaired. */
  complete: boolean
  /** Why it is not complete, for people; empty if it is. */
  why: string
  /** The members that hold data, this node included. Empty if this node has only checked its own tables. */
  members: ScrubbedMember[]
  /** Up to 100 of the user's keys that are disputed, or were damaged, as they are stored. Disputed keys come first. */
  differingKeys: Uint8Array[]
  /** As in `stats().scrub`, at the end of this scrub. */
  damage: DamageReport[]
}

/** The state of the scrubber of one node. */
export interface ScrubStats {
  /** The last complete scrub that covered this node, whichever member ran it; null if none has since the start. */
  last: ScrubSummary | null
  /** When the last complete scrub of this node began, also if that was before a restart; null if there was none. */
  checkedAt: number | null
  /** This node checks its tables, or leads a comparison. */
  running: boolean
  /** This node was outvoted, and answers no reads until all its data are repaired, also after a restart. */
  repairing: boolean
  /** Some of this node's data have not been checked for twice `scrubIntervalMs`. A restart does not reset it. */
  overdue: boolean
  /** Present while it is `overdue` although this node has run for less than twice `scrubIntervalMs`. */
  overdueFromEarlierRun?: boolean
  /** The entries that were repaired on this node since its start. */
  repairedKeys: number
  /**
   * How many entries were repaired on this node since `acknowledgeDamage()` was last called on it, and when the last
   * was. It outlasts restarts. Null if none were, or none for 30 days.
   */
  repairs: { at: number, keys: number } | null
  /** The entries without a majority, as far as they were found by the last complete scrub or since. */
  disputedKeys: number
  /**
   * The damage that has stopped this node, a member or a connected node, and their set-asides; oldest first. A
   * set-aside is listed for 30 days, also after restarts, or until `acknowledgeDamage()` is called on its node.
   */
  damage: DamageReport[]
}
