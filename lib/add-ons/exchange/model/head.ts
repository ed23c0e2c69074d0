/**
 * The head record holds the site's version vector, its log cursor, and any unfinished work. Every step reads and writes
 * it, so steps on different nodes of a site exclude each other.
 */
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts'
import type { HeaderBase } from './delta.ts'
import { FORMAT, ID_BYTES } from './delta.ts'
import type { List } from './records.ts'
import { LISTS, NUMBER_MAX } from './records.ts'
import type { Vector } from './vector.ts'
import { changesOf, EMPTY, readVector, writeVector } from './vector.ts'

/** The point in the log from which local writes have no versions yet. */
export interface LogCursor {
  /** The log's history id just before `first`. */
  readonly line: string
  /** The first position of a group. */
  readonly first: number
  /** The number of changes already versioned in the group at `first`. */
  readonly done: number
}

/** The delta being staged. Its header and pieces are separate records. */
export interface Inbox {
  readonly id: string
  readonly pieces: number
  /** When the last piece arrived. */
  readonly at: number
  /** How long after `at` no other delta may take over the inbox. */
  readonly patienceMs: number
  /** For a full delta: the last key received or, while applying, the first unapplied key. */
  readonly key: Uint8Array
  /** The next item to apply; null while pieces are still arriving. */
  readonly next: { readonly piece: number, readonly item: number } | null
  /**
   * The number under which the current segment's first piece is stored; absent means 0. A delta that is interrupted and
   * resumed arrives in several *segments*, each with its own header.
   */
  readonly first?: number
  /** The first piece of the earliest segment with the same `since`. Absent if `first` is. */
  readonly phase?: number
}

/** An interrupted delta, moved out of the inbox to be continued later. `end` is its next piece number. */
export interface Parked extends Required<Pick<Inbox, 'id' | 'at' | 'key' | 'phase'>> {
  readonly end: number
}

export interface Head {
  /** A random id that changes with every write of the head. */
  stamp: string
  /** How far the local writes in the log have been given versions. */
  place: LogCursor
  /** The log's timestamp at the cursor `place`. */
  time: number
  /** The site's clock at the cursor `place`. That clock is the log's age plus `offset`. */
  now: number
  offset: number
  vector: Vector
  /** Covers the tombstones that this site, or one that it imported from, has garbage-collected. */
  horizon: Vector
  /** A rescan in progress: the next key to compare, and the timestamp for the changes it finds. */
  scan: { readonly from: Uint8Array, readonly time: number } | null
  /** Detects mass deletion during startup or a rescan: the key count at `time`, and how many were deleted since. */
  audit: { readonly keys: number, readonly deleted: number, readonly time: number } | null
  /** Whether a mass deletion has suspended the exchange, until `accept()` or `reset()`. */
  isHeld: boolean
  /** Set while the exchange's records are being deleted. `'reset'` deletes the user's data too. */
  wiping: 'reset' | 'purge' | null
  inbox: Inbox | null
  /** The interrupted deltas that are kept to be continued, oldest first. */
  parked?: readonly Parked[]
  /** The number of user keys with a value. `bytes` totals the keys and values of all versions. */
  keys: number
  bytes: number
  /** Each work list's row count, and a lower bound on its times. */
  lists: Record<List, { readonly count: number, readonly first: number }>
}

/** Vectors are stored as differences from this record, so that a step writes little however many writers there are. */
export interface Base extends HeaderBase {
  /** The stamp of the head written with this base; zeros if none is stored. */
  readonly id: string
}

export const FIRST_BASE: Base = { id: '0'.repeat(2 * ID_BYTES), vector: EMPTY, horizon: EMPTY }
const DIFFERENCES_MAX = 64
/** Up to this many deletions never suspend an exchange. */
const HELD_KEYS_MIN = 100
const WIPING = [null, 'reset', 'purge'] as const

/** Creates the head of a new site, which must scan its existing data starting at `from`. */
export function firstHead (place: LogCursor, time: number, now: number, from: Uint8Array): Head {
  const none = { count: 0, first: NUMBER_MAX }
  return {
    stamp: FIRST_BASE.id,
    place,
    time,
    now,
    offset: 0,
    vector: EMPTY,
    horizon: EMPTY,
    scan: { from, time: 0 },
    audit: null,
    isHeld: false,
    wiping: null,
    inbox: null,
    keys: 0,
    bytes: 0,
    lists: { pending: none, ended: none, ephemeral: none, conflicts: none, expiring: none }
  }
}

/** Whether the rows match the vector: nothing is partly processed, and the exchange is not suspended. */
export function isConsistent ({ place, scan, audit, isHeld, wiping, inbox }: Head): boolean {
  return place.done === 0 && scan === null && audit === null && !isHeld && wiping === null && inbox?.next == null
}

export function beginAudit (head: Head): void {
  head.audit ??= { keys: head.keys, deleted: 0, time: head.time }
}

/** Whether so many keys were deleted that it may be an accident. */
export function isMassDeletion ({ keys, deleted }: NonNullable<Head['audit']>): boolean {
  return deleted > HELD_KEYS_MIN && 2 * deleted > keys
}

/** Returns `base`, or a new base to store if the head differs from it too much. */
export function baseFor (head: Head, base: Base): Base {
  const differences = changesOf(head.vector, base.vector).length + changesOf(head.horizon, base.horizon).length
  return differences <= DIFFERENCES_MAX ? base : { id: head.stamp, vector: head.vector, horizon: head.horizon }
}

export function encodeBase ({ id, vector, horizon }: Base): Uint8Array {
  const out = new ByteWriter()
  out.hex(id)
  writeVector(out, vector)
  writeVector(out, horizon)
  return out.finish()
}

export function decodeBase (bytes: Uint8Array): Base {
  const reader = new ByteReader(bytes)
  const base = { id: reader.raw(ID_BYTES).toHex(), vector: readOwn(reader, EMPTY), horizon: readOwn(reader, EMPTY) }
  reader.end()
  return base
}

export function encodeHead (head: Head, base: Base): Uint8Array {
  const { place, scan, audit, inbox } = head
  const out = new ByteWriter(256)
  out.u8(FORMAT)
  for (const id of [base.id, head.stamp, place.line]) out.hex(id)
  const offsets = [Math.max(0, head.offset), Math.max(0, -head.offset)]
  for (const number of [place.first, place.done, head.time, head.now, ...offsets, head.keys, head.bytes]) {
    out.varint(number)
  }
  writeVector(out, head.vector, base.vector)
  writeVector(out, head.horizon, base.horizon)
  for (const list of LISTS) for (const number of [head.lists[list].count, head.lists[list].first]) out.varint(number)
  out.flag(head.isHeld)
  out.u8(WIPING.indexOf(head.wiping))
  out.optionalBytes(scan?.from ?? null)
  if (scan !== null) out.varint(scan.time)
  out.flag(audit !== null)
  if (audit !== null) for (const number of [audit.keys, audit.deleted, audit.time]) out.varint(number)
  out.optionalBytes(inbox?.key ?? null)
  if (inbox !== null) {
    out.hex(inbox.id)
    for (const number of [inbox.pieces, inbox.at, inbox.patienceMs]) out.varint(number)
    out.flag(inbox.next !== null)
    if (inbox.next !== null) for (const number of [inbox.next.piece, inbox.next.item]) out.varint(number)
  }
  const { parked = [] } = head
  // The format has the remaining fields only if they are used.
  if (inbox?.first === undefined && parked.length === 0) return out.finish()
  for (const number of [inbox?.first ?? 0, inbox?.phase ?? 0, parked.length]) out.varint(number)
  for (const { id, key, at, phase, end } of parked) {
    out.hex(id)
    out.bytes(key)
    for (const number of [at, phase, end]) out.varint(number)
  }
  return out.finish()
}

/** The id of the base that a head needs. Throws LEVEL_LOG_FORMAT if a later version wrote it. */
export function baseIdOf (bytes: Uint8Array): string {
  const reader = new ByteReader(bytes)
  if (reader.u8() > FORMAT) {
    throw new ReplicatorError(codes.logFormat, 'A later version of quorum-level has stored this exchange: upgrade')
  }
  return reader.raw(ID_BYTES).toHex()
}

export function decodeHead (bytes: Uint8Array, base: Base): Head {
  const reader = new ByteReader(bytes)
  const id = (): string => reader.raw(ID_BYTES).toHex()
  const number = (): number => reader.varint()
  if (reader.u8() !== FORMAT || id() !== base.id) reader.fail('another format or base')
  const stamp = id()
  const place = { line: id(), first: number(), done: number() }
  const [time, now, offset, keys, stored] = [number(), number(), number() - number(), number(), number()]
  const [vector, horizon] = [readOwn(reader, base.vector), readOwn(reader, base.horizon)]
  const lists = Object.fromEntries(LISTS.map(list => [list, { count: number(), first: number() }])) as Head['lists']
  const isHeld = reader.flag()
  const wiping = WIPING[reader.u8()]
  if (wiping === undefined) return reader.fail('unknown state')
  const from = reader.optionalBytes()
  const scan = from === null ? null : { from, time: number() }
  const audit = reader.flag() ? { keys: number(), deleted: number(), time: number() } : null
  const key = reader.optionalBytes()
  const arrival = key === null ? null : { key, id: id(), pieces: number(), at: number(), patienceMs: number() }
  const inbox = arrival && { ...arrival, next: reader.flag() ? { piece: number(), item: number() } : null }
  const head: Head = {
    stamp, place, time, now, offset, vector, horizon, scan, audit, isHeld, wiping, inbox, keys, bytes: stored, lists
  }
  if (reader.remaining === 0) return head
  const [first, phase, parked] = [number(), number(), [] as Parked[]]
  for (let left = reader.count(ID_BYTES + 4); left > 0; left--) {
    parked.push({ id: id(), key: reader.bytes(), at: number(), phase: number(), end: number() })
  }
  if (phase > first || (first === 0 ? parked.length === 0 : inbox === null)) reader.fail('impossible segments')
  reader.end()
  return { ...head, inbox: inbox && first > 0 ? { ...inbox, first, phase } : inbox, parked }
}

/** Reads a stored vector without the writer limit, which applies only to deltas. */
function readOwn (reader: ByteReader, base: Vector): Vector {
  return readVector(reader, base, Infinity)
}
