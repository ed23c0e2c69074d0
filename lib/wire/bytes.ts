import type { Slab } from './slab.ts'

/** Thrown by every decoder on bytes that are not a whole, valid encoding. */
export class WireError extends Error {
  override readonly name = 'WireError'
}

/** Up to this length, a loop copies bytes or a text faster than a call into the runtime. */
const SHORT_MAX = 48

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Big-endian. A DataView would cost more to make than it saves. */
export function setU32 (bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

export function setU64 (bytes: Uint8Array, at: number, value: number): void {
  setU32(bytes, at, Math.floor(value / 0x100000000))
  setU32(bytes, at + 4, value % 0x100000000)
}

/** Writes integers, byte strings and texts one after the other into a buffer that grows as needed. */
export class ByteWriter {
  #buffer: Uint8Array
  #length = 0

  constructor (sizeHint = 64, slab?: Pick<Slab, 'take'>) {
    this.#buffer = slab === undefined ? new Uint8Array(sizeHint) : slab.take(sizeHint)
  }

  get length (): number {
    return this.#length
  }

  u8 (value: number): void {
    this.#reserve(1)
    this.#buffer[this.#length++] = value
  }

  flag (value: boolean): void {
    this.u8(value ? 1 : 0)
  }

  /** Big-endian. */
  u32 (value: number): void {
    this.#reserve(4)
    setU32(this.#buffer, this.#length, value)
    this.#length += 4
  }

  /** A non-negative safe integer, 7 bits a byte, least significant first. */
  varint (value: number): void {
    this.#reserve(8)
    while (value > 0x7fffffff) {
      this.#buffer[this.#length++] = (value % 0x80) | 0x80
      value = Math.floor(value / 0x80)
    }
    while (value > 0x7f) {
      this.#buffer[this.#length++] = (value & 0x7f) | 0x80
      value >>>= 7
    }
    this.#buffer[this.#length++] = value
  }

  raw (bytes: Uint8Array): void {
    const { length } = bytes
    this.#reserve(length)
    const [buffer, at] = [this.#buffer, this.#length]
    if (length > SHORT_MAX) buffer.set(bytes, at)
    else for (let i = 0; i < length; i++) buffer[at + i] = bytes[i] as number
    this.#length += length
  }

  /** Writes the bytes that `digits` spells, without a length. */
  hex (digits: string): void {
    this.#reserve(digits.length >> 1)
    this.#length += this.#buffer.subarray(this.#length).setFromHex(digits).written
  }

  /** A varint length, then the bytes. */
  bytes (bytes: Uint8Array): void {
    this.varint(bytes.length)
    this.raw(bytes)
  }

  optionalBytes (bytes: Uint8Array | null): void {
    this.flag(bytes !== null)
    if (bytes !== null) this.bytes(bytes)
  }

  text (text: string): void {
    if (!(text.length > SHORT_MAX ? this.#longText(text) : this.#shortText(text))) this.bytes(encoder.encode(text))
  }

  data (data: Uint8Array | string): void {
    if (typeof data === 'string') this.text(data)
    else this.bytes(data)
  }

  /** What was written so far. The writer must not be used afterwards. */
  finish (): Uint8Array {
    return this.#buffer.subarray(0, this.#length)
  }

  /** A fast path for short ASCII text, such as most keys. Returns false for other text. */
  #shortText (text: string): boolean {
    const { length } = text
    this.#reserve(length + 1)
    const start = this.#length + 1
    for (let i = 0; i < length; i++) {
      const code = text.charCodeAt(i)
      if (code > 0x7f) return false
      this.#buffer[start + i] = code
    }
    this.#buffer[this.#length] = length
    this.#length = start + length
    return true
  }

  /** Encodes longer ASCII text in place. Returns false for other text. */
  #longText (text: string): boolean {
    const { length } = text
    const before = this.#length
    this.varint(length)
    this.#reserve(length)
    const { read } = encoder.encodeInto(text, this.#buffer.subarray(this.#length, this.#length + length))
    this.#length = read === length ? this.#length + length : before
    return read === length
  }

  #reserve (size: number): void {
    const needed = this.#length + size
    if (needed <= this.#buffer.length) return
    const grown = new Uint8Array(Math.max(needed, this.#buffer.length * 2))
    grown.set(this.#buffer.subarray(0, this.#length))
    this.#buffer = grown
  }
}

/**
 * Caps the items of all lists in one input, since decoding can multiply their size by 100. A node sends at most one
 * maximal write, plus about 2 MiB of others.
 */
export const ITEMS_MAX = 2_000_000
/**
 * Caps a write's operations plus its read keys and ranges. The rest of `ITEMS_MAX` is for earlier messages in its
 * frame.
 */
export const WRITE_ITEMS_MAX = 1_800_000

/** Reads a ByteWriter's output, with bounds checks. Never allocates memory for bytes that have not arrived. */
export class ByteReader {
  readonly #buffer: Uint8Array
  #at = 0
  readonly #items: { left: number }

  /** `whole` is the enclosing reader, whose `ITEMS_MAX` budget this one shares. */
  constructor (buffer: Uint8Array, whole?: ByteReader) {
    this.#buffer = buffer
    this.#items = whole === undefined ? { left: ITEMS_MAX } : whole.#items
  }

  get remaining (): number {
    return this.#buffer.length - this.#at
  }

  get offset (): number {
    return this.#at
  }

  u8 (): number {
    const value = this.#buffer[this.#at]
    if (value === undefined) this.fail('truncated')
    this.#at++
    return value
  }

  flag (): boolean {
    const flag = this.u8()
    if (flag > 1) this.fail('invalid flag')
    return flag === 1
  }

  u32 (): number {
    const value = ((this.u8() << 24) | (this.u8() << 16) | (this.u8() << 8) | this.u8()) >>> 0
    return value
  }

  varint (): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 8; i++) {
      const byte = this.u8()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        // One encoding for each number, so that equal logs have equal bytes.
        if (byte === 0 && i > 0) this.fail('integer with leading zero')
        if (value > Number.MAX_SAFE_INTEGER) this.fail('integer too large')
        return value
      }
      scale *= 0x80
    }
    return this.fail('integer too long')
  }

  /** Reads a list's length, and checks that the remaining input can hold that many items of `itemBytes`. */
  count (itemBytes: number): number {
    const count = this.varint()
    if (count * itemBytes > this.remaining) this.fail('count beyond the end')
    this.#items.left -= count
    if (this.#items.left < 0) this.fail('too many items')
    return count
  }

  /** Returns the next `length` bytes, sharing memory with the input. */
  raw (length: number): Uint8Array {
    if (length > this.remaining) this.fail('truncated')
    this.#at += length
    return this.#buffer.subarray(this.#at - length, this.#at)
  }

  bytes (lengthMax: number = Number.MAX_SAFE_INTEGER): Uint8Array {
    const length = this.varint()
    if (length > lengthMax) this.fail('byte string too long')
    return this.raw(length)
  }

  skipBytes (): void {
    const length = this.varint()
    if (length > this.remaining) this.fail('truncated')
    this.#at += length
  }

  optionalBytes (): Uint8Array | null {
    return this.flag() ? this.bytes() : null
  }

  text (lengthMax: number): string {
    const bytes = this.bytes(lengthMax)
    try {
      return decoder.decode(bytes)
    } catch {
      return this.fail('invalid UTF-8')
    }
  }

  /** Throws if unread bytes remain. */
  end (): void {
    if (this.remaining !== 0) this.fail('trailing bytes')
  }

  fail (reason: string): never {
    throw new WireError(`${reason} at offset ${this.#at}`)
  }
}

export function readList<Item> (
  reader: ByteReader,
  itemBytesMin: number,
  max: number,
  what: string,
  read: () => Item
): Item[] {
  const count = reader.count(itemBytesMin)
  if (count > max) reader.fail(`too many ${what}`)
  return Array.from({ length: count }, read)
}
