import { crc32c } from '../../wire/crc32c.ts'
import { masked } from './format.ts'
import { BLOCK_BYTES, COMPARATOR, fragments, HEADER_BYTES, tags } from './manifest.ts'

/** A table without its file's name. */
export interface ImageTable {
  readonly level: number
  readonly size: number
  /** Its smallest and its largest key, each with its sequence number and type. */
  readonly bounds: readonly [Uint8Array, Uint8Array]
}

/** One state of a database, without a write-ahead log. */
export interface ImageLayout {
  /** Ordered by file number, which at LSM level 0 means oldest first. */
  readonly tables: readonly ImageTable[]
  /** No entry has a higher sequence number. */
  readonly sequence: number
}

export function bytesOf (tables: ImageLayout['tables']): number {
  return tables.reduce((bytes, { size }) => bytes + size, 0)
}

/**
 * The MANIFEST of a database whose tables are numbered from `first` on. It declares all write-ahead logs with lower
 * numbers obsolete.
 */
export function manifestOf ({ tables, sequence }: ImageLayout, first: number): { name: string, bytes: Uint8Array } {
  const log = first + tables.length
  const edit = [
    tags.comparator, Buffer.from(COMPARATOR),
    tags.log, log,
    tags.nextFile, log + 2,
    tags.lastSequence, sequence,
    ...tables.flatMap(({ level, size, bounds }, i) => [tags.newTable, level, first + i, size, ...bounds])
  ]
  return { name: `MANIFEST-${String(log + 1).padStart(6, '0')}`, bytes: manifestWith(edit) }
}

/** A MANIFEST with one edit, given as its tags and their values. */
export function manifestWith (edit: ReadonlyArray<number | Uint8Array>): Uint8Array {
  const fields = edit.flatMap(field => typeof field === 'number' ? [varint(field)] : [varint(field.length), field])
  return framed(Buffer.concat(fields))
}

/** A file with this one record, in fragments that each fill a block. */
function framed (record: Uint8Array): Uint8Array {
  const room = BLOCK_BYTES - HEADER_BYTES
  const blocks: Uint8Array[] = []
  for (let at = 0; at < record.length; at += room) {
    const part = record.subarray(at, at + room)
    const [isFirst, isLast] = [at === 0, at + room >= record.length]
    const block = Buffer.alloc(HEADER_BYTES + part.length)
    block.writeUInt16LE(part.length, 4)
    block[6] = isFirst ? (isLast ? fragments.full : fragments.first) : (isLast ? fragments.last : fragments.middle)
    block.set(part, HEADER_BYTES)
    block.writeUInt32LE(masked(crc32c(block, 0, HEADER_BYTES - 1)))
    blocks.push(block)
  }
  return Buffer.concat(blocks)
}

function varint (value: number): Uint8Array {
  const bytes: number[] = []
  for (; value >= 128; value = Math.floor(value / 128)) bytes.push(128 + value % 128)
  return Uint8Array.of(...bytes, value)
}
