import { isHidden, isReserved, RESERVED } from '../../store/keys.ts'
import { isExpiryKey } from '../../store/layout.ts'
import { ByteWriter, WireError } from '../../wire/bytes.ts'
import type { FlowMessage } from '../../wire/flow-messages.ts'
import { flow, FLOW_VERSION } from '../../wire/flow-messages.ts'
import type { WireMessage } from '../../wire/messages.ts'
import { readMessages } from '../../wire/messages.ts'
import type { Group } from '../../core/model/entry.ts'
import { Operations } from '../../core/model/operations.ts'
import type { LinkOutbox } from './outbox.ts'

const KEPT_BYTES_MIN = 64 * 1024

export type Received = Exclude<WireMessage, FlowMessage>

/** Receives one peer's frames: reassembles PIECE messages, and acknowledges MARK messages. */
export class Inbox {
  /** Counts the received pieces that did not complete a frame. */
  pieces = 0
  readonly #version: number
  readonly #outbox: LinkOutbox
  readonly #frameBytesMax: () => number
  /** The pieces received so far of an incomplete frame. */
  #parts: Array<Uint8Array | ByteWriter> = []
  #bytes = 0
  #bytesMax = 0

  constructor (version: number, outbox: LinkOutbox, frameBytesMax: () => number) {
    this.#version = version
    this.#outbox = outbox
    this.#frameBytesMax = frameBytesMax
  }

  /** The messages that this frame completes. Throws a WireError if the peer has broken the protocol. */
  take (body: Uint8Array): Received[] {
    const messages = readFrame(body)
    if (messages.every(isReceived)) return messages
    if (this.#version < FLOW_VERSION) throw new WireError('flow control in a session that has none')
    const received = messages.flatMap(message => {
      if (isReceived(message)) return message
      if (message.type === 'piece') return this.#onPiece(message, body.length)
      if (message.type === 'mark') this.#outbox.push({ type: 'receipt' })
      else if (!this.#outbox.onReceipt()) throw new WireError('a receipt that was not asked for')
      return []
    })
    // Flush here, because an idle core triggers no flush.
    this.#outbox.flush()
    return received
  }

  #onPiece ({ last, bytes }: FlowMessage & { type: 'piece' }, frameBytes: number): Received[] {
    if (this.#parts.length === 0) this.#bytesMax = this.#frameBytesMax()
    this.#bytes += bytes.length
    if (this.#bytes > this.#bytesMax) throw new WireError(`pieces of more than ${this.#bytesMax} bytes`)
    // A piece keeps its whole frame in memory, so copy it unless it is large and fills most of the frame.
    if (bytes.length >= Math.max(KEPT_BYTES_MIN, frameBytes / 2)) this.#parts.push(bytes)
    else this.#lastWriter().raw(bytes)
    if (!last) {
      this.pieces++
      return []
    }
    const whole = new ByteWriter(this.#bytes)
    for (const part of this.#parts) whole.raw(part instanceof ByteWriter ? part.finish() : part)
    this.#parts = []
    this.#bytes = 0
    const messages = readFrame(whole.finish())
    if (!messages.every(isReceived)) throw new WireError('flow control inside of pieces')
    return messages
  }

  #lastWriter (): ByteWriter {
    const last = this.#parts[this.#parts.length - 1]
    if (last instanceof ByteWriter) return last
    const writer = new ByteWriter()
    this.#parts.push(writer)
    return writer
  }
}

function isReceived (message: WireMessage): message is Received {
  return !(message.type in flow)
}

/** Decodes a frame. Throws a WireError if it is invalid, or touches the node's local records. */
export function readFrame (body: Uint8Array): WireMessage[] {
  const messages = readMessages(body)
  for (const message of messages) {
    switch (message.type) {
      case 'submit':
        for (const write of message.writes) refuseReserved(write.body)
        break
      case 'prepare':
        refuseGroup(message.group)
        break
      case 'fetched':
        for (const group of message.groups) refuseGroup(group)
        break
      case 'copy':
        if (message.after !== null) refuseKey(message.after)
        break
      case 'chunk':
        // Check the bounds too: keys between them that the chunk lacks will be deleted.
        refuseKey(message.after)
        if (message.through !== null) refuseKey(message.through)
        for (const [key] of message.entries) refuseKey(key)
        break
    }
  }
  return messages
}

function refuseGroup (group: Group): void {
  for (const entry of group.entries) if (entry.kind === 'write') refuseReserved(entry.body)
}

function refuseReserved (body: Uint8Array): void {
  const operations = new Operations(body)
  while (operations.next()) {
    // Checking the first byte avoids a subarray for nearly every key.
    const isSuspect = body[operations.keyStart] === RESERVED[0]
    if (isSuspect && isLocal(operations.key)) throw new WireError('an operation on a reserved key')
  }
}

function refuseKey (key: Uint8Array): void {
  // Expiry records are transferred with the user's keys.
  if (isLocal(key) && !isExpiryKey(key)) throw new WireError('a copy of a reserved key')
}

/** Whether the key is a node-local record, which no replicated write changes. */
function isLocal (key: Uint8Array): boolean {
  return isReserved(key) && !isHidden(key)
}
