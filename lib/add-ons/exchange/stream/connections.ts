import { sha256 } from '@noble/hashes/sha2.js'
import type { ErrorCode } from '../../../base/errors.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { toBytes } from '../../../base/text.ts'
import { fixedLimits } from '../../../config/limits.ts'
import { exchangeCluster } from '../../../net/kinds.ts'
import type { Address, Identity, NetworkHandler, Session } from '../../../net/network.ts'
import { WireError } from '../../../wire/bytes.ts'
import { ownVersions } from '../../../wire/handshake.ts'
import { nonceBytes } from '../../../wire/identity.ts'
import type { SiteSessionParts } from './site-session.ts'
import { SiteSession } from './site-session.ts'
import type { SitePeers } from './peers.ts'
import { codeOf, reported } from './problems.ts'

/** Callbacks that mirror the replicator's connection events. */
export interface StreamEvents {
  readonly onConnect?: ((address: Address) => void) | undefined
  readonly onDisconnect?: ((address: Address) => void) | undefined
  readonly onReconnect?: ((address: Address) => void) | undefined
  readonly onFail?: ((address: Address) => void) | undefined
  readonly onSession?: (() => void) | undefined
  readonly onSessionEnd?: ((link: SiteSession['link']) => void) | undefined
  /** Reports an option that is valid, but has no effect. */
  readonly onWarning?: ((warning: string) => void) | undefined
}

/** Handles network events: admits nodes of the same exchange, and keeps a `SiteSession` for each. */
export class Connections implements NetworkHandler {
  readonly versions = ownVersions
  /** By node id. */
  readonly sessions = new Map<string, SiteSession>()

  readonly #parts: SiteSessionParts
  readonly #peers: SitePeers
  readonly #events: StreamEvents
  readonly #onChange: () => void
  readonly #identity: Identity
  readonly #stopping = new Set<Promise<unknown>>()
  #isClosed = false

  /** `onChange` is called when a session or a peer's status changes. */
  constructor (
    parts: SiteSessionParts, peers: SitePeers, address: Address | null, events: StreamEvents, onChange: () => void
  ) {
    const { env, name } = parts.replica
    this.#parts = parts
    this.#peers = peers
    this.#events = events
    this.#onChange = onChange
    this.#identity = {
      id: env.randomBytes(16).toHex(),
      start: 1,
      history: [env.randomBytes(nonceBytes).toHex()],
      cluster: exchangeCluster(name, sha256(toBytes(name)).toHex()),
      address,
      name: '',
      observer: false
    }
  }

  /** Resolves when no session uses the replica any more. The caller must also close the network. */
  async close (): Promise<void> {
    this.#isClosed = true
    for (const siteSession of this.sessions.values()) siteSession.end()
    await Promise.all([...this.#stopping, ...[...this.sessions.values()].map(({ stopped }) => stopped)])
  }

  identify (): Identity { return this.#identity }

  /** Enforces the session limit. The handshake has already refused other exchanges and cluster nodes. */
  judge (peer: Identity): ErrorCode | null {
    const isFull = this.sessions.size >= fixedLimits.exchangeSessions.value && !this.sessions.has(peer.id)
    // Exempt dialled peers, so that inbound connections cannot crowd them out.
    return isFull && !this.#peers.all.some(({ id }) => id === peer.id) ? codes.queueFull : null
  }

  frameBytesMaxOf (): number { return fixedLimits.frameBytes.value }

  onSession (session: Session): void {
    if (this.#isClosed) return
    const { id } = session.peer
    const siteSession = new SiteSession(session, this.#parts)
    this.sessions.set(id, siteSession)
    this.#parts.site.refresh()
    this.#onLocated(siteSession)
    this.#events.onSession?.()
  }

  onFrame (session: Session, body: Uint8Array): void {
    try {
      this.#siteSessionOf(session)?.onFrame(body)
    } catch (cause) {
      if (!(cause instanceof WireError)) throw cause
      const message = `The other side of an exchange sent what the protocol does not allow: ${cause.message}`
      this.onClose(session, new ReplicatorError(codes.protocol, message, { cause }))
      session.close(codes.protocol)
    }
  }

  onDrain (session: Session): void { this.#siteSessionOf(session)?.onDrain() }

  onClose (session: Session, error: ReplicatorError): void {
    const siteSession = this.#siteSessionOf(session)
    if (siteSession === undefined) return
    const { stopped, address } = siteSession
    this.sessions.delete(session.peer.id)
    siteSession.end()
    this.#stopping.add(stopped)
    void stopped.then(() => this.#stopping.delete(stopped))

    // Ordinary disconnects, as of browser pages, are not reported. A failed redial is.
    const isFault = error.code === codes.protocol || error.code === codes.queueFull
    const problem = isFault ? reported(this.#parts.errors, error) : { error }
    for (const peer of this.#peers.all) {
      if (peer.id === session.peer.id) Object.assign(peer, { problem, last: siteSession.link })
    }
    this.#events.onSessionEnd?.(siteSession.link)
    this.#onChange()
    if (address !== null) this.#events.onDisconnect?.(address)
  }

  onResolve (address: Address, id: string): void {
    const peer = this.#peers.at(address)
    if (peer === undefined) return
    if (peer.id !== id) peer.last = null
    peer.id = id
    const siteSession = this.sessions.get(id)
    if (siteSession === undefined) this.#onChange()
    else this.#onLocated(siteSession)
  }

  onError (error: Error, address: Address | null): void {
    const peer = address === null ? undefined : this.#peers.at(address)
    if (peer === undefined || this.#isConnected(peer.address)) {
      // Ignore a lost connection: it is a health check, or a duplicate from simultaneous dialling.
      if (codeOf(error) !== codes.connectionLost) reported(this.#parts.errors, error)
      return
    }
    peer.problem = reported(this.#parts.errors, error)
    this.#peers.onUnreachable(peer.address)
    this.#onChange()
  }

  onReconnect (address: Address): void {
    if (!this.#isConnected(address)) this.#events.onReconnect?.(address)
  }

  onFail (address: Address): void { this.#events.onFail?.(address) }

  /** Refusals are handled in `onError()`, which is called next. */
  onRefused (): void {}

  /** An exchange advertises no addresses, so it need not learn its own. */
  onDialledAs (): void {}

  #onLocated (siteSession: SiteSession): void {
    const { session } = siteSession
    const peers = this.#peers.all.filter(({ id }) => id === session.peer.id)
    for (const peer of peers) {
      this.#parts.errors.clear(peer.problem?.error)
      peer.problem = null
    }
    this.#onChange()
    if (siteSession.address !== null) return
    siteSession.address = session.address ?? session.peer.address ?? peers[0]?.address ?? null
    if (siteSession.address !== null) this.#events.onConnect?.(siteSession.address)
  }

  #isConnected (address: Address): boolean {
    return this.sessions.has(this.#peers.at(address)?.id ?? '')
  }

  #siteSessionOf (session: Session): SiteSession | undefined {
    const siteSession = this.sessions.get(session.peer.id)
    return siteSession?.session === session ? siteSession : undefined
  }
}
