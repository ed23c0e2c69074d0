import type { ByteReader } from './bytes.ts'
import { ByteWriter, readList } from './bytes.ts'

/** Both directions of one encoding. `read` throws a WireError on anything that `write` cannot have written. */
export interface Codec<Value> {
  write (writer: ByteWriter, value: Value): void
  read (reader: ByteReader): Value
}

export type ValueOf<Of> = Of extends Codec<infer Value> ? Value : never

/** Pre-encoded items, which a `list()` codec writes in place of an array. */
export class EncodedList {
  readonly length: number
  readonly bytes: Uint8Array

  constructor (length: number, bytes: Uint8Array) {
    this.length = length
    this.bytes = bytes
  }
}

export const nothing: Codec<null> = { write () {}, read: () => null }
export const flag: Codec<boolean> = { write: (writer, value) => { writer.flag(value) }, read: reader => reader.flag() }
export const u8: Codec<number> = { write: (writer, n) => { writer.u8(n) }, read: reader => reader.u8() }
export const u32: Codec<number> = { write: (writer, n) => { writer.u32(n) }, read: reader => reader.u32() }
export const uint: Codec<number> = { write: (writer, n) => { writer.varint(n) }, read: reader => reader.varint() }
/** A byte string. The decoded value shares memory with the input. */
export const bytes: Codec<Uint8Array> = { write: (writer, b) => { writer.bytes(b) }, read: reader => reader.bytes() }

export function text (bytesMax: number): Codec<string> {
  return { write: (writer, value) => { writer.text(value) }, read: reader => reader.text(bytesMax) }
}

/** Any finite number, as decimal text. */
export const decimal: Codec<number> = {
  write: (writer, value) => { writer.text(String(value)) },
  read (reader) {
    const digits = reader.text(32)
    const value = Number(digits)
    return Number.isFinite(value) && String(value) === digits ? value : reader.fail('no number')
  }
}

/** One byte: the index in `values`. */
export function oneOf<const Value> (...values: Value[]): Codec<Value> {
  return {
    write: (writer, value) => { writer.u8(values.indexOf(value)) },
    read: reader => values[reader.u8()] ?? reader.fail('unknown choice')
  }
}

/** A flag, then the value if it is present. */
export function optional<Value> (codec: Codec<Value>): Codec<Value | undefined> {
  return {
    write (writer, value) {
      writer.flag(value !== undefined)
      if (value !== undefined) codec.write(writer, value)
    },
    read: reader => reader.flag() ? codec.read(reader) : undefined
  }
}

/** Like `optional()`, with null for a missing value. */
export function nullable<Value> (codec: Codec<Value>): Codec<Value | null> {
  const { write, read } = optional(codec)
  return { write: (writer, value) => { write(writer, value ?? undefined) }, read: reader => read(reader) ?? null }
}

/** No bytes: whatever was written, `value` is read. */
export function constant<Value> (value: Value): Codec<Value> {
  return { write () {}, read: () => value }
}

export function pair<First, Second> (first: Codec<First>, second: Codec<Second>): Codec<readonly [First, Second]> {
  return {
    write (writer, value) {
      first.write(writer, value[0])
      second.write(writer, value[1])
    },
    read: reader => [first.read(reader), second.read(reader)]
  }
}

/** Adds a validation to `read`, which fails with `reason`. */
export function checked<Of extends Codec<any>> (
  codec: Of, reason: string, isValid: (value: ValueOf<Of>) => boolean
): Of {
  return {
    ...codec,
    read (reader: ByteReader) {
      const value = codec.read(reader)
      return isValid(value) ? value : reader.fail(reason)
    }
  }
}

/** A count, then the items, each of at least one byte. `what` names them in error messages. */
export function list<Item> (codec: Codec<Item>, max = Infinity, what = 'items'): Codec<readonly Item[]> {
  return {
    write (writer, items) {
      writer.varint(items.length)
      if (items instanceof EncodedList) writer.raw(items.bytes)
      else for (const item of items) codec.write(writer, item)
    },
    read: reader => readList(reader, 1, max, what, () => codec.read(reader))
  }
}

/** The fields, in the order in which they are declared. */
export function struct<Fields extends Record<string, Codec<any>>> (
  fields: Fields
): Codec<{ readonly [Name in keyof Fields]: ValueOf<Fields[Name]> }> {
  const entries = Object.entries(fields)
  return {
    write (writer, value) {
      for (const [name, codec] of entries) codec.write(writer, value[name])
    },
    read (reader) {
      const value: Record<string, unknown> = {}
      for (const [name, codec] of entries) value[name] = codec.read(reader)
      return value as any
    }
  }
}

export function encode<Value> (codec: Codec<Value>, value: Value): Uint8Array {
  const writer = new ByteWriter()
  codec.write(writer, value)
  return writer.finish()
}
