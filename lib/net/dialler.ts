import { EventEmitter } from 'events'
import reconnect from 'reconnect-core'
import { codes } from '../base/errors.ts'
import type { NetContext } from './context.ts'
import type { LiveSession } from './live-session.ts'
import { log } from './log.ts'
import type { Address } from './network.ts'
import { Outbound } from './outbound.ts'
import type { Outcome } from './outbound.ts'
import type { RpcLink } from './rpc-link.ts'
import type { Transport } from './transport.ts'
import { isAt, RECHECK_MS } from './peer-address.ts'

/**
 * Keeps one address connected.
 *
 * reconnect-core says when to try again. It never sees a socket: it trips over errors that come late or
 * twice, over dials that throw, and over connections that are accepted and dropped. Each
 * attempt is an emitter that emits `connect` once, when there is a session, and then `close` once.
 */
export class Dialler {
  readonly #context: NetContext
  readonly #address: Address
  readonly #transport: Transport
  readonly #onLink: (link: RpcLink) => void
  readonly #reconnect: reconnect.Instance<undefined, Attempt>
  #stopped = false
  #failures = 0
  #attempts = 0
  #delayMs = 0
  #peerId: string | null = null
  /** The last node that answered there was this one. */
  #isOwnAddress = false

  constructor (context: NetContext, address: Address, transport: Transport, onLink: (link: RpcLink) => void) {
    this.#context = context
    this.#address = address
    this.#transport = transport
    this.#onLink = onLink

    const { reconnectMinMs, reconnectMaxMs } = context.limits
    this.#reconnect = reconnect<undefined, Attempt>(() => this.#attempt())({
      strategy: 'exponential',
      initialDelay: reconnectMinMs,
      // It wants the one to be larger than the other.
      maxDelay: Math.max(reconnectMaxMs, reconnectMinMs + 1),
      // Nodes that lost the same peer shall not come back at the same moment.
      randomisationFactor: 0.5
    })
    this.#reconnect.on('reconnect', (_n, delayMs) => { this.#delayMs = delayMs })
    // It only emits this if an attempt does, and none does. But an unheard 'error' would throw.
    this.#reconnect.on('error', () => {})
  }

  start (): void {
    if (this.#stopped) return
    this.#reconnect.connect(undefined)
  }

  /** For good. Leaves no timer behind: reset() does nothing more than that once `reconnect` is false. */
  stop (): void {
    if (this.#stopped) return
    this.#stopped = true
    this.#reconnect.reconnect = false
    this.#reconnect.disconnect()
    this.#reconnect.reset()
  }

  #attempt (): Attempt {
    const attempt = new Attempt()
    const session = this.#session
    if (session !== undefined) this.#watchSession(attempt, session)
    else this.#dial(attempt)
    return attempt
  }

  /** The session with the node that answered there last. */
  get #session (): LiveSession | undefined {
    return this.#peerId === null ? undefined : this.#context.sessions.get(this.#peerId)
  }

  #dial (attempt: Attempt): void {
    if (this.#attempts++ > 0) {
      // reconnect-core calls from a timer, a turn of its own.
      this.#context.handler.onReconnect(this.#address, this.#attempts - 1, this.#delayMs)
      if (this.#stopped) return
    }
    this.#connect(attempt, outcome => { this.#onOutcome(attempt, outcome) })
  }

  /** Asks who is there now. A failure is not reported while the node that was there is connected. */
  #recheck (attempt: Attempt): void {
    this.#connect(attempt, outcome => {
      const session = this.#session
      if (outcome.type === 'failed' && session !== undefined) this.#watchSession(attempt, session)
      else this.#onOutcome(attempt, outcome)
    })
  }

  #connect (attempt: Attempt, onOutcome: (outcome: Outcome) => void): void {
    const outbound = new Outbound(this.#context, this.#address, this.#transport, {
      onLink: this.#onLink,
      onResolve: (id) => {
        this.#peerId = id
        this.#context.handler.onResolve(this.#address, id)
      },
      onOutcome: (outcome) => { if (!this.#stopped) onOutcome(outcome) }
    })
    attempt.onEnd = () => { outbound.abort() }
  }

  #onOutcome (attempt: Attempt, outcome: Outcome): void {
    switch (outcome.type) {
      case 'open':
        return this.#watchSession(attempt, outcome.session)

      case 'duplicate': {
        this.#failures = 0
        this.#isOwnAddress = false
        const session = this.#session
        // None if only the peer knows of it yet, or only the peer does not know that it is dead.
        return session === undefined ? attempt.close() : this.#watchSession(attempt, session)
      }

      case 'self':
        log('%s:%d is ourselves', this.#address.host, this.#address.port)
        this.#isOwnAddress = true
        return this.#recheckLater(attempt)

      case 'failed':
        return this.#onFailed(attempt, outcome.error)

      default:
        return outcome satisfies never
    }
  }

  #onFailed (attempt: Attempt, error: Error & { code: string }): void {
    const { limits, handler } = this.#context
    if (error.code === codes.closed && this.#stopped) return
    if (this.#isOwnAddress) return this.#recheckLater(attempt)
    this.#failures++
    this.#context.report(error, this.#address)
    if (this.#failures % limits.failAfter === 0 && !this.#stopped) handler.onFail(this.#address)
    attempt.close()
  }

  /**
   * An address of our own may lead to another node later: if it is a name for several, or goes to another machine.
   * Until then, nobody need hear of it.
   */
  #recheckLater (attempt: Attempt): void {
    this.#attempts = 0
    const timer = this.#context.env.setTimer(() => { attempt.close() }, RECHECK_MS, false)
    attempt.onEnd = () => { timer.cancel() }
    attempt.open()
  }

  /**
   * There is no need to dial as long as there is a session with the peer, whichever side dialled for it. But if the
   * session does not show that the peer is still at this address, another node may have taken it.
   */
  #watchSession (attempt: Attempt, session: LiveSession): void {
    this.#failures = 0
    this.#isOwnAddress = false
    this.#attempts = 1
    const onClosed = (): void => { attempt.end() }
    const onDue = (): void => {
      attempt.onEnd()
      this.#recheck(attempt)
    }
    const timer = isAt(session, this.#address) ? null : this.#context.env.setTimer(onDue, RECHECK_MS, false)
    session.onceClosed.add(onClosed)
    attempt.onEnd = () => {
      timer?.cancel()
      session.onceClosed.delete(onClosed)
    }
    attempt.open()
  }
}

class Attempt extends EventEmitter {
  /** How to give it up. */
  onEnd: () => void = () => {}
  #closed = false

  // Both events in a later turn: reconnect-core listens only when it was given the attempt, and what it
  // does on an event may be the next attempt.
  open (): void {
    queueMicrotask(() => { if (!this.#closed) this.emit('connect') })
  }

  close (): void {
    if (this.#closed) return
    this.#closed = true
    queueMicrotask(() => { this.emit('close') })
  }

  /** Gives it up. reconnect-core's disconnect() calls this, too. */
  end (): void {
    this.onEnd()
    this.close()
  }
}
