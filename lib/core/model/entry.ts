/** Identifies a member: 32 hex digits, made once per disk. */
export type MemberId = string

/** When a group was made: see `LogClock`. Both values are in milliseconds, and never lower than in the group before. */
export interface Stamp {
  /** The time since 1970, by the wall clocks of the live members. */
  readonly time: number
  /** The time since the first stamp, by the monotonic clocks of the coordinators. */
  readonly age: number
}

/**
 * Why the coordinator logged a skip instead of a write. The numbers are sent and stored.
 *
 * - `withdrawn`: the write was cancelled.
 * - `seeded`: the founder's data are already logged.
 * - `repeated`, `differs`: the same write, or a different one, has used the idempotency key.
 * - `conflict` (level 2): the transaction's reads are stale.
 * - `crowded` (level 2): too many nodes own ephemeral keys.
 */
export const skipReasons = { withdrawn: 1, seeded: 2, repeated: 3, differs: 4, conflict: 5, crowded: 6 } as const
export type SkipReason = keyof typeof skipReasons

/** The origin of the coordinator's deletions of expired keys. */
export const SYSTEM_ORIGIN = 0

/**
 * A log entry. It holds results only, so applying it evaluates nothing. `origin` is the position of the writing
 * process's REGISTER entry, and `number` counts that process's writes. `body` encodes the `Operations`, `key` is the
 * idempotency key (empty if none), and `sessionMs` the session timeout of ephemeral keys.
 */
export type Entry =
  | {
    readonly kind: 'write'
    readonly origin: number
    readonly number: number
    readonly body: Uint8Array
    readonly key?: string
    readonly sessionMs?: number
  }
  | { readonly kind: 'skip', readonly origin: number, readonly number: number, readonly reason: SkipReason }
  /** Assigns an origin id. `instead` is the id to evict from a full table (observers only, from level 2 on). */
  | {
    readonly kind: 'register'
    readonly node: MemberId
    readonly start: number
    readonly observer?: true
    readonly instead?: number
  }
  /** Marks the end of a founder's initial data. */
  | { readonly kind: 'seeded', readonly origin: number, readonly number: number }
  /** Ends an origin: it loses its ephemeral keys, and cannot write again. From level 2 on. */
  | { readonly kind: 'end', readonly origin: number }
  /** An epoch's first entry, from level 2 on. Sets a random history id of 16 hex digits. */
  | { readonly kind: 'line', readonly name: string }

/**
 * Entries that are appended, sent, committed, applied and cut together. A group is encoded once: `record` is its
 * log record and the body of its PREPARE; the core never looks at it.
 */
export interface Group {
  readonly epoch: number
  /** Position of the first entry. */
  readonly first: number
  readonly entries: readonly Entry[]
  /** The group's creation time; absent at level 1. */
  readonly stamp?: Stamp
  record?: Uint8Array
}

export function levelOfGroup ({ stamp }: Group): number {
  return stamp === undefined ? 1 : 2
}

export function lastPosition (group: Group): number {
  return group.first + group.entries.length - 1
}

/** An entry's approximate size in memory and on the wire. */
export function entryBytes (entry: Entry): number {
  return entry.kind === 'write' ? entry.body.length + 32 : 32
}

export function groupBytes (group: Group): number {
  let bytes = 32
  for (const entry of group.entries) bytes += entryBytes(entry)
  return bytes
}

/**
 * Identifies an entry. Each epoch has one writer, so logs that share an id are equal up to it, as in Raft. The empty
 * log has (0, 0).
 */
export interface EntryId {
  readonly position: number
  readonly epoch: number
}

export const emptyLog: EntryId = { position: 0, epoch: 0 }

/** Orders logs by their last entries, as Raft does: the later epoch wins, then the longer log. */
export function compareEntryIds (a: EntryId, b: EntryId): number {
  return a.epoch - b.epoch || a.position - b.position
}

/**
 * A read of the log or of a chunk ends at this many entries, whatever their bytes. Each takes about 256 bytes of heap
 * besides its data, so this bounds a read of small entries to about 16 MiB.
 */
export const DECODED_ENTRIES_MAX = 65_536
