/** The base of the WebSocket and MessagePort transports, which each supply a `Channel`. */
import { isBytes } from '../../base/bytes.ts'
import { Duplex } from '../duplex.ts'

type Callback = (error?: Error | null) => void

/** Non-empty data, a number of acknowledged bytes, or null for the end of the stream. */
export type Message = Uint8Array | number | null

/** Delivers each message once and in order, until it closes. */
export interface Channel {
  /** Default: 64 KiB. */
  readonly messageBytesMax?: number
  /** The most bytes to send without an acknowledgement, up to `windowBytesMax`. Default: 1 MiB. */
  readonly windowBytes?: number
  send (message: Message): void
  /**
   * With `isClean`, both sides have ended, and sent data must still arrive. Otherwise the peer must notice the failure.
   */
  close (isClean: boolean): void
}

/** The most unacknowledged bytes that a receiver accepts. */
export const windowBytesMax = 8 * 1024 * 1024
/** A receiver acknowledges once it has read this many bytes. */
const ackBytes = 512 * 1024

/**
 * A byte stream over a message channel. Such channels lack backpressure, so the receiver acknowledges the bytes it has
 * read, and the sender keeps at most one window in flight.
 */
export class MessageStream extends Duplex {
  /** Like `net.Socket`: `connect` is emitted when it becomes false. */
  connecting = true
  /** The WebSocket or MessagePort below this stream. A client unrefs it while no call waits. */
  declare socket?: object
  readonly #channel: Channel
  #unsent: Uint8Array[] = []
  #onSent: Callback | null = null
  #inFlightBytes = 0
  #bytesToAck = 0
  #hasSentEnd = false
  #hasReceivedEnd = false
  #isEndRead = false
  /** Why the channel is gone. */
  #lost: Error | null = null

  constructor (channel: Channel) {
    super({ autoDestroy: true })
    this.#channel = channel
    this.once('end', () => {
      this.#isEndRead = true
      if (this.#lost !== null && !this.#hasSentEnd) this.destroy(this.#lost)
    })
  }

  /** Marks the channel as connected, and starts sending. */
  open (): void {
    if (!this.connecting) return
    this.connecting = false
    this.emit('connect')
    this.#send()
  }

  /** Validates and handles a message from the channel. */
  receive (message: unknown): void {
    if (this.destroyed || this.#lost !== null) return
    if (isBytes(message) && message.length > 0) this.#onBytes(message)
    else if (typeof message === 'number') this.#onAck(message)
    else if (message === null) this.#onEnd()
    else this.#fail('a message of an unknown type')
  }

  /**
   * Handles a lost channel, which is an error unless both sides have ended. Data before a received end stay readable.
   */
  lose (error: Error): void {
    if (this.destroyed || this.#lost !== null) return
    this.#lost = error
    if (this.#hasReceivedEnd && (this.#hasSentEnd || !this.#isEndRead)) return
    this.destroy(error)
  }

  override _read (): void {
    // Acknowledging half a window at a time keeps the sender busy with few messages.
    if (this.#bytesToAck < ackBytes) return
    const taken = this.#bytesToAck
    this.#bytesToAck = 0
    this.#channel.send(taken)
  }

  override _write (chunk: Uint8Array, _encoding: string, callback: Callback): void {
    this.#unsent.push(chunk)
    this.#onSent = callback
    this.#send()
  }

  override _writev (chunks: Array<{ chunk: Uint8Array }>, callback: Callback): void {
    this.#unsent = chunks.map(({ chunk }) => chunk)
    this.#onSent = callback
    this.#send()
  }

  override _final (callback: Callback): void {
    if (this.connecting) {
      this.once('connect', () => { this._final(callback) })
    } else if (this.#lost !== null) {
      callback(this.#lost)
    } else {
      this.#hasSentEnd = true
      this.#channel.send(null)
      callback()
    }
  }

  override _destroy (error: Error | null, callback: Callback): void {
    this.connecting = false
    this.#unsent = []
    const held = this.#onSent
    this.#onSent = null
    // Close even a lost channel: some must be closed on both sides.
    this.#channel.close(this.#hasSentEnd && this.#hasReceivedEnd)
    callback(error)
    held?.(error ?? new Error('The stream was destroyed'))
  }

  #send (): void {
    if (this.connecting || this.#onSent === null) return
    const { messageBytesMax = 64 * 1024, windowBytes = 1024 * 1024 } = this.#channel
    let waiting = this.#unsent.reduce((sum, { length }) => sum + length, 0)
    while (waiting > 0 && this.#inFlightBytes < windowBytes && this.#lost === null) {
      const bytes = this.#shift(Math.min(waiting, windowBytes - this.#inFlightBytes, messageBytesMax))
      waiting -= bytes.length
      this.#inFlightBytes += bytes.length
      this.#channel.send(bytes)
    }
    if (waiting > 0 && this.#lost === null) return

    const callback = this.#onSent
    this.#onSent = null
    callback(this.#lost)
  }

  /** Copies the next bytes into a new array, because some channels transfer its buffer. */
  #shift (length: number): Uint8Array {
    const bytes = new Uint8Array(length)
    let filled = 0
    while (filled < length) {
      const chunk = this.#unsent[0] as Uint8Array
      const part = chunk.subarray(0, length - filled)
      bytes.set(part, filled)
      filled += part.length
      if (part.length === chunk.length) this.#unsent.shift()
      else this.#unsent[0] = chunk.subarray(part.length)
    }
    return bytes
  }

  #onBytes (bytes: Uint8Array): void {
    this.#bytesToAck += bytes.length
    if (this.#hasReceivedEnd) this.#fail('bytes after the end')
    else if (this.#bytesToAck > windowBytesMax) this.#fail('more bytes than the window')
    else this.push(bytes)
  }

  #onAck (count: number): void {
    const isPossible = Number.isInteger(count) && count > 0 && count <= this.#inFlightBytes
    if (!isPossible) return this.#fail('it acknowledged bytes that were not sent')
    this.#inFlightBytes -= count
    this.#send()
  }

  #onEnd (): void {
    if (this.#hasReceivedEnd) return this.#fail('a second end')
    this.#hasReceivedEnd = true
    this.push(null)
  }

  #fail (what: string): void {
    this.destroy(new Error(`The other side broke the protocol: ${what}`))
  }
}
