import { crc32c } from '../../wire/crc32c.ts'
import { ByteReader, ByteWriter } from '../../wire/bytes.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { DIGITS, fromHex, toHex } from '../../wire/hex.ts'

/** How far a feed has come. */
export interface FeedCursor {
  /** The name that the log has where it was last. */
  readonly line: string
  /** The first position of the group that it reads next. */
  readonly first: number
  /** How many entries of that it has given already. */
  readonly skip: number
  /** Of the state, the keys before this one are given; null: all. */
  readonly next: Uint8Array | null
}

const FORMAT = 1

/** A text for programs to keep. Only a feed of the same range can use it. */
export function encodeFeedCursor ({ line, first, skip, next }: FeedCursor, range: KeyRange): string {
  let begin = prefixes.get(range)
  if (begin === undefined) prefixes.set(range, begin = DIGITS[FORMAT] + digestOf(range).toString(16).padStart(8, '0'))
  const writer = next === null ? null : new ByteWriter()
  writer?.optionalBytes(next)
  return begin + line + varint(first) + varint(skip) + (writer === null ? '00' : toHex(writer.finish()))
}

/** The same for all places of a feed, each of which is encoded. */
const prefixes = new WeakMap<KeyRange, string>()

/** As a ByteWriter writes it, in hex digits. */
function varint (value: number): string {
  let text = ''
  for (; value > 0x7f; value = Math.floor(value / 0x80)) text += DIGITS[(value % 0x80) | 0x80]
  return text + DIGITS[value]
}

/** Null if it is of a feed of another range, or was made by a later version. Throws a TypeError if it is no place. */
export function decodeFeedCursor (text: string, range: KeyRange): FeedCursor | null {
  try {
    const reader = new ByteReader(fromHex(text))
    if (reader.u8() > FORMAT) return null
    const isOurs = reader.u32() === digestOf(range)
    const place = {
      line: toHex(reader.raw(8)),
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
