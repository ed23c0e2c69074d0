/**
 * This folder encodes messages and log records. `bytes.ts` and `codec.ts` are the primitives, `frame.ts` and
 * `handshake.ts` carry a connection, and this file lists the messages between nodes. The order of fields is the format.
 * See `spec/wire.md`.
 */
import { noLineage } from '../core/model/lineage.ts'
import type { Message, RelayedMessage } from '../core/model/messages.ts'
import { ByteReader } from './bytes.ts'
import type { ByteWriter } from './bytes.ts'
import { bytes, checked, constant, flag, nullable, struct, uint } from './codec.ts'
import type { FlowMessage } from './flow-messages.ts'
import { flow } from './flow-messages.ts'
import { hot } from './hot-messages.ts'
import type { ImageMessage } from './image-messages.ts'
import type { ExactFormat, Format, Formats } from './message-format.ts'
import { anyOf, message } from './message-format.ts'
import {
  addresses, denial, digest, expulsions, founding, groups, id, ids, joining, keys, leases, lineage, entryId, outline,
  owners, removals, rows, sortedIds, view
} from './message-parts.ts'
import type { ScrubMessage } from './scrub-messages.ts'
import { scrubbing } from './scrub-messages.ts'

/** The cluster addresses that the sender knows. The core never sees this message. */
export interface AddressesMessage {
  readonly type: 'addresses'
  readonly addresses: ReadonlyArray<{ readonly host: string, readonly port: number }>
}

export type WireMessage = Message | AddressesMessage | FlowMessage | ScrubMessage | ImageMessage

/** The most messages in one frame. */
export const MESSAGES_MAX = 10_000

const lead = { view, waitMs: uint }
const heartbeat = { epoch: uint, sent: uint, applied: uint }
const snapshot = { base: entryId, seeded: flag, rows, keys }

/** The messages that a member forwards for an observer. */
const relayed: Formats<RelayedMessage> = {
  register: message('register', 0x21, { epoch: uint, start: uint }),
  submit: hot.submit,
  withdraw: message('withdraw', 0x23, { epoch: uint, origin: uint, number: uint }),
  renew: message('renew', 0x24, { epoch: uint, origin: uint, sent: uint, ends: flag })
}

const formats: Formats<WireMessage> = {
  // Views and membership.
  status: message('status', 0x01, {
    promised: uint,
    view: nullable(view),
    installed: uint,
    connected: sortedIds,
    minConsensus: uint,
    caughtUp: flag,
    fit: flag,
    founding: nullable(founding),
    joining: nullable(joining),
    removing: removals,
    recovering: sortedIds
  }),
  propose: checked(
    message('propose', 0x02, { epoch: uint, known: uint, cluster: id, members: ids, without: ids, recover: flag }),
    'without one that is no member', ({ members, without }) => without.every(id => members.includes(id))
  ),
  promise: message('promise', 0x03, {
    epoch: uint,
    accepted: nullable(view),
    known: uint,
    installed: uint,
    intact: flag,
    complete: flag,
    caughtUp: flag,
    minConsensus: uint,
    end: entryId,
    base: uint,
    committed: uint,
    leases
  }),
  refuse: message('refuse', 0x04, { epoch: uint }),
  accept: message('accept', 0x05, { view }),
  accepted: message('accepted', 0x06, { epoch: uint }),
  lead: message('lead', 0x07, lead),
  view: message('view', 0x08, { view }),
  deny: message('deny', 0x09, { id, why: denial }),
  schema: checked(
    message('schema', 0x0a, { newest: uint, oldest: uint }),
    'invalid versions of data', ({ newest, oldest }) => oldest > 0 && oldest <= newest
  ),
  rise: message('rise', 0x0b, { level: uint }),
  autopilot: message('autopilot', 0xa0, { members: uint, closing: flag, expulsions }),

  // Log alignment, heartbeats and leases.
  follow: message('follow', 0x11, { epoch: uint, outline, intact: flag }),
  align: message('align', 0x12, { epoch: uint, common: uint, commonEpoch: uint, openEnd: uint, end: uint }),
  heartbeat: message('heartbeat', 0x31, heartbeat),
  grant: message('grant', 0x32, { epoch: uint, sent: uint }),
  pace: message('pace', 0x90, { isDemotable: flag, isLearner: flag, pauseMs: uint, hasSlowDisk: flag }),

  // Forwarding writes, and renewing ephemeral keys.
  ...relayed,
  renewed: message('renewed', 0x25, { node: id, origin: uint, sent: uint }),
  silent: message('silent', 0x26, { epoch: uint, number: uint, owners }),
  noted: message('noted', 0x27, { epoch: uint, number: uint }),
  relay: message('relay', 0x63, {
    node: id, start: uint, message: anyOf<RelayedMessage>(relayed, 'not to be passed on')
  }),
  unrelayed: message('unrelayed', 0x64, { node: id }),

  // Catch-up, snapshot transfers, and their verification.
  fetch: message('fetch', 0x41, { outline }),
  fetched: message('fetched', 0x42, { common: uint, commonEpoch: uint, committed: uint, truncated: flag, groups }),
  copy: message('copy', 0x43, { after: nullable(bytes), applied: uint }),
  snapshot: message('snapshot', 0x44, { ...snapshot, lineage: constant(noLineage) }),
  verify: message('verify', 0x46, { applied: uint }),
  verifying: message('verifying', 0x47, { position: uint }),
  digest: message('digest', 0x48, { position: uint, digest }),

  addresses: message('addresses', 0x51, { addresses }),
  image: message('image', 0xc0, { body: bytes }),
  ...hot,
  ...flow,
  ...scrubbing
}

/** The longer form of a message, with its optional fields. */
type Longer<Type> = ExactFormat<Required<Extract<Message, { readonly type: Type }>>>

/** From version 3 on, LEAD names the predecessor where epochs were skipped. */
const skippingLead: Longer<'lead'> = message('lead', 0x0c, { ...lead, predecessor: uint })
/** From level 2 on, HEARTBEAT ends with its sender's clocks. */
const stampedHeartbeat: Longer<'heartbeat'> =
  message('heartbeat', 0x33, { ...heartbeat, clock: struct({ wall: uint, age: uint }) })
/** From level 2 on, SNAPSHOT ends with the log's lineage. */
const stampedSnapshot: Longer<'snapshot'> = message('snapshot', 0x49, { ...snapshot, lineage })

export const byCode: ReadonlyMap<number, Format<WireMessage>> = new Map(
  [...Object.values(formats), stampedHeartbeat, stampedSnapshot, skippingLead].map(format => [format.code, format])
)

/** Appends one message to a frame. */
export function writeMessage (writer: ByteWriter, message: WireMessage): void {
  const format = formatOf(message)
  writer.u8(format.code)
  format.write(writer, message)
}

/** Decodes the messages of one frame. Their bodies share its memory. Throws a WireError unless all of it is valid. */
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
