import type { DamageRecord } from '../../store/damage.ts'

export interface ScrubOptions {
  /** Aborts the scrub, which then rejects with LEVEL_ABORTED. A running repair continues. */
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

/** One member's results in a scrub. */
export interface ScrubbedMember {
  id: string
  name: string
  /** Whether all of the member's data were compared. */
  compared: boolean
  /** The number of tables that the member checked; null if it did not answer. */
  tables: number | null
  damagedKeys: number
  repairedKeys: number
}

/** Damage in the files of one node. */
export interface DamageReport extends DamageRecord {
  /** The node's current id, which changes when it sets its data aside. */
  id: string
  name: string
  /**
   * `'stopped'`: the node still has the damaged data. `'set-aside'`: it has moved them away, to fetch a new snapshot.
   */
  state: 'stopped' | 'set-aside'
}

/** The result of `replicator.scrub()`. */
export interface ScrubReport extends ScrubSummary {
  /** False if a member that holds data could not be checked, or not repaired. */
  complete: boolean
  /** Why the scrub is incomplete; empty if it is complete. */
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
  /** When this node's last complete scrub began, even before a restart; null if there was none. */
  checkedAt: number | null
  /** Whether this node is checking its tables or leading a comparison. */
  running: boolean
  /** Whether this node was outvoted. It answers no reads until it is fully repaired, even after a restart. */
  repairing: boolean
  /** Whether some of this node's data have gone unchecked for twice `scrubIntervalMs`, counted across restarts. */
  overdue: boolean
  /** Present if `overdue` is true although this node has run for less than twice `scrubIntervalMs`. */
  overdueFromEarlierRun?: boolean
  /** The entries that were repaired on this node since its start. */
  repairedKeys: number
  /**
   * The number of entries repaired on this node since `acknowledgeDamage()`, and the time of the latest repair.
   * Survives restarts. Null if there was none in 30 days.
   */
  repairs: { at: number, keys: number } | null
  /** The number of entries without a majority, found in or since the last complete scrub. */
  disputedKeys: number
  /**
   * The damage that has stopped this node, a member or a connected node, and their set-asides; oldest first. A
   * set-aside is listed for 30 days, also after restarts, or until `acknowledgeDamage()` is called on its node.
   */
  damage: DamageReport[]
}
