import type { WireMessage } from '../../wire/messages.ts'
import { ByteWriter } from '../../wire/bytes.ts'
import { MESSAGES_MAX, writeMessage } from '../../wire/messages.ts'
import { codes } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Session } from '../network.ts'
import { isUnconfirmedNotice } from '../../core/model/unconfirmed.ts'
import { FLOW_VERSION } from '../../wire/flow-messages.ts'
import { scratchSlab } from '../../wire/slab.ts'
import { SendWindow } from './send-window.ts'

/** Frames end here, so that a vote never waits behind more than this in the same frame. */
const FRAME_BYTES = 256 * 1024

/** What a PIECE and a MARK add to the data. */
const PIECE_HEADER_BYTES = 16
/** A full group of the log goes whole, and a piece fits into the frame of a peer that is no member. */
const PIECE_BYTES_MAX = fixedLimits.strangerFrameBytes.value - 2 * FRAME_BYTES

/** A peer that makes us answer and does not read the answers is disconnected at so many. */
const URGENT_MAX = fixedLimits.unreadMessages.value
/** Messages passed on for observers wait up to this size. */
const RELAYED_BYTES_MAX = fixedLimits.relayedBytes.value
/** Of a message that is passed on, beside the writes in it. */
const RELAY_BYTES = 100
/** What a piece of a copy may take: there is room for others in its frame. */
export const CHUNK_BYTES_MAX = fixedLimits.frameBytes.value - 4 * FRAME_BYTES

/**
 * Only the newest of these counts: it takes the place of one that still waits. A node that catches up waits for one
 * answer at a time.
 */
const latestOnlyTypes: ReadonlySet<WireMessage['type']> = new Set([
  'status',
  'refuse',
  'addresses',
  'heartbeat',
  'grant',
  'pace',
  'silent',
  'noted',
  'fetched',
  'chunk',
  'snapshot',
  'verifying',
  'digest',
  'compared',
  'image'
])
/** These carry data. */
const bulkTypes: ReadonlySet<WireMessage['type']> = new Set([
  'prepare',
  'submit',
  'withdraw',
  'fetched',
  'snapshot',
  'chunk',
  'relay',
  'compared',
  'image'
])

/**
 * What is to be sent to one peer. All messages of a turn share a frame. Those that carry data go behind all others:
 * votes and view messages never wait for them. Where the peer knows flow control, they go in pieces, and no faster than
 * the line carries them. Bounded by the windows of the core.
 */
export class LinkOutbox {
  readonly #session: Omit<Session, 'partial'>
  readonly #now: () => number
  /** Null if the peer knows no flow control. */
  readonly #window: SendWindow | null
  #urgent: WireMessage[] = []
  #bulk: WireMessage[] = []
  /** What is left of encoded data that go in pieces. */
  #rest: Uint8Array | null = null
  #relayedBytes = 0
  #paused = false

  constructor (session: Omit<Session, 'partial'>, now: () => number) {
    this.#session = session
    this.#now = now
    this.#window = session.version >= FLOW_VERSION ? new SendWindow() : null
  }

  /** Returns false for a message that is not taken. */
  push (message: WireMessage): boolean {
    if (message.type === 'chunk' && chunkBytes(message) > CHUNK_BYTES_MAX) return false
    const isBulky = bulkTypes.has(message.type)
    if (message.type === 'relay') {
      const bytes = relayBytes(message)
      if (this.#relayedBytes + bytes > RELAYED_BYTES_MAX) return false
      this.#relayedBytes += bytes
    } else if (latestOnlyTypes.has(message.type)) {
      this.#dropSuperseded(message)
    } else if (!isBulky && this.#urgent.length >= URGENT_MAX) {
      this.#session.close(codes.queueFull)
      return false
    }
    ;(isBulky ? this.#bulk : this.#urgent).push(message)
    return true
  }

  /** The transport takes more. */
  onDrain (): void {
    this.#paused = false
    this.flush()
  }

  /** Returns false if none was asked for. */
  onReceipt (): boolean {
    return this.#window?.onReceipt(this.#now()) === true
  }

  /** The end of a turn. */
  flush (): void {
    const window = this.#window
    while (!this.#paused) {
      const sendsData = (this.#rest !== null || this.#bulk.length > 0) && window?.isOpen !== false
      if (!sendsData && this.#urgent.length === 0) return
      if (sendsData && window?.probe(this.#now()) === true) this.#send(frameOf({ type: 'mark' }))
      const writer = new ByteWriter(sendsData ? 512 : 64, scratchSlab)
      this.#fill(writer, this.#urgent)
      // Data never overtake other messages: a learner relies on the STATUS that goes before FETCHED.
      if (this.#urgent.length > 0) this.#send(writer.finish())
      else if (sendsData && window !== null) this.#sendData(writer, window)
      else {
        if (sendsData) this.#fill(writer, this.#bulk)
        this.#send(writer.finish())
      }
    }
  }

  /** `writer` holds the urgent messages that go ahead. */
  #sendData (writer: ByteWriter, window: SendWindow): void {
    const pieceBytes = Math.min(window.stepBytes, PIECE_BYTES_MAX)
    const start = writer.length
    if (this.#rest === null) {
      this.#fill(writer, this.#bulk)
      if (writer.length - start > pieceBytes) {
        const all = writer.finish()
        this.#rest = all.subarray(start)
        writer = new ByteWriter(start + pieceBytes + PIECE_HEADER_BYTES)
        writer.raw(all.subarray(0, start))
      }
    }
    if (this.#rest !== null) {
      const bytes = this.#rest.subarray(0, pieceBytes)
      const last = bytes.length === this.#rest.length
      writeMessage(writer, { type: 'piece', last, bytes })
      this.#rest = last ? null : this.#rest.subarray(bytes.length)
    }
    if (window.onSent(writer.length - start, this.#now())) writeMessage(writer, { type: 'mark' })
    this.#send(writer.finish())
  }

  #send (frame: Uint8Array): void {
    this.#paused = !this.#session.send(frame)
  }

  /** The notice of an unconfirmed copy is a DIGEST on the wire, but neither replaces the other. */
  #dropSuperseded (newer: WireMessage): void {
    const { type } = newer
    const isOther = (message: WireMessage): boolean =>
      message.type !== type || isUnconfirmedNotice(message) !== isUnconfirmedNotice(newer)
    if (bulkTypes.has(type)) this.#bulk = this.#bulk.filter(isOther)
    else this.#urgent = this.#urgent.filter(isOther)
  }

  #fill (writer: ByteWriter, messages: WireMessage[]): void {
    let used = 0
    while (used < messages.length && used < MESSAGES_MAX / 2 - 1 && writer.length < FRAME_BYTES) {
      const message = messages[used++] as WireMessage
      if (message.type === 'relay') this.#relayedBytes -= relayBytes(message)
      writeMessage(writer, message)
    }
    if (used === messages.length) messages.length = 0
    else messages.splice(0, used)
  }
}

function frameOf (message: WireMessage): Uint8Array {
  const writer = new ByteWriter()
  writeMessage(writer, message)
  return writer.finish()
}

function relayBytes ({ message }: WireMessage & { type: 'relay' }): number {
  if (message.type !== 'submit') return RELAY_BYTES
  return message.writes.reduce((bytes, { body }) => bytes + body.length, RELAY_BYTES)
}

/** Its data. A database may hold larger entries than can be written once it is replicated. */
export function chunkBytes ({ entries }: WireMessage & { type: 'chunk' }): number {
  return entries.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0)
}
