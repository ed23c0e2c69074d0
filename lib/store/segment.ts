import { compareBytes } from '../base/bytes.ts'
import { toBytes } from '../base/text.ts'
import type { Group, EntryId } from '../core/model/entry.ts'
import { ByteReader, ByteWriter, WireError, setU32, setU64 } from '../wire/bytes.ts'
import { crc32c } from '../wire/crc32c.ts'
import { FormatError } from '../wire/group.ts'
import { scratchSlab } from '../wire/slab.ts'
import type { Files } from './files.ts'

/** The version of the layout of a segment. A higher one was written by a later release. */
export const SEGMENT_FORMAT = 1
/** The file offset of a segment's first block. */
export const FIRST_BLOCK = 8192
/** Offsets have four bytes. */
export const SEGMENT_MAX = 0xffffffff
/** The offset of the header's backup copy, far enough away to survive damage to the first. */
const SECOND_COPY = 4096

const SALT_BYTES = 8
/** A block header takes this, plus `RECORD_BYTES` per record. */
const BLOCK_HEADER_BYTES = 32
const RECORD_BYTES = 13
/** The block header repeats each record's first bytes: its format and checksum. */
const PREFIX_BYTES = 5

/** The read size of `findBlock()`. */
const SEARCH_BYTES = 1 << 20

const magic = toBytes('qlvl-log')

export interface SegmentHeader {
  /** The log's id, in 16 hex digits. */
  readonly id: string
  /** The increasing number in the file's name. */
  readonly sequence: number
  /** The preceding segment's sequence number; 0 for the first. */
  readonly previous: number
  /** The oldest segment that the log needed when this one began. */
  readonly oldest: number
  /** The last entry before this segment. */
  readonly base: EntryId
  /** The file size in bytes. */
  readonly size: number
  /** Distinguishes this segment's blocks from stale ones in a recycled file. */
  readonly salt: Uint8Array
}

/** One file of a log. See `spec/log-files.md`. */
export interface Segment extends SegmentHeader {
  readonly name: string
  /** The initial value of block checksums, from the id, sequence and salt. */
  readonly seed: number
}

/** The records of one append. */
export interface Block {
  readonly offset: number
  readonly length: number
  readonly records: readonly BlockRecord[]
}

export interface BlockRecord {
  /** Position of the first entry. */
  readonly first: number
  /** The number of entries. */
  readonly count: number
  /** A view of the read buffer. */
  readonly record: Uint8Array
}

export type FileKind = 'log' | 'spare'

export function fileName (sequence: number, kind: FileKind): string {
  return `${sequence.toString(16).padStart(16, '0')}.${kind}`
}

/** Returns null unless this names a segment or a spare. */
export function parseName (name: string): { sequence: number, kind: FileKind } | null {
  const [, digits, kind] = /^([0-9a-f]{16})\.(log|spare)$/.exec(name) ?? []
  if (digits === undefined) return null
  const sequence = parseInt(digits, 16)
  return Number.isSafeInteger(sequence) && sequence > 0 ? { sequence, kind: kind as FileKind } : null
}

export function makeSegment (header: SegmentHeader): Segment {
  const common = new Uint8Array(16 + SALT_BYTES)
  common.set(Uint8Array.fromHex(header.id))
  setU64(common, 8, header.sequence)
  common.set(header.salt, 16)
  return { ...header, name: fileName(header.sequence, 'log'), seed: crc32c(common) }
}

/** Encodes both copies of the segment header, padded to `FIRST_BLOCK`. */
export function encodeSegment (segment: SegmentHeader): Uint8Array {
  const writer = new ByteWriter(128)
  writer.raw(magic)
  writer.u8(SEGMENT_FORMAT)
  writer.hex(segment.id)
  for (const number of [
    segment.sequence,
    segment.previous,
    segment.oldest,
    segment.base.position,
    segment.base.epoch,
    segment.size
  ]) { writer.varint(number) }
  writer.raw(segment.salt)
  const header = writer.finish()

  const bytes = new Uint8Array(FIRST_BLOCK)
  for (const at of [0, SECOND_COPY]) {
    bytes.set(header, at)
    new DataView(bytes.buffer).setUint32(at + header.length, crc32c(header))
  }
  return bytes
}

/** Null if this is not the header of the segment with this number. Throws a FormatError on a newer one. */
export function decodeSegment (bytes: Uint8Array, sequence: number): Segment | null {
  const copies = [bytes.subarray(0, SECOND_COPY), bytes.subarray(SECOND_COPY)]
  for (const copy of copies) {
    const header = decodeCopy(copy)
    if (header?.sequence === sequence) return makeSegment(header)
  }
  for (const copy of copies) {
    const format = compareBytes(copy.subarray(0, magic.length), magic) === 0 ? copy[magic.length] ?? 0 : 0
    if (format > SEGMENT_FORMAT) {
      throw new FormatError(`segment format ${format} of ${fileName(sequence, 'log')} is newer than ${SEGMENT_FORMAT}`)
    }
  }
  return null
}

function decodeCopy (bytes: Uint8Array): SegmentHeader | null {
  const reader = new ByteReader(bytes)
  try {
    if (compareBytes(reader.raw(magic.length), magic) !== 0 || reader.u8() !== SEGMENT_FORMAT) return null
    const id = reader.raw(8).toHex()
    const sequence = reader.varint()
    const previous = reader.varint()
    const oldest = reader.varint()
    const base = { position: reader.varint(), epoch: reader.varint() }
    const size = reader.varint()
    const salt = reader.raw(SALT_BYTES).slice()
    const checksum = crc32c(bytes.subarray(0, reader.offset))
    return reader.u32() === checksum ? { id, sequence, previous, oldest, base, size, salt } : null
  } catch (error) {
    if (error instanceof WireError) return null
    throw error
  }
}

export function blockBytes (records: readonly Uint8Array[]): number {
  let bytes = BLOCK_HEADER_BYTES + RECORD_BYTES * records.length
  for (const record of records) bytes += record.length
  return bytes
}

export function encodeBlockHeader (
  segment: Segment,
  offset: number,
  groups: readonly Group[],
  records: readonly Uint8Array[]
): Uint8Array {
  const header = scratchSlab.take(BLOCK_HEADER_BYTES + RECORD_BYTES * records.length)
  header.set(segment.salt)
  setU32(header, 12, offset)
  setU32(header, 16, blockBytes(records))
  setU32(header, 20, records.length)
  setU64(header, 24, (groups[0] as Group).first)

  let at = BLOCK_HEADER_BYTES
  for (let i = 0; i < records.length; i++, at += RECORD_BYTES) {
    const record = records[i] as Uint8Array
    setU32(header, at, (groups[i] as Group).entries.length)
    setU32(header, at + 4, record.length)
    for (let j = 0; j < PREFIX_BYTES; j++) header[at + 8 + j] = record[j] as number
  }
  setU32(header, 8, crc32c(header, segment.seed, 12))
  return header
}

/**
 * Decodes the block at `offset`, where `bytes` begins. Returns the length needed if `bytes` is too short, or null if
 * the header is invalid or contradicts the records. Does not verify the records' checksums.
 */
export function decodeBlock (bytes: Uint8Array, segment: Segment, offset: number): Block | number | null {
  const needed = checkBlockHeader(bytes, segment, offset)
  if (needed !== true) return needed === false ? null : needed

  const view = viewOf(bytes)
  const length = view.getUint32(16)
  if (bytes.length < length) return length
  const records: BlockRecord[] = []
  let first = readPosition(view, 24)
  let start = BLOCK_HEADER_BYTES + RECORD_BYTES * view.getUint32(20)
  for (let at = BLOCK_HEADER_BYTES, end = start; at < end; at += RECORD_BYTES) {
    const count = view.getUint32(at)
    const size = view.getUint32(at + 4)
    const record = bytes.subarray(start, start + size)
    for (let i = 0; i < PREFIX_BYTES; i++) if (record[i] !== bytes[at + 8 + i]) return null
    records.push({ first, count, record })
    first += count
    start += size
  }
  // A wrong length would misplace the next block; 0 would loop forever.
  return start === length ? { offset, length, records } : null
}

/** Returns whether the block header is valid, or the length needed to decide. */
function checkBlockHeader (bytes: Uint8Array, segment: Segment, offset: number): boolean | number {
  if (bytes.length < BLOCK_HEADER_BYTES) return BLOCK_HEADER_BYTES
  for (let i = 0; i < SALT_BYTES; i++) if (bytes[i] !== segment.salt[i]) return false
  const view = viewOf(bytes)
  const headerBytes = BLOCK_HEADER_BYTES + RECORD_BYTES * view.getUint32(20)
  if (view.getUint32(12) !== offset || offset + headerBytes > segment.size) return false
  if (bytes.length < headerBytes) return headerBytes
  return view.getUint32(8) === crc32c(bytes.subarray(12, headerBytes), segment.seed)
}

/** Yields the consecutive valid blocks from `offset` on, reading about `windowBytes` at a time. */
export async function * readBlocks (
  files: Files,
  segment: Segment,
  offset: number,
  windowBytes: number
): AsyncGenerator<Block[]> {
  let needed: number = BLOCK_HEADER_BYTES
  for (;;) {
    const length = Math.min(Math.max(windowBytes, needed), segment.size - offset)
    if (length < needed) return
    const window = await files.read(segment.name, offset, length)
    if (window.length < needed) return

    const blocks: Block[] = []
    let at = 0
    let next = decodeBlock(window, segment, offset)
    while (next !== null && typeof next !== 'number') {
      blocks.push(next)
      at += next.length
      next = decodeBlock(window.subarray(at), segment, offset + at)
    }
    if (blocks.length > 0) yield blocks
    if (next === null) return
    needed = next
    offset += at
  }
}

/** Returns the offset of the first valid block header at or after `from`, or null. */
export async function findBlock (files: Files, segment: Segment, from: number): Promise<number | null> {
  for (let at = from; at + BLOCK_HEADER_BYTES <= segment.size; at += SEARCH_BYTES - SALT_BYTES + 1) {
    const bytes = await files.read(segment.name, at, Math.min(SEARCH_BYTES, segment.size - at))
    for (let i = indexOfSalt(bytes, segment.salt, 0); i !== -1; i = indexOfSalt(bytes, segment.salt, i + 1)) {
      if (await hasBlock(files, segment, at + i)) return at + i
    }
  }
  return null
}

/** Whether a file without a valid header has a first block of this segment. */
export async function hasLostHeader (files: Files, id: string, sequence: number): Promise<boolean> {
  const name = fileName(sequence, 'log')
  const size = await files.size(name)
  const salt = await files.read(name, FIRST_BLOCK, SALT_BYTES)
  if (salt.length < SALT_BYTES) return false
  const base = { position: 0, epoch: 0 }
  return await hasBlock(files, makeSegment({ id, sequence, previous: 0, oldest: 0, base, size, salt }), FIRST_BLOCK)
}

/** Checks only the block's header. */
async function hasBlock (files: Files, segment: Segment, offset: number): Promise<boolean> {
  for (let needed = BLOCK_HEADER_BYTES; ;) {
    const bytes = await files.read(segment.name, offset, needed)
    const found = bytes.length < needed ? false : checkBlockHeader(bytes, segment, offset)
    if (typeof found === 'boolean') return found
    needed = found
  }
}

/** Searches by a nonzero byte of the salt, since most of a segment may be zeros. */
function indexOfSalt (bytes: Uint8Array, salt: Uint8Array, from: number): number {
  const rare = Math.max(0, salt.findIndex(byte => byte !== 0))
  const next = (at: number): number => bytes.indexOf(salt[rare] as number, at)
  for (let i = next(from + rare); i !== -1; i = next(i + 1)) {
    let same = 0
    while (same < SALT_BYTES && bytes[i - rare + same] === salt[same]) same++
    if (same === SALT_BYTES) return i - rare
  }
  return -1
}

function viewOf (bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

function readPosition (view: DataView, at: number): number {
  return view.getUint32(at) * 0x100000000 + view.getUint32(at + 4)
}
