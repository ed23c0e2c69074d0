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

/** The target frame size, which bounds how much data can delay a vote in the same frame. */
const FRAME_BYTES = 256 * 1024

/** What a PIECE and a MARK add to the data. */
const PIECE_HEADER_BYTES = 16
/** The largest PIECE: big enough for a full log group, and small enough for a non-member's frame limit. */
const PIECE_BYTES_MAX = fixedLimits.strangerFrameBytes.value - 2 * FRAME_BYTES

/** A peer is disconnected if more non-bulk messages than this queue up for it. */
const URGENT_MAX = fixedLimits.unreadMessages.value
/** Limits the queued messages that are relayed for observers. */
const RELAYED_BYTES_MAX = fixedLimits.relayedBytes.value
/** The overhead of a relayed message, excluding its writes. */
const RELAY_BYTES = 100
/** Limits a snapshot chunk, leaving room for other messages in its frame. */
export const CHUNK_BYTES_MAX = fixedLimits.frameBytes.value - 4 * FRAME_BYTES

/**
 * Messages of these types replace a queued one of the same type. A node that catches up awaits one answer at a time.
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
 * The send queue for one peer. A turn's messages share frames. Votes and view messages overtake queued bulk data.
 * If the peer supports flow control, bulk data are split and paced. The core's windows bound the queue.
 */
export class LinkOutbox {
  readonly #session: Omit<Session, 'partial'>
  readonly #now: () => number
  /** Null if the peer lacks flow control. */
  readonly #window: SendWindow | null
  #urgent: WireMessage[] = []
  #bulk: WireMessage[] = []
  /** The unsent remainder of data being sent in pieces. */
  #rest: Uint8Array | null = null
  #relayedBytes = 0
  #paused = false

  constructor (session: Omit<Session, 'partial'>, now: () => number) {
    this.#session = session
    this.#now = now
    this.#window = session.version >= FLOW_VERSION ? new SendWindow() : null
  }

  /** Returns false if a limit refuses the message. */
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

  onDrain (): void {
    this.#paused = false
    this.flush()
  }

  /** Returns false for an unsolicited RECEIPT. */
  onReceipt (): boolean {
    return this.#window?.onReceipt(this.#now()) === true
  }

  /** Sends queued messages, as far as backpressure allows. */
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

  /**
   * Drops the queued message that `newer` replaces. The notice of an unconfirmed snapshot transfer is encoded as a
   * DIGEST, but it and a real DIGEST never replace each other.
   */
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

/** Sums the keys and values. Entries written before the database was replicated may exceed the write limit. */
export function chunkBytes ({ entries }: WireMessage & { type: 'chunk' }): number {
  return entries.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0)
}
