// The bodies of IMAGE messages. See `spec/images.md`, "Messages".
import type { ImageLayout } from '../../store/leveldb/manifest-writer.ts'
import { ByteReader, ByteWriter } from '../../wire/bytes.ts'
import { bytes, checked, flag, list, pair, struct, u8, uint } from '../../wire/codec.ts'
import { anyOf, message } from '../../wire/message-format.ts'

export type Request =
  /** Requests an image at position `applied` or later. Later reads identify the image by this `id`. */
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

/** A response, which echoes the request's `id`. */
export type Answer =
  | { readonly type: 'offer', readonly id: number, readonly isUnconfirmed: boolean, readonly layout: ImageLayout }
  | { readonly type: 'bytes', readonly id: number, readonly bytes: Uint8Array }
  | { readonly type: 'refused', readonly id: number }

const LEVELS = 7
const FOOTER_BYTES = 48
const KEY_SUFFIX_BYTES = 8
/** Enough for two terabytes at LevelDB's default table size. */
const TABLES_MAX = 1_000_000

const table = checked(
  struct({ level: u8, size: uint, bounds: pair(bytes, bytes) }),
  'an impossible table',
  ({ level, size, bounds }) =>
    level < LEVELS && size >= FOOTER_BYTES && bounds.every(key => key.length >= KEY_SUFFIX_BYTES)
)
const layout = struct({ sequence: uint, tables: list(table, TABLES_MAX, 'tables') })

const bodyCodec = anyOf<Request | Answer>({
  open: message('open', 1, { id: uint, applied: uint }),
  read: message('read', 2, { id: uint, image: uint, table: uint, offset: uint }),
  keep: message('keep', 3, { applied: uint }),
  close: message('close', 4, {}),
  offer: message('offer', 5, { id: uint, isUnconfirmed: flag, layout }),
  bytes: message('bytes', 6, { id: uint, bytes }),
  refused: message('refused', 7, { id: uint })
}, 'unknown step of an image')

export function encode (message: Request | Answer): Uint8Array {
  const writer = new ByteWriter(message.type === 'bytes' ? message.bytes.length + 32 : 64)
  bodyCodec.write(writer, message)
  return writer.finish()
}

/** Throws a WireError unless all of the body is valid. */
export function decode (body: Uint8Array): Request | Answer {
  const reader = new ByteReader(body)
  const message = bodyCodec.read(reader)
  reader.end()
  return message
}
