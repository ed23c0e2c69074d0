/** Identifies a member: 32 hex digits, made once per disk. */
export type MemberId = string

/** When a group was made: see `LogClock`. Both in milliseconds, and never lower than in the group before. */
export interface Stamp {
  /** By the wall clocks of the live members, since 1970. */
  readonly time: number
  /** Since the first stamp, by the monotonic clocks of the coordinators. */
  readonly age: number
}

/**
 * Why the coordinator logged a skip in place of a write: it was withdrawn; or it is of a founder's data, and those are
 * in the log already; or the log has the same write (`repeated`), or another one (`differs`), under its key; or what a
 * transaction had read was written since (`conflict`); or too many nodes own keys already (`crowded`; both from level 2
 * on). The numbers are those of the wire and the log.
 */
export const skipReasons = { withdrawn: 1, seeded: 2, repeated: 3, differs: 4, conflict: 5, crowded: 6 } as const
export type SkipReason = keyof typeof skipReasons

/** The origin of the coordinator's own writes: they delete keys that go by themselves. */
export const SYSTEM_ORIGIN = 0

/**
 * A position of the log. Entries hold results only: nothing is evaluated again when they are applied. `origin` is the
 * position of the REGISTER entry of the process that called the write, `number` counts its writes; `body`: its
 * `Operations`; `key`: under which its caller may repeat it, empty if none; `sessionMs`, where keys of it belong to the
 * origin: for how long that may be silent.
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
  /**
   * `instead`: the id that leaves the table of origins for this one, if it is full. Observers only, from level 2 on.
   */
  | {
    readonly kind: 'register'
    readonly node: MemberId
    readonly start: number
    readonly observer?: true
    readonly instead?: number
  }
  /** The data that the seeding founder brought along are in the log up to here. */
  | { readonly kind: 'seeded', readonly origin: number, readonly number: number }
  /** This start of a node owns no keys any more, and cannot write from here on. From level 2 on. */
  | { readonly kind: 'end', readonly origin: number }
  /** The first entry of an epoch, from level 2 on: gives the log a random name from here on, 16 hex digits. */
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
  /** When it was made; absent at level 1. */
  readonly stamp?: Stamp
  record?: Uint8Array
}

/** The level at which it was made. */
export function levelOfGroup ({ stamp }: Group): number {
  return stamp === undefined ? 1 : 2
}

export function lastPosition (group: Group): number {
  return group.first + group.entries.length - 1
}

/** About what an entry takes in memory and on the wire, in bytes. */
export function entryBytes (entry: Entry): number {
  return entry.kind === 'write' ? entry.body.length + 32 : 32
}

export function groupBytes (group: Group): number {
  let bytes = 32
  for (const entry of group.entries) bytes += entryBytes(entry)
  return bytes
}

/**
 * The name of an entry, and of the log up to it: one process makes all entries of an epoch, on the log with which
 * it opened it, so logs that share a name are equal up to it. The empty log is named (0, 0).
 */
export interface EntryId {
  readonly position: number
  readonly epoch: number
}

export const emptyLog: EntryId = { position: 0, epoch: 0 }

/** Which of two logs goes on in a new view: the later epoch, then the longer one. */
export function compareEntryIds (a: EntryId, b: EntryId): number {
  return a.epoch - b.epoch || a.position - b.position
}

/**
 * A read of the log or of a chunk ends at this many entries, whatever their bytes. Each takes about 256 bytes of heap
 * beside those, so this bounds a read of small entries to about 16 MiB.
 */
export const DECODED_ENTRIES_MAX = 65_536
