import type { Environment, Timer } from '../base/env.ts'
import { codes, ReplicatorError, secondsOf } from '../base/errors.ts'
import type { ErrorCode } from '../base/errors.ts'
import { WireError } from '../wire/bytes.ts'
import type { Method } from '../wire/rpc-frame.ts'
import { log } from './log.ts'
import type { NetLimits } from './net-limits.ts'
import type { Address, Identity, NetworkHandler, Session } from './network.ts'
import type { LinkHandler, RpcLink } from './rpc-link.ts'

export interface SessionContext {
  readonly env: Environment
  readonly limits: NetLimits
  readonly handler: NetworkHandler
  readonly sessions: { remove (session: LiveSession, wall: number): void }
}

export interface LiveSessionOptions {
  link: RpcLink
  peer: Identity
  address: Address | null
  outbound: boolean
  order: number
  version: number
  secret: number | null
}

const noBytes = new Uint8Array(0)

/** A connection after its handshake. Forwards frames, and times out a silent peer. */
export class LiveSession implements Session, LinkHandler {
  readonly peer: Identity
  readonly address: Address | null
  readonly outbound: boolean
  /** The session's sequence number, assigned by the node with the smaller id. */
  readonly order: number
  readonly version: number
  readonly secret: number | null
  /** Called after the handler's onClose. */
  readonly onceClosed = new Set<() => void>()

  readonly #context: SessionContext
  readonly #link: RpcLink
  #error: ReplicatorError | null = null
  #isCloseReported = false
  #timer: Timer | null = null
  #probe: Timer | null = null
  #silentTicks = 0
  #pinged = false

  constructor (context: SessionContext, options: LiveSessionOptions) {
    this.#context = context
    this.#link = options.link
    this.peer = options.peer
    this.address = options.address
    this.outbound = options.outbound
    this.order = options.order
    this.version = options.version
    this.secret = options.secret
    this.#link.handler = this
    this.#link.acceptPayloads(() => Math.min(context.limits.frameBytesMax, context.handler.frameBytesMaxOf(this.peer)))
    this.#watch()
  }

  get partial (): number {
    return this.#link.partial
  }

  send (body: Uint8Array): boolean {
    if (body.length === 0 || body.length > this.#context.limits.frameBytesMax) {
      throw new TypeError(`A frame must have 1 to ${this.#context.limits.frameBytesMax} bytes, has ${body.length}`)
    }
    return this.#link.send('frame', body)
  }

  close (reason: ErrorCode): void {
    this.end(new ReplicatorError(reason, `This node ended the connection with ${this.#name}: ${reason}`))
  }

  /** Like `close()`, with the caller's error. */
  end (error: ReplicatorError): void {
    if (error.code === codes.timeout) this.#link.destroy(error)
    else this.#link.end(error)
  }

  ping (onAnswer: () => void): void {
    this.#link.call('ping', noBytes, Infinity, error => { if (error === null) onAnswer() })
  }

  /** Closes the session unless the peer responds within `heartbeatMs`. */
  probe (): void {
    if (this.#error !== null || this.#probe !== null) return
    const { received } = this.#link
    this.#ping()
    this.#probe = this.#context.env.setTimer(() => {
      // After an event loop stall, the reply may still be unread.
      this.#context.env.nextTurn(() => {
        this.#probe = null
        if (this.#link.received === received) this.#endSilent()
      })
    }, this.#context.limits.heartbeatMs)
  }

  /** Calls the handler's pending `onClose()` immediately. */
  reportClose (): void {
    if (this.#isCloseReported || this.#error === null) return
    this.#isCloseReported = true
    this.#context.handler.onClose(this, this.#error)
    for (const fn of this.onceClosed) fn()
  }

  onCall (method: Method, payload: Uint8Array, reply: (payload: Uint8Array) => void): void {
    switch (method) {
      case 'frame': return this.#onFrame(payload)
      case 'ping': return reply(noBytes)
      case 'auth':
      case 'prove':
      case 'open':
      case 'hello':
      case 'start': throw new WireError(`"${method}" after the handshake`)
      default: return method satisfies never
    }
  }

  #onFrame (body: Uint8Array): void {
    const { frameBytesMax } = this.#context.limits
    if (body.length > frameBytesMax) throw new WireError(`body of ${body.length} bytes exceeds ${frameBytesMax}`)
    this.#context.handler.onFrame(this, body)
  }

  onDrain (): void {
    this.#context.handler.onDrain(this)
  }

  onClose (error: ReplicatorError): void {
    log('session with %s closed: %s %s', this.#name, error.code, error.message)
    this.#error = error
    this.#timer?.cancel()
    this.#probe?.cancel()
    this.#context.sessions.remove(this, this.#context.env.wall())
    // Deferred, because the handler itself may be the caller.
    queueMicrotask(() => { this.reportClose() })
  }

  get #name (): string {
    return this.peer.id.slice(0, 8)
  }

  // Silence is counted in timer ticks, not clock time: after a long stall of this process, the peer's data may still be
  // unread.
  #watch (): void {
    const { heartbeatMs, failureTimeoutMs } = this.#context.limits
    const { received, sent } = this.#link
    this.#timer = this.#context.env.setTimer(() => {
      if (this.#link.received !== received) this.#silentTicks = 0
      else this.#silentTicks++

      if (this.#silentTicks > 1 && this.#silentTicks * heartbeatMs >= failureTimeoutMs) return this.#endSilent()

      if (this.#silentTicks > 0) this.#ping()
      // The peer's ping may be stuck behind its own large frame, so send a sign of life unasked.
      else if (this.#link.sent === sent) this.#link.send('ping', noBytes)

      this.#watch()
    }, heartbeatMs)
  }

  #ping (): void {
    if (this.#pinged) return
    this.#pinged = true
    // No timeout: the reply may be stuck behind a large frame, whose bytes show that the peer is alive.
    this.#link.call('ping', noBytes, Infinity, () => { this.#pinged = false })
  }

  #endSilent (): void {
    this.end(
      new ReplicatorError(
        codes.timeout,
        `${this.#name} has not answered for ${secondsOf(this.#context.limits.failureTimeoutMs)}`
      )
    )
  }
}
