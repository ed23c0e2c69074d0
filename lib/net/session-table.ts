import { codes, ReplicatorError } from '../base/errors.ts'
import type { ErrorCode } from '../base/errors.ts'
import { LiveSession } from './live-session.ts'
import type { LiveSessionOptions, SessionContext } from './live-session.ts'
import { log } from './log.ts'
import type { Identity, SecretUse } from './network.ts'

/**
 * The live sessions, at most one per peer.
 *
 * When two nodes dial each other, both must keep the same connection. So the node with the smaller id alone starts and
 * numbers the sessions, one at a time. The other keeps the highest number, because decisions on different connections
 * may arrive out of order.
 */
export class SessionTable {
  readonly #sessions = new Map<string, LiveSession>()
  /** By the index of a secret: when the last session with it ended, by the wall clock. */
  readonly #ended = new Map<number | null, number>()
  #order = 0

  get (id: string): LiveSession | undefined {
    return this.#sessions.get(id)
  }

  all (): LiveSession[] {
    return [...this.#sessions.values()]
  }

  /** True if we decide which connection to this peer is kept. */
  decides (ownId: string, peer: Identity): boolean {
    return ownId < peer.id
  }

  nextOrder (): number {
    return ++this.#order
  }

  /** Returns the code with which an existing session rules out a new one, or null. */
  conflict (ownId: string, peer: Identity): ErrorCode | null {
    const old = this.#sessions.get(peer.id)
    if (old === undefined || peer.start > old.peer.start) return null
    if (peer.start < old.peer.start) return codes.staleIdentity
    if (!this.decides(ownId, peer)) return null

    // If the old connection has silently died, this lets the next attempt succeed.
    old.probe()
    return codes.duplicate
  }

  /** True if a session that the deciding peer started is older than the one that we have. */
  isOutdated (peer: Identity, order: number): boolean {
    const old = this.#sessions.get(peer.id)
    if (old === undefined || peer.start > old.peer.start) return false
    return peer.start < old.peer.start || order <= old.order
  }

  /** Starts a session, in place of an old one. Null if the link was closed by then. */
  start (context: SessionContext, options: LiveSessionOptions): LiveSession | null {
    const { peer, link } = options
    const old = this.#sessions.get(peer.id)
    if (old !== undefined) {
      old.end(new ReplicatorError(codes.connectionLost, peer.start > old.peer.start
        ? `${peer.id.slice(0, 8)} was restarted`
        : `A newer connection with ${peer.id.slice(0, 8)} took the place of this one`))
      old.reportClose()
    }
    if (link.error !== null) return null

    const session = new LiveSession(context, options)
    this.#sessions.set(peer.id, session)
    log('session with %s started (%s)', peer.id.slice(0, 8), options.outbound ? 'outbound' : 'inbound')
    context.handler.onSession(session)
    return session
  }

  useOf (secret: number, wall: number): SecretUse {
    const connections = this.all().filter(session => session.secret === secret).length
    return { connections, lastUsed: connections > 0 ? wall : this.#ended.get(secret) ?? null }
  }

  remove (session: LiveSession, wall: number): void {
    this.#ended.set(session.secret, wall)
    if (this.#sessions.get(session.peer.id) === session) this.#sessions.delete(session.peer.id)
  }
}
