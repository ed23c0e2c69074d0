import type { ListenOptions } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { hostAndPort } from '../base/host-and-port.ts'
import { instanceBytes, isAddress } from '../wire/handshake.ts'
import { toHex } from '../wire/hex.ts'
import type { ClientAcceptor } from './client-acceptor.ts'
import type { NetContext } from './context.ts'
import type { NetLimits } from './net-limits.ts'
import { Dialler } from './dialler.ts'
import { Inbound } from './inbound.ts'
import { log } from './log.ts'
import { netLimits } from './net-limits.ts'
import type { Address, Network, NetworkHandler, SecretUse } from './network.ts'
import type { RpcLink } from './rpc-link.ts'
import { Secret } from './secret.ts'
import { serverStream } from './server-stream.ts'
import { SessionTable } from './session-table.ts'
import { TcpSockets } from './tcp.ts'
import type { Listener, TcpSettings } from './tcp-sockets.ts'
import type { Transport } from './transport.ts'

export interface StreamNetworkOptions extends Partial<NetLimits> {
  env: Environment
  /** How to reach an address. Default: TCP. */
  transport?: Transport
  /** Dials with the first, and accepts all. Default: none, and any node may connect. */
  secrets?: readonly Uint8Array[]
  /** For TLS on TCP. Default: plain text. */
  settings?: TcpSettings
}

export type { Listener }

/** A network over any streams of bytes: TCP, TLS, HTTP, WebSocket. */
export class StreamNetwork implements Network {
  clients: () => ClientAcceptor | null = () => null
  readonly #env: Environment
  /** Null: TCP. */
  readonly #transport: Transport | null
  readonly #limits: NetLimits
  readonly #secrets: readonly Secret[]
  readonly #sessions = new SessionTable()
  /** What to dial, and with whom: null until the start. */
  readonly #addresses = new Map<string, { address: Address, dialler: Dialler | null }>()
  readonly #handshakes = new Set<Inbound>()
  readonly #links = new Set<RpcLink>()
  readonly #tcp: TcpSockets
  #context: NetContext | null = null
  #closing: Promise<void> | null = null

  constructor (options: StreamNetworkOptions) {
    this.#env = options.env
    this.#transport = options.transport ?? null
    this.#limits = netLimits(options)
    this.#secrets = (options.secrets ?? []).map(secret => new Secret(secret))
    this.#tcp = new TcpSockets(
      options, this.#limits, socket => this.#accept(socket), error => this.#context?.report(error, null)
    )
  }

  get secrets (): SecretUse[] {
    return this.#secrets.map((_, index) => this.#sessions.useOf(index, this.#env.wall()))
  }

  start (handler: NetworkHandler): void {
    if (this.#context !== null) throw new TypeError('The network was started before')
    if (this.#closing !== null) throw closedError()

    this.#context = {
      env: this.#env,
      limits: this.#limits,
      handler,
      sessions: this.#sessions,
      instance: toHex(this.#env.randomBytes(instanceBytes)),
      secrets: this.#secrets,
      clients: () => this.clients(),
      report: (error, address) => { if (this.#closing === null) handler.onError(error, address) },
      refused: (peer, code, address) => { if (this.#closing === null) handler.onRefused(peer, code, address) }
    }
    this.#tcp.start()
    for (const key of this.#addresses.keys()) this.#startDialler(key)
  }

  dial (address: Address): void {
    if (!isAddress(address)) {
      throw new TypeError(`${String(address.host)}:${String(address.port)} is no address: a host and a port are needed`)
    }
    if (this.#closing !== null) return

    const key = hostAndPort(address)
    if (this.#addresses.has(key)) return
    this.#addresses.set(key, { address: { host: address.host, port: address.port }, dialler: null })
    this.#startDialler(key)
  }

  undial (address: Address): void {
    const key = hostAndPort(address)
    this.#addresses.get(key)?.dialler?.stop()
    this.#addresses.delete(key)
  }

  /**
   * A stream of bytes for one inbound connection: `server.pipe(con).pipe(server)`. Destroys the connection
   * when it is closed. Its `error` event, which need not be listened to, tells why.
   */
  createServer (): Duplex {
    const { outer, inner } = serverStream()
    this.#accept(inner)
    return outer
  }

  /**
   * Listens for TCP connections until close(). Rejects as `net.Server` fails, and with a TypeError for a host that is
   * none. An IPv6 address may have the brackets of a URL, as those of peers may.
   */
  async listen (options: number | ListenOptions): Promise<Listener> {
    if (this.#closing !== null) throw closedError()
    return await this.#tcp.listen(options).catch((error: unknown) => {
      throw this.#closing === null ? error : closedError()
    })
  }

  close (): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close (): Promise<void> {
    const error = closedError()
    // The handler may be the caller: it is told of the closed sessions when this turn is over.
    await undefined

    for (const { dialler } of this.#addresses.values()) dialler?.stop()
    // Those that are refused may still read why.
    for (const { link } of [...this.#handshakes]) link.destroy(error)
    for (const session of this.#sessions.all()) session.end(error)
    // Only the links of clients are still open.
    for (const link of this.#links) link.destroy(error)
    await Promise.all([this.#tcp.close(), ...[...this.#links].map((link) => link.closed)])
  }

  #startDialler (key: string): void {
    const context = this.#context
    const dialled = this.#addresses.get(key)
    if (context === null || this.#closing !== null || dialled === undefined) return
    const dialler = new Dialler(context, dialled.address, this.#transport ?? this.#tcp.transport(), link => {
      this.#track(link)
    })
    dialled.dialler = dialler
    // Not now: a transport that fails at once must not call the handler back while it is calling us.
    this.#env.nextTurn(() => { if (this.#closing === null) dialler.start() })
  }

  #accept (stream: Duplex): void {
    const context = this.#context
    if (this.#closing !== null || context === null) {
      const error = closedError('The replicator is not open, and takes no connections')
      stream.on('error', () => {})
      stream.destroy(error)
      log('inbound connection refused: %s', error.message)
      return
    }

    if (this.#handshakes.size >= this.#limits.handshakesMax) this.#evict()
    const inbound = new Inbound(context, stream, (settled) => { this.#handshakes.delete(settled) })
    this.#handshakes.add(inbound)
    this.#track(inbound.link)
  }

  /**
   * Strangers may not fill the memory, nor keep others out: the one that has taken longest makes room, for an honest
   * peer needs a few round trips only. Peers with the secret stay, as long as there are others.
   */
  #evict (): void {
    const all = [...this.#handshakes]
    const oldest = all.find(({ isProven }) => !isProven) ?? all[0]
    oldest?.evict()
  }

  #track (link: RpcLink): void {
    this.#links.add(link)
    link.closed.then(() => { this.#links.delete(link) })
  }
}

function closedError (message = 'The replicator is closed'): ReplicatorError {
  return new ReplicatorError(codes.closed, message)
}
