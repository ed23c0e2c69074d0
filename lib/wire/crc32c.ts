// CRC-32C (Castagnoli), as iSCSI and LevelDB use it, eight bytes a step ("slicing-by-8", Kounavis and Berry 2005).
/** Eight consecutive lookup tables. */
const table = new Int32Array(8 * 256)

for (let i = 0; i < table.length; i++) {
  let crc = i < 256 ? i : table[i - 256] as number
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1) !== 0 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  table[i] = crc
}

/** From this length on, reading whole words is worth a DataView. */
const WORDS_BYTES_MIN = 512

/** Returns the unsigned checksum of `bytes` from `start` on. `previous` continues an earlier checksum. */
export function crc32c (bytes: Uint8Array, previous = 0, start = 0): number {
  const { length } = bytes
  let crc = ~previous
  let i = start
  if (length < WORDS_BYTES_MIN) {
    for (; i + 8 <= length; i += 8) crc = step(crc ^ wordAt(bytes, i), wordAt(bytes, i + 4))
  } else {
    const view = new DataView(bytes.buffer, bytes.byteOffset, length)
    for (; i + 8 <= length; i += 8) crc = step(crc ^ view.getInt32(i, true), view.getInt32(i + 4, true))
  }
  for (; i < length; i++) crc = (table[(crc ^ (bytes[i] as number)) & 0xff] as number) ^ (crc >>> 8)
  return ~crc >>> 0
}

function step (low: number, high: number): number {
  return (
    (table[0x700 | (low & 0xff)] as number) ^
    (table[0x600 | ((low >>> 8) & 0xff)] as number) ^
    (table[0x500 | ((low >>> 16) & 0xff)] as number) ^
    (table[0x400 | (low >>> 24)] as number) ^
    (table[0x300 | (high & 0xff)] as number) ^
    (table[0x200 | ((high >>> 8) & 0xff)] as number) ^
    (table[0x100 | ((high >>> 16) & 0xff)] as number) ^
    (table[high >>> 24] as number)
  )
}

function wordAt (bytes: Uint8Array, i: number): number {
  return (
    (bytes[i] as number) |
    ((bytes[i + 1] as number) << 8) |
    ((bytes[i + 2] as number) << 16) |
    ((bytes[i + 3] as number) << 24)
  )
}
