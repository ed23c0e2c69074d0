import type { ByteReader } from './bytes.ts'
import { ByteWriter, readList } from './bytes.ts'

/** Both directions of one encoding. `read` throws a WireError on anything that `write` cannot have written. */
export interface Codec<Value> {
  write (writer: ByteWriter, value: Value): void
  read (reader: ByteReader): Value
}

export type ValueOf<Of> = Of extends Codec<infer Value> ? Value : never

export const nothing: Codec<null> = { write () {}, read: () => null }
export const flag: Codec<boolean> = { write: (writer, value) => { writer.flag(value) }, read: reader => reader.flag() }
export const uint: Codec<number> = { write: (writer, n) => { writer.varint(n) }, read: reader => reader.varint() }
/** Read as a view on the input. */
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

/** A flag, then the value if it is there. */
export function optional<Value> (codec: Codec<Value>): Codec<Value | undefined> {
  return {
    write (writer, value) {
      writer.flag(value !== undefined)
      if (value !== undefined) codec.write(writer, value)
    },
    read: reader => reader.flag() ? codec.read(reader) : undefined
  }
}

/** A count, then the items, each of at least one byte. */
export function list<Item> (codec: Codec<Item>, max = Infinity): Codec<readonly Item[]> {
  return {
    write (writer, items) {
      writer.varint(items.length)
      for (const item of items) codec.write(writer, item)
    },
    read: reader => readList(reader, 1, max, 'items', () => codec.read(reader))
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
