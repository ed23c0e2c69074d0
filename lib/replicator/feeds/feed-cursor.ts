import { crc32c } from '../../wire/crc32c.ts'
import { ByteReader, ByteWriter } from '../../wire/bytes.ts'
import type { KeyRange } from '../../core/model/read-set.ts'

/** A feed's progress through the log and its initial snapshot. */
export interface FeedCursor {
  /** Identifies the log's history up to the last delivered position. See `replicator.lineage()`. */
  readonly line: string
  /** The first position of the next group to read. */
  readonly first: number
  /** The number of entries already delivered from the group at `first`. */
  readonly skip: number
  /** The next key of the initial snapshot; null once that is complete. */
  readonly next: Uint8Array | null
}

const FORMAT = 1
/** The two hex digits of each byte value. Every item needs a token, so its numbers are written without a buffer. */
const BYTE_DIGITS = Array.from({ length: 256 }, (_, byte) => Uint8Array.of(byte).toHex())

/** Encodes the public resume token, which is valid only for the same range. */
export function encodeFeedCursor ({ line, first, skip, next }: FeedCursor, range: KeyRange): string {
  let begin = prefixes.get(range)
  if (begin === undefined) {
    begin = BYTE_DIGITS[FORMAT] + digestOf(range).toString(16).padStart(8, '0')
    prefixes.set(range, begin)
  }
  const writer = next === null ? null : new ByteWriter()
  writer?.optionalBytes(next)
  return begin + line + varint(first) + varint(skip) + (writer === null ? '00' : writer.finish().toHex())
}

/** Caches each range's token prefix, since every item needs a token. */
const prefixes = new WeakMap<KeyRange, string>()

/** Like `ByteWriter.varint()`, but in hex. */
function varint (value: number): string {
  let text = ''
  for (; value > 0x7f; value = Math.floor(value / 0x80)) text += BYTE_DIGITS[(value % 0x80) | 0x80]
  return text + BYTE_DIGITS[value]
}

/** Returns null for a token of another range or a later release. Throws a TypeError if it is malformed. */
export function decodeFeedCursor (text: string, range: KeyRange): FeedCursor | null {
  try {
    const reader = new ByteReader(Uint8Array.fromHex(text))
    if (reader.u8() > FORMAT) return null
    const isOurs = reader.u32() === digestOf(range)
    const place = {
      line: reader.raw(8).toHex(),
      first: reader.varint(),
      skip: reader.varint(),
      next: reader.optionalBytes()
    }
    reader.end()
    return isOurs ? place : null
  } catch (error) {
    throw new TypeError("The option 'since' must be a position that changes() has given", { cause: error })
  }
}

function digestOf ([from, to]: KeyRange): number {
  const writer = new ByteWriter()
  writer.bytes(from)
  writer.bytes(to)
  return crc32c(writer.finish())
}
