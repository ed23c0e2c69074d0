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
 * reconnect-core only schedules retries. It never sees a socket, because it mishandles late or repeated errors, dials
 * that throw, and connections that are accepted and dropped. Instead, each `Attempt` emits `connect` once a session
 * exists, and then `close` once.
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
      // The backoff requires `maxDelay > initialDelay`.
      maxDelay: Math.max(reconnectMaxMs, reconnectMinMs + 1),
      // Jitter keeps nodes that lost the same peer from reconnecting together.
      randomisationFactor: 0.5
    })
    this.#reconnect.on('reconnect', (_n, delayMs) => { this.#delayMs = delayMs })
    // No attempt emits 'error', but an unhandled one would throw.
    this.#reconnect.on('error', () => {})
  }

  start (): void {
    if (this.#stopped) return
    this.#reconnect.connect(undefined)
  }

  /** Stops permanently. Once `reconnect` is false, `reset()` only cancels the retry timer. */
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

  /** The session with the node that last answered at this address. */
  get #session (): LiveSession | undefined {
    return this.#peerId === null ? undefined : this.#context.sessions.get(this.#peerId)
  }

  #dial (attempt: Attempt): void {
    if (this.#attempts++ > 0) {
      // reconnect-core retries from a timer, so this call is not re-entrant.
      this.#context.handler.onReconnect(this.#address, this.#attempts - 1, this.#delayMs)
      if (this.#stopped) return
    }
    this.#connect(attempt, outcome => { this.#onOutcome(attempt, outcome) })
  }

  /** Checks which node has the address now. Failures are not reported while its previous node is connected. */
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
        // This side may have no session: the peer may have just started one, or not noticed that the old one died.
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
   * Silently schedules another dial of this node's own address, which may later lead elsewhere: a name can cover
   * several nodes, or move to another machine.
   */
  #recheckLater (attempt: Attempt): void {
    this.#attempts = 0
    const timer = this.#context.env.setTimer(() => { attempt.close() }, RECHECK_MS, false)
    attempt.onEnd = () => { timer.cancel() }
    attempt.open()
  }

  /**
   * Suspends dialling while a session with the peer exists, whichever side dialled. Rechecks the address if the session
   * does not confirm it, because another node may have taken it.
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
  onEnd: () => void = () => {}
  #closed = false

  // Both events are deferred: reconnect-core adds its listeners only after it receives the attempt, and a listener may
  // start the next attempt.
  open (): void {
    queueMicrotask(() => { if (!this.#closed) this.emit('connect') })
  }

  close (): void {
    if (this.#closed) return
    this.#closed = true
    queueMicrotask(() => { this.emit('close') })
  }

  /** Cancels the attempt. Also called by reconnect-core's `disconnect()`. */
  end (): void {
    this.onEnd()
    this.close()
  }
}
