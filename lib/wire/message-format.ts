import type { Message } from '../core/model/messages.ts'
import type { ByteReader, ByteWriter } from './bytes.ts'

/** How one type of messages travels: its code, and then its fields. See `spec/wire.md`, "Messages". */
export interface Format<M> {
  readonly code: number
  write (writer: ByteWriter, message: M): void
  /** Throws a WireError unless the fields are valid. */
  read (reader: ByteReader): M
}

/** The formats of several types of messages, by their names. */
export type Formats<Type extends Message['type']> = {
  readonly [T in Type]: Format<Extract<Message, { readonly type: T }>>
}
