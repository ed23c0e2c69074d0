import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import type { Environment, Timer } from '../../base/env.ts'
import { codes, secondsOf } from '../../base/errors.ts'
import type { ErrorCode, ReplicatorError } from '../../base/errors.ts'
import { acceptError } from '../../base/failed-attempt.ts'
import type { TlsConfig, TlsSource } from '../../config/tls-source.ts'
import { explainFailure } from '../diagnosis.ts'
import type { NetLimits } from '../net-limits.ts'
import type { Refusal } from './alerts.ts'
import { alerts, encodeAlert, refusalOf } from './alerts.ts'
import { createTlsServer } from './config.ts'

/** The first byte of a TLS handshake. No frame of the protocol and no HTTP request begins with it. */
const HANDSHAKE_RECORD = 0x16

/** A connection whose TLS handshake is complete, or that is in plain text. */
export interface Arrival {
  readonly socket: Socket
  /** The first bytes, still unread in the socket; null with TLS. */
  readonly plainText: Uint8Array | null
  /** Why the option `tls` refuses the connection, or null. */
  readonly refusal: Refusal | null
}

export interface AcceptorHost {
  readonly env: Environment
  readonly limits: Pick<NetLimits, 'handshakeTimeoutMs' | 'handshakesMax'>
  /** Returns whether the host takes the socket. Otherwise the refusal is sent to the peer. */
  onArrival (arrival: Arrival): boolean
  onError (error: ReplicatorError): void
}

interface Pending {
  readonly timer: Timer
  readonly from: string
  /** Whether the TLS handshake is in progress. */
  isShaking: boolean
}

/**
 * Distinguishes TLS from plain text by the first byte, and performs the handshake. Each connection has a deadline, and
 * the oldest is evicted at the limit, so stalled ones block nobody.
 */
export class TlsAcceptor {
  readonly #source: TlsSource
  readonly #host: AcceptorHost
  /** By TCP socket, oldest first. */
  readonly #pending = new Map<Socket, Pending>()
  /** One server per configuration, so TLS sessions admitted under an old authority cannot resume. */
  readonly #servers = new WeakMap<TlsConfig, Server>()

  constructor (source: TlsSource, host: AcceptorHost) {
    this.#source = source
    this.#host = host
  }

  accept (socket: Socket): void {
    const { env, limits: { handshakeTimeoutMs, handshakesMax } } = this.#host
    const [oldest] = this.#pending.keys()
    if (oldest !== undefined && this.#pending.size >= handshakesMax) this.#drop(oldest)
    const timer = env.setTimer(() => {
      this.#fail(socket, codes.timeout, `the TLS handshake has not ended within ${secondsOf(handshakeTimeoutMs)}`)
    }, handshakeTimeoutMs)
    this.#pending.set(socket, { timer, from: fromOf(socket), isShaking: false })
    const onGone = (): void => { if (this.#pending.get(socket)?.isShaking === false) this.#drop(socket) }
    socket.on('error', onGone).on('close', onGone).on('end', onGone).once('data', (first: Buffer) => {
      socket.pause().unshift(first)
      this.#source.current()
        .then(config => { if (this.#pending.has(socket)) this.#begin(socket, first, config) })
        .catch((error: Error) => {
          this.#drop(socket)
          this.#host.onError(acceptError(codes.tls, '', error.message))
        })
    })
  }

  /** Ends the connections that have not been handed over. */
  close (): void {
    for (const socket of this.#pending.keys()) this.#drop(socket)
  }

  #begin (socket: Socket, first: Buffer, config: TlsConfig): void {
    if (first[0] !== HANDSHAKE_RECORD) {
      const refusal = { alert: alerts.tlsRequired, message: 'it uses plain text, and this node requires TLS' }
      return this.#handOver(socket, { socket, plainText: first, refusal: config.mode === 'require' ? refusal : null })
    }
    const server = this.#servers.get(config) ?? this.#serverFor(config)
    Object.assign(this.#pending.get(socket) as Pending, { isShaking: true })
    server.emit('connection', socket)
  }

  #serverFor (config: TlsConfig): Server {
    // Verify the certificate here, so the peer can be sent the result.
    const server = createTlsServer(config).on('secureConnection', socket => {
      socket.on('error', () => {})
      const refusal = config.requestCert && config.rejectUnauthorized ? judge(socket) : null
      this.#handOver(tcpSocketOf(socket), { socket, plainText: null, refusal })
    })
    server.on('tlsClientError', (cause: NodeJS.ErrnoException, socket) => {
      const isHangUp = cause.code === 'ECONNRESET'
      const why = isHangUp
        ? "it hung up in the TLS handshake. Does it trust this node's certificate?"
        : `the TLS handshake failed, ${explainFailure(cause)}`
      this.#fail(tcpSocketOf(socket), isHangUp ? codes.connectionLost : codes.tls, why)
    })
    this.#servers.set(config, server)
    return server
  }

  #handOver (tcp: Socket, arrival: Arrival): void {
    const [pending, { socket, refusal }] = [this.#pending.get(tcp), arrival]
    if (pending === undefined) return this.#drop(socket)
    pending.isShaking = false
    if (this.#host.onArrival(arrival)) {
      pending.timer.cancel()
      this.#pending.delete(tcp)
    } else if (refusal === null) socket.end()
    // The socket stays pending until closed, because the peer may read the alert slowly.
    else socket.end(encodeAlert(refusal.alert))
    socket.resume()
  }

  /** Only a failed handshake is reported: a connection that has sent nothing is a health check. */
  #fail (socket: Socket, code: ErrorCode, why: string): void {
    const pending = this.#pending.get(socket)
    this.#drop(socket)
    if (pending?.isShaking !== true) return
    this.#host.onError(acceptError(code, pending.from, why))
  }

  #drop (socket: Socket): void {
    this.#pending.get(socket)?.timer.cancel()
    this.#pending.delete(socket)
    socket.destroy()
  }
}

export function refusalError (socket: Socket, { message }: Refusal): ReplicatorError {
  return acceptError(codes.tls, fromOf(socket), message)
}

/** Omits the port, so repeated errors have identical messages. */
function fromOf ({ remoteAddress }: Socket): string {
  return remoteAddress === undefined ? '' : ` from ${remoteAddress.replace(/^::ffff:(?=\d+\.)/i, '')}`
}

function judge (socket: TLSSocket): Refusal | null {
  if (socket.getPeerX509Certificate() === undefined) {
    const message = 'it has no TLS client certificate, and this node requires one'
    return { alert: alerts.certificateRequired, message }
  }
  return socket.authorized ? null : refusalOf(String(socket.authorizationError))
}

/** Node.js has no public way from a TLS socket to the one that it wraps. */
function tcpSocketOf (socket: TLSSocket): Socket {
  return (socket as TLSSocket & { _parent: Socket })._parent
}
