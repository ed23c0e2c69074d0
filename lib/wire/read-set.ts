import { compareBytes } from '../base/bytes.ts'
import type { Deadline, KeyRange, ReadSet } from '../core/model/read-set.ts'
import { hasExtras } from '../core/model/read-set.ts'
import { ByteReader, ByteWriter, ITEMS_MAX, readList } from './bytes.ts'
import { LINE_BYTES } from './group.ts'

/** Sorts after all keys. */
const END = new Uint8Array(12).fill(0xff)
/**
 * The prefix of a final dummy range, which carries the fields that version 2 lacks. It contains no key, so older nodes
 * forward it without effect. See `spec/wire.md`, "Read sets".
 */
const MARK = Uint8Array.of(...END, ...Uint8Array.fromHex('71756f72756d'))
const MARK_END = Uint8Array.of(...END, 0xff)
const [LINKED, FOLLOWS] = [1, 2]

export function writeReads (writer: ByteWriter, reads: ReadSet): void {
  const { line, position, keys, favourMs } = reads
  writer.hex(line)
  writer.varint(position)
  writer.varint(favourMs)
  writer.varint(keys.length)
  for (const key of keys) writer.u32(key)
  writeRanges(writer, hasExtras(reads) ? withExtras(reads) : reads.ranges)
}

function writeRanges (writer: ByteWriter, ranges: readonly KeyRange[]): void {
  writer.varint(ranges.length)
  for (const [from, to] of ranges) {
    writer.bytes(from)
    writer.bytes(to)
  }
}

function withExtras ({ ranges, link, deadlines = [], writes = [] }: ReadSet): KeyRange[] {
  const writer = new ByteWriter()
  writer.raw(MARK)
  writer.u8(link === undefined ? 0 : link.follows ? FOLLOWS : LINKED)
  if (link !== undefined) writer.varint(link.number)
  writer.varint(deadlines.length)
  for (const { index, age } of deadlines) {
    writer.varint(index)
    writer.varint(age)
  }
  writeRanges(writer, writes)
  const before = ranges
    .filter(([from]) => compareBytes(from, END) < 0)
    .map(([from, to]): KeyRange => [from, compareBytes(to, END) < 0 ? to : END])
  return [...before, [writer.finish(), MARK_END]]
}

export function readReads (reader: ByteReader): ReadSet {
  const line = reader.raw(LINE_BYTES).toHex()
  const position = reader.varint()
  const favourMs = reader.varint()
  const keys = readList(reader, 4, ITEMS_MAX, 'keys', () => reader.u32())
  const ranges = readRanges(reader)
  const [last, end = END] = ranges.at(-1) ?? []
  const reads = { line, position, keys, ranges, favourMs }
  if (last === undefined || compareBytes(last.subarray(0, MARK.length), MARK) !== 0) return reads
  const [, before = END] = ranges.at(-2) ?? []
  if (compareBytes(end, MARK_END) !== 0 || compareBytes(before, END) > 0) reader.fail('ranges behind all keys')
  return { ...reads, ranges: ranges.slice(0, -1), ...readExtras(new ByteReader(last.subarray(MARK.length), reader)) }
}

function readExtras (reader: ByteReader): Pick<ReadSet, 'link' | 'deadlines' | 'writes'> {
  const kind = reader.u8()
  if (kind > FOLLOWS) reader.fail('unknown kind of link')
  const link = kind === 0 ? {} : { link: { number: reader.varint(), follows: kind === FOLLOWS } }
  const readDeadline = (): Deadline => ({ index: reader.varint(), age: reader.varint() })
  const deadlines = readList(reader, 2, ITEMS_MAX, 'deadlines', readDeadline)
  const writes = readRanges(reader)
  reader.end()
  return { ...link, ...deadlines.length === 0 ? {} : { deadlines }, ...writes.length === 0 ? {} : { writes } }
}

function readRanges (reader: ByteReader): KeyRange[] {
  const ranges = readList(reader, 2, ITEMS_MAX, 'ranges', () => [reader.bytes(), reader.bytes()] as const)
  ranges.forEach(([from, to], i) => {
    const [, before] = ranges[i - 1] ?? []
    if (compareBytes(from, to) >= 0 || (before !== undefined && compareBytes(before, from) >= 0)) {
      reader.fail('ranges out of order')
    }
  })
  return ranges
}
