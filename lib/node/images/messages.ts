// The bodies of IMAGE messages. See `spec/images.md`, "Messages".
import type { ImageLayout, ImageTable } from '../../store/leveldb/manifest-writer.ts'
import { ByteReader, ByteWriter, readList } from '../../wire/bytes.ts'

export type Request =
  /** Asks for an image at `applied` or later. `id` names it from now on. */
  | { readonly type: 'open', readonly id: number, readonly applied: number }
  | {
    readonly type: 'read'
    readonly id: number
    readonly image: number
    readonly table: number
    readonly offset: number
  }
  /** The tables have arrived, and the receiver still needs the log after `applied`. */
  | { readonly type: 'keep', readonly applied: number }
  | { readonly type: 'close' }

/** `id` is that of the request. */
export type Answer =
  | { readonly type: 'offer', readonly id: number, readonly isUnconfirmed: boolean, readonly layout: ImageLayout }
  | { readonly type: 'bytes', readonly id: number, readonly bytes: Uint8Array }
  | { readonly type: 'refused', readonly id: number }

const codes = { open: 1, read: 2, keep: 3, close: 4, offer: 5, bytes: 6, refused: 7 } as const
const LEVELS = 7
const FOOTER_BYTES = 48
const KEY_SUFFIX_BYTES = 8
/** Two terabytes in LevelDB's usual tables. */
const TABLES_MAX = 1_000_000

export function encode (message: Request | Answer): Uint8Array {
  const writer = new ByteWriter(message.type === 'bytes' ? message.bytes.length + 32 : 64)
  writer.u8(codes[message.type])
  if ('id' in message) writer.varint(message.id)
  if ('applied' in message) writer.varint(message.applied)
  if (message.type === 'read') for (const field of [message.image, message.table, message.offset]) writer.varint(field)
  if (message.type === 'bytes') writer.bytes(message.bytes)
  if (message.type === 'offer') {
    writer.flag(message.isUnconfirmed)
    writer.varint(message.layout.sequence)
    writer.varint(message.layout.tables.length)
    for (const { level, size, bounds } of message.layout.tables) {
      writer.u8(level)
      writer.varint(size)
      for (const key of bounds) writer.bytes(key)
    }
  }
  return writer.finish()
}

/** Throws a WireError unless all of the body is valid. */
export function decode (body: Uint8Array): Request | Answer {
  const reader = new ByteReader(body)
  const message = readMessage(reader)
  reader.end()
  return message
}

function readMessage (reader: ByteReader): Request | Answer {
  switch (reader.u8()) {
    case codes.open:
      return { type: 'open', id: reader.varint(), applied: reader.varint() }
    case codes.read:
      return {
        type: 'read', id: reader.varint(), image: reader.varint(), table: reader.varint(), offset: reader.varint()
      }
    case codes.keep:
      return { type: 'keep', applied: reader.varint() }
    case codes.close:
      return { type: 'close' }
    case codes.offer:
      return { type: 'offer', id: reader.varint(), isUnconfirmed: reader.flag(), layout: readLayout(reader) }
    case codes.bytes:
      return { type: 'bytes', id: reader.varint(), bytes: reader.bytes() }
    case codes.refused:
      return { type: 'refused', id: reader.varint() }
    default:
      return reader.fail('unknown step of an image')
  }
}

function readLayout (reader: ByteReader): ImageLayout {
  return { sequence: reader.varint(), tables: readList(reader, 20, TABLES_MAX, 'tables', () => readTable(reader)) }
}

function readTable (reader: ByteReader): ImageTable {
  const [level, size, bounds] = [reader.u8(), reader.varint(), [reader.bytes(), reader.bytes()] as const]
  if (level >= LEVELS || size < FOOTER_BYTES || bounds.some(key => key.length < KEY_SUFFIX_BYTES)) {
    reader.fail('an impossible table')
  }
  return { level, size, bounds }
}
