import { RecordCursor, Damage } from './format.ts'

const LITERAL = 0
const SHORT_COPY = 1
const COPY = 2
/** Up to this length, a loop is faster than making a view to copy from. */
const SHORT_LITERAL_MAX = 32

/** Decodes Snappy's raw format. LevelDB compresses a table's blocks with it. */
export function uncompress (compressed: Uint8Array): Uint8Array {
  const input = new RecordCursor(compressed)
  const output = new Uint8Array(input.varint())
  let at = 0
  while (!input.isAtEnd) {
    const tag = input.byte()
    const kind = tag & 3
    const high = tag >>> 2
    if (kind === LITERAL) {
      const length = (high < 60 ? high : input.fixed(high - 59)) + 1
      if (at + length > output.length) throw malformed()
      if (length > SHORT_LITERAL_MAX) output.set(input.bytes(length), at)
      else for (let i = 0; i < length; i++) output[at + i] = input.byte()
      at += length
      continue
    }
    const end = at + (kind === SHORT_COPY ? (high & 7) + 4 : high + 1)
    const distance = kind === SHORT_COPY ? (high >>> 3) * 256 + input.byte() : input.fixed(kind === COPY ? 2 : 4)
    if (distance === 0 || distance > at || end > output.length) throw malformed()
    // Byte by byte, because a copy may overlap its own output.
    for (; at < end; at++) output[at] = output[at - distance] as number
  }
  if (at !== output.length) throw malformed()
  return output
}

function malformed (): Damage {
  return new Damage('a block cannot be decompressed')
}
