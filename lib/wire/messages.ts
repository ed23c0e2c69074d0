import type { Message } from '../core/model/messages.ts'
import { agreement, skippingLead } from './agreement-messages.ts'
import { autopilot } from './autopilot-messages.ts'
import { ByteReader } from './bytes.ts'
import type { ByteWriter } from './bytes.ts'
import { catchingUp, stampedSnapshot } from './catch-up-messages.ts'
import type { FlowMessage } from './flow-messages.ts'
import { flow } from './flow-messages.ts'
import { following, stampedHeartbeat } from './following-messages.ts'
import type { ImageMessage } from './image-messages.ts'
import { image } from './image-messages.ts'
import type { Format } from './message-format.ts'
import { readAddresses, writeAddresses } from './message-parts.ts'
import { observing } from './observer-messages.ts'
import type { ScrubMessage } from './scrub-messages.ts'
import { scrubbing } from './scrub-messages.ts'
import { writing } from './writing-messages.ts'

/** Addresses of the cluster that the sender knows. The shells exchange it; the core never sees it. */
export interface AddressesMessage {
  readonly type: 'addresses'
  readonly addresses: ReadonlyArray<{ readonly host: string, readonly port: number }>
}

export type WireMessage = Message | AddressesMessage | FlowMessage | ScrubMessage | ImageMessage

/** In one frame. */
export const MESSAGES_MAX = 10_000

const addresses: Format<AddressesMessage> = {
  code: 0x51,
  write (writer, { addresses }) { writeAddresses(writer, addresses) },
  read: reader => ({ type: 'addresses', addresses: readAddresses(reader) })
}

const formats: { readonly [T in WireMessage['type']]: Format<Extract<WireMessage, { readonly type: T }>> } = {
  ...agreement,
  ...autopilot,
  ...following,
  ...writing,
  ...catchingUp,
  ...observing,
  ...flow,
  ...scrubbing,
  image,
  addresses
}

export const byCode: ReadonlyMap<number, Format<WireMessage>> = new Map(
  [...Object.values(formats), stampedHeartbeat, stampedSnapshot, skippingLead].map(format => [format.code, format])
)

/** Appends one message to a frame. */
export function writeMessage (writer: ByteWriter, message: WireMessage): void {
  const format = formatOf(message)
  writer.u8(format.code)
  format.write(writer, message)
}

/** Decodes the messages of one frame. Bodies are views on it. Throws a WireError unless all of it is valid. */
export function readMessages (frame: Uint8Array): WireMessage[] {
  const reader = new ByteReader(frame)
  const messages: WireMessage[] = []
  while (reader.remaining > 0) {
    if (messages.length === MESSAGES_MAX) reader.fail('too many messages')
    const format = byCode.get(reader.u8()) ?? reader.fail('unknown message type')
    messages.push(format.read(reader))
  }
  return messages
}

function formatOf (message: WireMessage): Format<WireMessage> {
  if (message.type === 'heartbeat' && message.clock !== undefined) return stampedHeartbeat
  if (message.type === 'snapshot' && message.lineage.lines.length > 0) return stampedSnapshot
  if (message.type === 'lead' && message.predecessor !== undefined) return skippingLead
  return formats[message.type]
}
