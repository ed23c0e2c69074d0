import type { Formats } from './message-format.ts'

/** The first protocol version with flow control. */
export const FLOW_VERSION = 3

/** Messages of one connection; the core never sees them. See `spec/wire.md`, "Flow control". */
export type FlowMessage =
  /** A fragment of a frame's payload; `last` marks the final one. */
  | { readonly type: 'piece', readonly last: boolean, readonly bytes: Uint8Array }
  /** Asks for a receipt. */
  | { readonly type: 'mark' }
  | { readonly type: 'receipt' }

export const flow: Formats<FlowMessage> = {
  piece: {
    code: 0x52,
    write (writer, { last, bytes }) {
      writer.flag(last)
      writer.bytes(bytes)
    },
    read: reader => ({ type: 'piece', last: reader.flag(), bytes: reader.bytes() })
  },
  mark: { code: 0x53, write () {}, read: () => ({ type: 'mark' }) },
  receipt: { code: 0x54, write () {}, read: () => ({ type: 'receipt' }) }
}
