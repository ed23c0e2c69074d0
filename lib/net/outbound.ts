import type { Duplex } from 'node:stream'
import type { Timer } from '../base/env.ts'
import { codes, ReplicatorError, secondsOf } from '../base/errors.ts'
import type { ErrorCode } from '../base/errors.ts'
import { dialError } from '../base/failed-attempt.ts'
import { hostAndPort } from '../base/host-and-port.ts'
import { challengeBytes, decodeChallenge, decodeProof, encodeAuth, encodeProof } from '../wire/auth.ts'
import { WireError } from '../wire/bytes.ts'
import { decodeVerdict, decodeWelcome, encodeHello, encodeVerdict, handshakeBytesMax } from '../wire/handshake.ts'
import type { VersionRange } from '../wire/handshake.ts'
import type { Method } from '../wire/rpc-frame.ts'
import type { NetContext } from './context.ts'
import type { LiveSession } from './live-session.ts'
import { log } from './log.ts'
import type { Address, Identity } from './network.ts'
import { explainFailure } from './diagnosis.ts'
import { mismatchOf } from './kinds.ts'
import { reasonFor, secretAdvice } from './refusal.ts'
import { RpcLink } from './rpc-link.ts'
import type { LinkHandler } from './rpc-link.ts'
import type { Secret, Transcript } from './secret.ts'
import { assertStream, isConnecting, setNoDelay } from './transport.ts'
import type { Transport } from './transport.ts'

/** How an attempt to connect ended. */
export type Outcome =
  | { type: 'open', session: LiveSession }
  | { type: 'failed', error: ReplicatorError }
  /** There is another connection to that peer, or will soon be. */
  | { type: 'duplicate' }
  /** The address is our own. */
  | { type: 'self' }

export interface OutboundEvents {
  onLink (link: RpcLink): void
  onResolve (id: string): void
  /** Called once, in a later turn or microtask, unless the attempt is aborted before. */
  onOutcome (outcome: Outcome): void
}

/** One attempt to connect: transport and handshake, on the side that dials. */
export class Outbound implements LinkHandler {
  readonly #context: NetContext
  readonly #address: Address
  readonly #events: OutboundEvents
  #timer: Timer
  #link: RpcLink | null = null
  #deadline = 0
  /** The protocol versions offered in this handshake. */
  readonly #versions: VersionRange
  #version = 0
  #done = false

  constructor (context: NetContext, address: Address, transport: Transport, events: OutboundEvents) {
    this.#context = context
    this.#address = address
    this.#events = events
    this.#versions = context.handler.versions

    const { dialTimeoutMs } = context.limits
    this.#timer = context.env.setTimer(() => {
      this.#end(
        new ReplicatorError(
          codes.timeout,
          `no answer for ${secondsOf(dialTimeoutMs)}. Is the machine up, and does a firewall let this through?`
        )
      )
    }, dialTimeoutMs)
    this.#open(transport)
  }

  /** Cancels the attempt without calling `onOutcome`. */
  abort (): void {
    if (this.#done) return
    this.#done = true
    this.#timer.cancel()
    this.#link?.destroy(new ReplicatorError(codes.closed, 'the network was closed'))
  }

  onCall (): void {
    throw new WireError('a call before the end of the handshake')
  }

  onDrain (): void {}

  onClose (error: ReplicatorError): void {
    const isMute = error.code === codes.timeout && this.#deadline > 0
    const patience = secondsOf(this.#context.limits.handshakeTimeoutMs)
    this.#fail(
      error.code,
      isMute
        ? `connected, but no answer for ${patience}. Is that the port of a node, and is that not overloaded?`
        : error.message,
      error.cause
    )
  }

  #open (transport: Transport): void {
    let opening: Duplex | Promise<Duplex>
    try {
      opening = transport(this.#address.port, this.#address.host)
    } catch (err) {
      opening = Promise.reject(err)
    }

    // The `catch` also turns a TypeError of `#adopt()` into an outcome. A stream is adopted immediately, because it may
    // fail at any time.
    if (isPromise(opening)) opening.then((stream) => { this.#adopt(stream) }).catch((err) => { this.#onNoStream(err) })
    else this.#tryAdopt(opening)
  }

  #tryAdopt (stream: Duplex): void {
    try {
      this.#adopt(stream)
    } catch (err) {
      queueMicrotask(() => { this.#onNoStream(err) })
    }
  }

  #onNoStream (cause: unknown): void {
    if (cause instanceof ReplicatorError) return this.#end(cause)
    this.#end(
      new ReplicatorError(codes.connectionLost, cause instanceof Error ? explainFailure(cause) : String(cause), {
        cause
      })
    )
  }

  #adopt (stream: Duplex): void {
    assertStream(stream)
    if (this.#done) {
      stream.on('error', () => {})
      stream.destroy()
      return
    }

    setNoDelay(stream)
    const link = new RpcLink(this.#context.env, stream, this, handshakeBytesMax)
    this.#link = link
    this.#events.onLink(link)

    if (isConnecting(stream)) stream.once('connect', () => { this.#onConnected(link) })
    else this.#onConnected(link)
  }

  #onConnected (link: RpcLink): void {
    this.#timer.cancel()
    if (this.#done) return

    const { env, limits, secrets: [secret] } = this.#context
    this.#deadline = env.now() + limits.handshakeTimeoutMs
    if (secret === undefined) this.#sendHello(link)
    else this.#authenticate(link, secret)
  }

  /** Authenticates both sides by the secret, before this node reveals its identity. */
  #authenticate (link: RpcLink, secret: Secret): void {
    const nonce = this.#context.env.randomBytes(challengeBytes).toHex()
    const auth = encodeAuth({ versions: this.#versions, nonce })
    this.#call(link, 'auth', auth, (challenge) => {
      const { code } = decodeChallenge(challenge, this.#versions)
      if (code !== null) return this.#onRefused(code, null)

      const transcript = { auth, challenge: challenge.slice() }
      this.#call(link, 'prove', encodeProof(secret.proof('dialler', transcript)), (answer) => {
        this.#onProof(link, secret, transcript, decodeProof(answer))
      })
    })
  }

  #onProof (link: RpcLink, secret: Secret, transcript: Transcript, proof: Uint8Array | null): void {
    if (proof === null) return this.#onRefused(codes.unauthorized, null)
    if (!secret.isProof(proof, 'acceptor', transcript)) {
      return this.#conclude(codes.unauthorized, `the other side does not know the secret. ${secretAdvice}`)
    }
    link.seal(secret.frameMacs('dialler', transcript))
    this.#sendHello(link)
  }

  #sendHello (link: RpcLink): void {
    const { handler, instance } = this.#context
    const body = { instance, identity: handler.identify(), dialled: this.#address }
    this.#call(link, 'hello', encodeHello({ versions: this.#versions, body }), payload => {
      this.#onWelcome(link, payload)
    })
  }

  /** Makes one call, within the deadline of the whole handshake. */
  #call (link: RpcLink, method: Method, payload: Uint8Array, onReply: (payload: Uint8Array) => void): void {
    const timeoutMs = Math.max(1, this.#deadline - this.#context.env.now())
    link.call(method, payload, timeoutMs, (error, reply) => {
      if (error === null && !this.#done) onReply(reply)
    })
  }

  #onWelcome (link: RpcLink, payload: Uint8Array): void {
    const welcome = decodeWelcome(payload, this.#versions)
    const own = this.#context.handler.identify()
    if (welcome.body === null) return this.#onRefused(welcome.code ?? codes.version, null)

    const peer = welcome.body.identity
    this.#version = welcome.version
    if (welcome.body.instance === this.#context.instance) {
      this.#context.handler.onResolve(this.#address, this.#context.handler.identify().id)
      return this.#finish({ type: 'self' })
    }
    if (peer.id === own.id) return this.#onRefused(codes.staleIdentity, null)

    const mismatch = mismatchOf(own, peer)
    if (mismatch !== null) {
      // A node of an older release admits anyone until it has a cluster.
      if (welcome.code === null) this.#sendRefusal(link, codes.clusterMismatch)
      return this.#fail(mismatch.code, mismatch.message)
    }

    this.#events.onResolve(peer.id)
    if (this.#done) return
    if (welcome.code === codes.self) throw new WireError('the peer mistakes this node for itself')
    if (welcome.code !== null) return this.#onRefused(welcome.code, peer)

    const judge = (): void => { if (!this.#done) this.#judge(link, own, peer) }
    if (this.#context.handler.defers?.(peer, judge) !== true) judge()
  }

  #judge (link: RpcLink, own: Identity, peer: Identity): void {
    const { handler, sessions } = this.#context
    const code = handler.judge(peer) ?? sessions.conflict(own.id, peer)
    if (this.#done) return
    if (code !== null) return this.#refuse(link, code)

    if (sessions.decides(own.id, peer)) {
      const order = sessions.nextOrder()
      link.send('start', encodeVerdict({ code: null, order }))
      this.#start(link, peer, order)
    } else {
      this.#call(link, 'start', encodeVerdict({ code: null, order: 0 }), answer => {
        this.#onVerdict(link, peer, answer)
      })
    }
  }

  /** Handles the peer's decision on whether this connection is a duplicate. */
  #onVerdict (link: RpcLink, peer: Identity, payload: Uint8Array): void {
    const { code, order } = decodeVerdict(payload)
    if (code !== null) return this.#onRefused(code, peer)
    if (order === 0) throw new WireError('a session without a number')

    if (this.#context.sessions.isOutdated(peer, order)) this.#finish({ type: 'duplicate' })
    else this.#start(link, peer, order)
  }

  #start (link: RpcLink, peer: Identity, order: number): void {
    const { sessions, secrets } = this.#context
    const address = this.#address
    const session = sessions.start(this.#context, {
      link,
      peer,
      address,
      outbound: true,
      order,
      version: this.#version,
      secret: secrets.length === 0 ? null : 0
    })
    if (session !== null) this.#finish({ type: 'open', session })
  }

  #refuse (link: RpcLink, code: ErrorCode): void {
    this.#sendRefusal(link, code)
    this.#conclude(code, `this node refuses that one, ${reasonFor(code)}`)
  }

  #sendRefusal (link: RpcLink, code: ErrorCode): void {
    link.send('start', encodeVerdict({ code, order: 0 }))
    link.handler = ignore
    link.end(new ReplicatorError(code, `refused: ${code}`))
  }

  /** `peer`: the node that refuses us; null if not known. */
  #onRefused (code: ErrorCode, peer: Identity | null): void {
    if (peer !== null && code !== codes.duplicate) this.#context.refused(peer, code, this.#address)
    const mayBeStranger = code === codes.unauthorized && this.#context.secrets.length === 0
    const advice = mayBeStranger ? '. If neither has a secret, that node needs trustNetwork: true' : ''
    this.#conclude(code, `refused by that node, ${reasonFor(code)}${advice}`)
  }

  #conclude (code: ErrorCode, reason: string): void {
    if (code === codes.duplicate) this.#finish({ type: 'duplicate' })
    else this.#fail(code, reason)
  }

  #end (error: ReplicatorError): void {
    if (this.#link === null) this.#fail(error.code, error.message, error.cause)
    else this.#link.destroy(error)
  }

  #fail (code: ErrorCode, reason: string, cause?: unknown): void {
    this.#finish({ type: 'failed', error: dialError(code, this.#name, reason, cause) })
  }

  #finish (outcome: Outcome): void {
    if (this.#done) return
    this.#done = true
    this.#timer.cancel()
    log('attempt to connect to %s: %s', this.#name, outcome.type === 'failed' ? outcome.error.message : outcome.type)

    const link = this.#link
    if (outcome.type !== 'open' && link !== null && link.error === null) {
      link.handler = ignore
      link.destroy(new ReplicatorError(codes.connectionLost, `given up: ${outcome.type}`))
    }
    this.#events.onOutcome(outcome)
  }

  get #name (): string { return hostAndPort(this.#address) }
}

const ignore: LinkHandler = {
  onCall () {},
  onDrain () {},
  onClose () {}
}

function isPromise (value: unknown): value is Promise<Duplex> {
  return typeof (value as Partial<Promise<Duplex>> | null)?.then === 'function'
}
