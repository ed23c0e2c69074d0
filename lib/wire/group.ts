import type { Entry, Group, SkipReason, Stamp } from '../core/model/entry.ts'
import { groupBytes, skipReasons } from '../core/model/entry.ts'
import { ByteReader, ByteWriter, setU32, WireError } from './bytes.ts'
import { crc32c } from './crc32c.ts'
import { checkOperations } from './operations.ts'
import { entrySlab } from './slab.ts'

/** The newest known format of log records. Format 1 has no timestamp. */
export const RECORD_FORMAT = 2

/** The record was written by a version of this package that is newer than this one. */
export class FormatError extends WireError {}

/**
 * The wire codes of entries. `keyed` is a write with an idempotency key, and `owned` one with ephemeral keys.
 * `observed` registers an observer, and `placed` also names the origin that it evicts. `line` sets a history id.
 */
const kinds = {
  write: 1,
  skip: 2,
  register: 3,
  seeded: 4,
  keyed: 5,
  observed: 6,
  line: 7,
  owned: 8,
  end: 9,
  placed: 10
} as const

/** The size of a history id. */
export const LINE_BYTES = 8

/** The longest idempotency key, in UTF-8. */
export const KEY_BYTES_MAX = 128

/**
 * The log record of a group, which is also the body of its PREPARE: encoded once, and kept on the group.
 * See `spec/wire.md`, "Groups".
 */
export function encodeGroup (group: Group): Uint8Array {
  if (group.record !== undefined) return group.record

  const writer = new ByteWriter(groupBytes(group) + 16, entrySlab)
  writer.u8(group.stamp === undefined ? 1 : 2)
  writer.u32(0)
  writer.varint(group.epoch)
  writer.varint(group.first)
  if (group.stamp !== undefined) {
    writer.varint(group.stamp.time)
    writer.varint(group.stamp.age)
  }
  writer.varint(group.entries.length)
  for (const entry of group.entries) encodeEntry(writer, entry)

  const record = writer.finish()
  setU32(record, 1, crc32c(record, 0, 5))
  group.record = record
  return record
}

function encodeEntry (writer: ByteWriter, entry: Entry): void {
  const key = entry.kind === 'write' ? entry.key ?? '' : ''
  if (entry.kind === 'register') {
    writer.u8(entry.instead !== undefined ? kinds.placed : entry.observer === true ? kinds.observed : kinds.register)
    writer.hex(entry.node)
    writer.varint(entry.start)
    if (entry.instead !== undefined) writer.varint(entry.instead)
    return
  }
  if (entry.kind === 'line') {
    writer.u8(kinds.line)
    writer.hex(entry.name)
    return
  }
  const sessionMs = entry.kind === 'write' ? entry.sessionMs : undefined
  writer.u8(sessionMs !== undefined ? kinds.owned : key === '' ? kinds[entry.kind] : kinds.keyed)
  writer.varint(entry.origin)
  if (entry.kind === 'end') return
  writer.varint(entry.number)
  if (sessionMs !== undefined) writer.varint(sessionMs)
  if (key !== '' || sessionMs !== undefined) writer.text(key)
  if (entry.kind === 'write') writer.bytes(entry.body)
  else if (entry.kind === 'skip') writer.u8(skipReasons[entry.reason])
}

/** Decodes only the header, but verifies the whole record's format and checksum. */
export function decodeGroupHeader (record: Uint8Array): Header {
  return readHeader(new ByteReader(record), record)
}

/**
 * The entries share memory with `record`. Throws a WireError for an invalid record, or a FormatError for a newer
 * format.
 */
export function decodeGroup (record: Uint8Array, whole?: ByteReader): Group {
  const reader = new ByteReader(record, whole)
  const { epoch, first, count, stamp } = readHeader(reader, record)
  const entries: Entry[] = []
  for (let i = 0; i < count; i++) entries.push(decodeEntry(reader, stamp !== undefined))
  reader.end()
  return stamp === undefined ? { epoch, first, entries, record } : { epoch, first, entries, stamp, record }
}

interface Header {
  epoch: number
  first: number
  count: number
  stamp?: Stamp
}

function readHeader (reader: ByteReader, record: Uint8Array): Header {
  const format = reader.u8()
  if (format > RECORD_FORMAT) throw new FormatError(`record format ${format} is newer than ${RECORD_FORMAT}`)
  if (format === 0) reader.fail('unknown record format')
  if (reader.u32() !== crc32c(record, 0, 5)) reader.fail('checksum mismatch')

  const epoch = reader.varint()
  const first = reader.varint()
  const stamp = format === 1 ? undefined : { time: reader.varint(), age: reader.varint() }
  const count = reader.count(2)
  if (epoch === 0 || first === 0 || count === 0) reader.fail('empty group')
  if (first + count > Number.MAX_SAFE_INTEGER) reader.fail('position too large')
  return stamp === undefined ? { epoch, first, count } : { epoch, first, count, stamp }
}

/** Some entry kinds are valid only in groups with a timestamp (`isStamped`). */
function decodeEntry (reader: ByteReader, isStamped: boolean): Entry {
  const kind = reader.u8()
  if (kind === kinds.register || kind === kinds.observed) {
    return {
      kind: 'register',
      node: reader.raw(16).toHex(),
      start: reader.varint(),
      ...kind === kinds.observed ? { observer: true } : {}
    }
  }

  if (kind === kinds.placed && isStamped) {
    return {
      kind: 'register',
      node: reader.raw(16).toHex(),
      start: reader.varint(),
      observer: true,
      instead: reader.varint()
    }
  }
  if (kind === kinds.line && isStamped) return { kind: 'line', name: reader.raw(LINE_BYTES).toHex() }

  const origin = reader.varint()
  if (kind === kinds.end && isStamped) return { kind: 'end', origin }
  const number = reader.varint()
  if (kind === kinds.owned && isStamped) {
    const sessionMs = reader.varint()
    const key = reader.text(KEY_BYTES_MAX)
    const body = reader.bytes()
    checkOperations(body, reader)
    return { kind: 'write', origin, number, body, key, sessionMs }
  }
  if (kind === kinds.write || kind === kinds.keyed) {
    const key = kind === kinds.keyed ? readKey(reader) : ''
    const body = reader.bytes()
    checkOperations(body, reader)
    return { kind: 'write', origin, number, body, key }
  }
  if (kind === kinds.skip) {
    const code = reader.u8()
    for (const reason of Object.keys(skipReasons) as SkipReason[]) {
      if (skipReasons[reason] === code && (isStamped || code < skipReasons.conflict)) {
        return { kind: 'skip', origin, number, reason }
      }
    }
    return reader.fail('unknown skip reason')
  }
  if (kind === kinds.seeded) return { kind: 'seeded', origin, number }
  return reader.fail('unknown entry kind')
}

/** Reads a non-empty idempotency key. */
export function readKey (reader: ByteReader): string {
  const key = reader.text(KEY_BYTES_MAX)
  return key === '' ? reader.fail('an empty key') : key
}
