/** How rows, values and lists are stored in the hidden key space. See `spec/exchange.md`, "Records". */
import { sha256 } from '@noble/hashes/sha2.js'
import { toBytes } from '../../../base/text.ts'
import type { KeyRange } from '../../../core/model/read-set.ts'
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts'
import { NAME_BYTES_MAX } from './delta.ts'
import type { Row, Version } from './row.ts'
import { isLive } from './row.ts'
import type { Dot } from './vector.ts'
import { bytesOfWriter, readDot, WRITER_BYTES, writeDot } from './vector.ts'

/**
 * Work lists: indexes of rows, ordered by time and then key. A row is in `pending` until its user key is updated, in
 * `ended` if it has tombstones or expired versions to collect, in `ephemeral` if it needs renewals, in `conflicts` if
 * it has a conflict, and in `expiring` if one of its several versions has a TTL.
 */
export const LISTS = ['pending', 'ended', 'ephemeral', 'conflicts', 'expiring'] as const
export type List = typeof LISTS[number]

/** Returns the row's sort time in the list; null if it does not belong there. */
export function timeIn (list: List, { versions, isPending, isConflict }: Row): number | null {
  if (list === 'pending') return isPending ? 0 : null
  if (list === 'conflicts') return isConflict ? 0 : null
  // Only rows with several versions need this list: the database expires the visible value, but not a losing one.
  if (list === 'expiring' && (versions.length < 2 || isPending)) return null
  let first: number | null = null
  for (const version of versions) {
    const { kind, at } = version
    const belongs = list === 'ended' ? !isLive(version) : list === 'expiring' ? kind === 'put' && at > 0 : kind === list
    if (belongs && (first === null || version.at < first)) first = version.at
  }
  return first
}

const [REGISTRY, STATE] = [0x6e, 0x73]
const [BASE, SEGMENT, HEAD, INBOX, LIST, PIECE, ROW, VALUE] = [0x62, 0x67, 0x68, 0x69, 0x6c, 0x70, 0x72, 0x76]
const [CONFIRMED, SPOOL] = [0x63, 0x75]
const SPACE_BYTES = 6
const NUMBER_BYTES = 6
/** The greatest counter or time in a key. */
export const NUMBER_MAX = 2 ** (8 * NUMBER_BYTES) - 1
const SLAB_BYTES = 32 * 1024
const NOTHING = new Uint8Array(0)

/** Builds the keys of one exchange's records. */
export class RecordKeys {
  /** The range with the registrations of all exchanges. */
  readonly registry: KeyRange
  readonly registration: Uint8Array
  readonly head: Uint8Array
  readonly base: Uint8Array
  readonly inbox: Uint8Array
  readonly confirmations: KeyRange
  /** The range of this exchange's records, except its registration. */
  readonly state: KeyRange
  readonly #prefix: Uint8Array
  /** Keys are slices of this buffer, because allocating each separately is too slow. */
  #slab = new ArrayBuffer(0)
  #size = 0
  #used = 0

  /** `prefix` is common to all exchanges. */
  constructor (prefix: Uint8Array, name: string) {
    const space = sha256(toBytes(name)).subarray(0, SPACE_BYTES)
    this.#prefix = Uint8Array.of(...prefix, STATE, ...space)
    this.registry = [Uint8Array.of(...prefix, REGISTRY), Uint8Array.of(...prefix, REGISTRY + 1)]
    this.registration = Uint8Array.of(...prefix, REGISTRY, ...space)
    this.head = Uint8Array.of(...this.#prefix, HEAD)
    this.base = Uint8Array.of(...this.#prefix, BASE)
    this.inbox = Uint8Array.of(...this.#prefix, INBOX)
    this.confirmations = [Uint8Array.of(...this.#prefix, CONFIRMED), Uint8Array.of(...this.#prefix, CONFIRMED + 1)]
    this.state = [this.#prefix, Uint8Array.of(...this.#prefix, 0xff)]
  }

  row (key: Uint8Array): Uint8Array { return this.#key(ROW, NOTHING, null, key) }

  keyOfRow (record: Uint8Array): Uint8Array { return record.subarray(this.#prefix.length + 1) }

  value ({ writer, counter }: Dot): Uint8Array { return this.#key(VALUE, bytesOfWriter(writer), counter, NOTHING) }

  dotOfValue (record: Uint8Array): Dot {
    const start = this.#prefix.length + 1
    const writer = record.subarray(start, start + WRITER_BYTES).toHex()
    return { writer, counter: this.counterOfValue(record) }
  }

  counterOfValue (record: Uint8Array): number { return numberAt(record, this.#prefix.length + 1 + WRITER_BYTES) }

  confirmed (writer: string): Uint8Array { return this.#key(CONFIRMED, bytesOfWriter(writer), null, NOTHING) }

  spooled (number: number): Uint8Array { return this.#key(SPOOL, NOTHING, number, NOTHING) }

  piece (number: number): Uint8Array { return this.#key(PIECE, NOTHING, number, NOTHING) }

  /** The header of the segment whose last piece is the one before `end`. */
  segment (end: number): Uint8Array { return this.#key(SEGMENT, NOTHING, end, NOTHING) }

  listed (list: List, time: number, key: Uint8Array = NOTHING): Uint8Array {
    return this.#key(LIST, Uint8Array.of(LISTS.indexOf(list)), time, key)
  }

  readListed (record: Uint8Array): { time: number, key: Uint8Array } {
    const start = this.#prefix.length + 2
    return { time: numberAt(record, start), key: record.subarray(start + NUMBER_BYTES) }
  }

  #key (kind: number, first: Uint8Array, number: number | null, last: Uint8Array): Uint8Array {
    const length = this.#prefix.length + 1 + first.length + (number === null ? 0 : NUMBER_BYTES) + last.length
    if (this.#used + length > this.#size) {
      this.#size = Math.max(SLAB_BYTES, length)
      this.#slab = new ArrayBuffer(this.#size)
      this.#used = 0
    }
    const key = new Uint8Array(this.#slab, this.#used, length)
    this.#used += length
    key.set(this.#prefix)
    key[this.#prefix.length] = kind
    if (first.length > 0) key.set(first, this.#prefix.length + 1)
    if (number !== null) {
      const start = this.#prefix.length + 1 + first.length
      let rest = Math.min(number, NUMBER_MAX)
      for (let i = NUMBER_BYTES - 1; i >= 0; i--, rest = Math.floor(rest / 256)) key[start + i] = rest % 256
    }
    if (last.length > 0) key.set(last, length - last.length)
    return key
  }
}

function numberAt (bytes: Uint8Array, start: number): number {
  let number = 0
  for (let i = start; i < start + NUMBER_BYTES; i++) number = number * 256 + (bytes[i] as number)
  return number
}

const KINDS = ['put', 'ephemeral', 'expired', 'tombstone'] as const
const [PENDING, CONFLICT, PRESENT] = [1, 2, 4]
const [OWN, SHOWN] = [4, 8]

export function writeRow (out: ByteWriter, { versions, shown, isPending, isConflict }: Row): void {
  out.u8((isPending ? PENDING : 0) | (isConflict ? CONFLICT : 0) | (shown === null ? 0 : PRESENT))
  if (shown !== null) {
    out.varint(shown.print)
    out.varint(shown.ends)
  }
  out.varint(versions.length)
  for (const version of versions) {
    writeDot(out, version)
    out.u8(KINDS.indexOf(version.kind) | (version.isOwn ? OWN : 0) | (version.isShown ? SHOWN : 0))
    out.varint(version.time)
    out.varint(version.bytes)
    out.varint(version.at)
    out.text(version.site)
  }
}

/** Throws a WireError on anything but a whole, valid encoding, as the other decoders here do. */
export function decodeRow (bytes: Uint8Array): Row {
  const reader = new ByteReader(bytes)
  const flags = reader.u8()
  if (flags > 7) reader.fail('unknown flags')
  const shown = (flags & PRESENT) === 0 ? null : { print: reader.varint(), ends: reader.varint() }
  const versions: Version[] = []
  for (let left = reader.count(WRITER_BYTES + 6); left > 0; left--) {
    const { writer, counter } = readDot(reader)
    const own = reader.u8()
    if (own > 15) reader.fail('unknown flags')
    const [time, bytes, at, site] = [reader.varint(), reader.varint(), reader.varint(), reader.text(NAME_BYTES_MAX)]
    const kind = KINDS[own & 3] as Version['kind']
    const [isOwn, isShown] = [(own & OWN) !== 0, (own & SHOWN) !== 0]
    versions.push({ writer, counter, kind, time, site, bytes, at, isOwn, isShown })
  }
  reader.end()
  return { versions, shown, isPending: (flags & PENDING) !== 0, isConflict: (flags & CONFLICT) !== 0 }
}

/** Stores the key with the value, so the record also maps a dot to its key. */
export function writeValue (out: ByteWriter, key: Uint8Array, value: Uint8Array): void {
  out.bytes(key)
  out.raw(value)
}

export function decodeValue (bytes: Uint8Array): { key: Uint8Array, value: Uint8Array } {
  const reader = new ByteReader(bytes)
  return { key: reader.bytes(), value: reader.raw(reader.remaining) }
}

export interface Registration {
  readonly name: string
  readonly range: KeyRange
}

export function encodeRegistration ({ name, range }: Registration): Uint8Array {
  const out = new ByteWriter()
  out.text(name)
  for (const bound of range) out.bytes(bound)
  return out.finish()
}

export function decodeRegistration (bytes: Uint8Array): Registration {
  const reader = new ByteReader(bytes)
  const registration: Registration = { name: reader.text(NAME_BYTES_MAX), range: [reader.bytes(), reader.bytes()] }
  reader.end()
  return registration
}
