// The elements that LevelDB's file formats share. See `spec/leveldb.md`.

/** A file of LevelDB does not hold what LevelDB wrote. The message says what is wrong, as a part of a sentence. */
export class Damage extends Error {}

/** Reads the fields of a record whose length is known. Throws a `Damage` if one reaches beyond its end. */
export class RecordCursor {
  readonly #bytes: Uint8Array
  #at = 0

  constructor (bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd (): boolean { return this.#at === this.#bytes.length }

  byte (): number {
    const byte = this.#bytes[this.#at++]
    if (byte === undefined) throw new Damage('a record ends too early')
    return byte
  }

  /** An unsigned little-endian integer of `length` bytes. */
  fixed (length: number): number {
    let value = 0
    for (let i = 0, scale = 1; i < length; i++, scale *= 256) value += this.byte() * scale
    return value
  }

  varint (): number {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = this.byte()
      value += (byte & 127) * scale
      if (byte < 128) return value
    }
  }

  skip (length: number): void {
    if (!(length <= this.#bytes.length - this.#at)) throw new Damage('a record ends too early')
    this.#at += length
  }

  bytes (length: number): Uint8Array {
    this.skip(length)
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}

/** LevelDB rotates and offsets a CRC-32C before it stores it. */
export function masked (crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0
}

/** Whether four stored bytes are this CRC-32C. */
export function isChecksum (stored: Uint8Array, crc: number): boolean {
  return new RecordCursor(stored).fixed(4) === masked(crc)
}
