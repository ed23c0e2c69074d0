/** The format of a delta: a header, and pieces that contain items. See `spec/exchange.md`, "Delta". */
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { KeyRange } from '../../../core/model/read-set.ts'
import { ByteReader, ByteWriter, WireError } from '../../../wire/bytes.ts'
import { crc32c } from '../../../wire/crc32c.ts'
import type { Dot, Vector } from './vector.ts'
import { covers, EMPTY, readDot, readVector, writeDot, writeVector } from './vector.ts'

export const FORMAT = 1
export const ID_BYTES = 8
/** Limits exchange and site names, in UTF-8. */
export const NAME_BYTES_MAX = 256
/** The size limit of a piece, unless it holds a single larger item. */
export const PIECE_BYTES = 2 ** 20
export const PIECE_ITEMS = 2000
/** Fits the largest legal key and value, with their dots. */
export const PIECE_BYTES_MAX = 27 * 2 ** 20
/** Fits three vectors and two keys of maximum size. */
export const HEADER_BYTES_MAX = 24 * 2 ** 20

export interface Header {
  /** 16 hex digits. */
  readonly id: string
  readonly name: string
  readonly range: KeyRange
  /** The sender's `replicator.schema`. */
  readonly schema: number
  /** The sender. */
  readonly site: string
  /** The versions that the receiver must already have. `vector` covers them. */
  readonly since: Vector
  readonly vector: Vector
  /** Covers the tombstones that the sender has garbage-collected. */
  readonly horizon: Vector
}

/** The vectors of an earlier header that both sides have, so that only differences are sent. */
export type HeaderBase = Pick<Header, 'vector' | 'horizon'>

export const NO_BASE: HeaderBase = { vector: EMPTY, horizon: EMPTY }

/** One version of a key, as it is sent. */
export interface Write {
  /** The index of this write's dot in `Item.dots`. */
  readonly index: number
  /** Milliseconds since 1970; 0 if the value predates the exchange. */
  readonly time: number
  readonly site: string
  /** Null: a tombstone. */
  readonly value: Uint8Array | null
  /** The remaining TTL: 0 if expired, null if there is none. */
  readonly ttlMs: number | null
}

/** A key, the dots of all its versions at the sender, and one of these that the receiver lacks. */
export interface Item {
  readonly key: Uint8Array
  readonly dots: readonly Dot[]
  /** Null only in a full delta, for a key that has nothing new. */
  readonly write: Write | null
}

export interface Piece {
  /** The delta's id. */
  readonly id: string
  readonly number: number
  readonly isLast: boolean
  readonly items: readonly Item[]
}

/** The missing part of an interrupted delta. */
export interface Remainder {
  /** The id of the last received segment. `end` is the next piece number. */
  readonly id: string
  readonly end: number
  /** The last segment's vector, which a sender must cover. */
  readonly needs: Vector
  /** The next segment must match `since` and `isFull`. */
  readonly since: Vector
  readonly isFull: boolean
  /** Requests the versions that `until` covers, from `key` on, except those `sent`. Null requests an ordinary delta. */
  readonly rest: { readonly until: Vector, readonly key: Uint8Array, readonly sent: readonly Dot[] } | null
}

/** Whether a site with these vectors can send the remainder. */
export function canContinue (remainder: Remainder, { vector, horizon }: HeaderBase): boolean {
  return covers(vector, remainder.needs) && remainder.isFull === !covers(remainder.since, horizon)
}

/** A full delta lists every key of the sender in order, because the receiver may have missed collected tombstones. */
export function isFull ({ since, horizon }: Header): boolean {
  return !covers(since, horizon)
}

export function encodeHeader (header: Header, base: HeaderBase = NO_BASE): Uint8Array {
  const out = new ByteWriter(256)
  out.u8(FORMAT)
  out.hex(header.id)
  out.text(header.name)
  out.bytes(header.range[0])
  out.bytes(header.range[1])
  out.varint(header.schema)
  out.text(header.site)
  writeVector(out, header.vector, base.vector)
  writeVector(out, header.horizon, base.horizon)
  out.flag(header.since.size === 0)
  if (header.since.size > 0) writeVector(out, header.since, header.vector)
  return withChecksum(out)
}

/** Throws LEVEL_EXCHANGE_DAMAGED, LEVEL_TOO_LARGE, or LEVEL_UPGRADE_NEEDED for a later format. */
export function decodeHeader (bytes: Uint8Array, base: HeaderBase = NO_BASE): Header {
  return decode(bytes, HEADER_BYTES_MAX, reader => {
    const id = reader.raw(ID_BYTES).toHex()
    const name = reader.text(NAME_BYTES_MAX)
    const range: KeyRange = [new Uint8Array(reader.bytes()), new Uint8Array(reader.bytes())]
    const [schema, site] = [reader.varint(), reader.text(NAME_BYTES_MAX)]
    const [vector, horizon] = [readVector(reader, base.vector), readVector(reader, base.horizon)]
    const since = reader.flag() ? EMPTY : readVector(reader, vector)
    if (!covers(vector, since) || !covers(vector, horizon)) reader.fail('its vectors contradict each other')
    return { id, name, range, schema, site, since, vector, horizon }
  })
}

const [HAS_WRITE, HAS_VALUE, HAS_TTL, HAS_SITE] = [1, 2, 4, 8]

export function encodePiece ({ id, number, isLast, items }: Piece): Uint8Array {
  const out = new ByteWriter(items.reduce((bytes, item) => bytes + itemBytes(item), 32))
  out.u8(FORMAT)
  out.hex(id)
  out.varint(number)
  out.flag(isLast)
  out.varint(items.length)
  let site = ''
  for (const { key, dots, write } of items) {
    out.bytes(key)
    out.varint(dots.length)
    for (const dot of dots) writeDot(out, dot)
    if (write === null) {
      out.u8(0)
      continue
    }
    const { value, ttlMs } = write
    const rest = (value === null ? 0 : HAS_VALUE) | (ttlMs === null ? 0 : HAS_TTL)
    out.u8(HAS_WRITE | rest | (write.site === site ? 0 : HAS_SITE))
    out.varint(write.index)
    out.varint(write.time)
    if (write.site !== site) out.text(site = write.site)
    if (ttlMs !== null) out.varint(ttlMs)
    if (value !== null) out.bytes(value)
  }
  return withChecksum(out)
}

/** Throws like `decodeHeader()`. Keys and values are views on `bytes`. */
export function decodePiece (bytes: Uint8Array): Piece {
  return decode(bytes, PIECE_BYTES_MAX, reader => {
    const [id, number, isLast] = [reader.raw(ID_BYTES).toHex(), reader.varint(), reader.flag()]
    const count = reader.count(3)
    if (count > PIECE_ITEMS) reader.fail('too many items')
    const items: Item[] = []
    let site = ''
    for (let i = 0; i < count; i++) {
      const key = reader.bytes()
      const dots: Dot[] = []
      for (let left = reader.count(9); left > 0; left--) dots.push(readDot(reader))
      const flags = reader.u8()
      if (flags > 15 || (flags > 0 && (flags & HAS_WRITE) === 0)) reader.fail('unknown flags')
      if (flags === 0) {
        items.push({ key, dots, write: null })
        continue
      }
      const [index, time] = [reader.varint(), reader.varint()]
      if (index >= dots.length) reader.fail('a write without a dot')
      if ((flags & HAS_SITE) !== 0) site = reader.text(NAME_BYTES_MAX)
      const ttlMs = (flags & HAS_TTL) === 0 ? null : reader.varint()
      const value = (flags & HAS_VALUE) === 0 ? null : reader.bytes()
      if (value === null && ttlMs !== null) reader.fail('a tombstone with a TTL')
      items.push({ key, dots, write: { index, time, site, value, ttlMs } })
    }
    return { id, number, isLast, items }
  })
}

/** Estimates an item's encoded size. */
export function itemBytes ({ key, dots, write }: Item): number {
  return key.length + 12 * dots.length + (write?.value?.length ?? 0) + 24
}

export function damagedError (why: string, cause?: unknown): ReplicatorError {
  return new ReplicatorError(codes.exchangeDamaged, `A delta is damaged: ${why}`, { cause })
}

function withChecksum (out: ByteWriter): Uint8Array {
  out.u32(crc32c(out.finish()))
  return out.finish()
}

function decode<Result> (bytes: Uint8Array, bytesMax: number, read: (reader: ByteReader) => Result): Result {
  if (bytes.length > bytesMax) {
    throw new ReplicatorError(codes.tooLarge, `A delta has a part of ${bytes.length} bytes; the limit is ${bytesMax}`)
  }
  try {
    const body = new Uint8Array(bytes.buffer, bytes.byteOffset, Math.max(0, bytes.length - 4))
    const reader = new ByteReader(body)
    if (new ByteReader(bytes.subarray(body.length)).u32() !== crc32c(body)) throw damagedError('its checksum is wrong')
    const format = reader.u8()
    if (format > FORMAT) {
      throw new ReplicatorError(codes.upgrade, `A delta has format ${format}: upgrade quorum-level at this site`)
    }
    if (format < FORMAT) reader.fail('unknown format')
    const result = read(reader)
    reader.end()
    return result
  } catch (error) {
    throw error instanceof WireError ? damagedError(error.message, error) : error
  }
}
