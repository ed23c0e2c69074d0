import { captureContext } from '../../base/context.ts'
import type { Environment } from '../../base/env.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { hostAndPort } from '../../base/host-and-port.ts'
import { optionLimits } from '../../config/limits.ts'
import type { Logger } from '../../config/options.ts'
import { isLogger } from '../../replicator/read-options.ts'
import { Notices } from '../../replicator/notices.ts'
import type { Address } from '../../wire/identity.ts'

const FAIL_AFTER = optionLimits.failAfter.value
/** Bounds `#failures`, because a DNS name may keep resolving to new addresses. */
const ADDRESSES_MAX = 1000

interface Emitter {
  emit (event: string, ...args: unknown[]): unknown
  listenerCount (event: string): number
}

export function warnTo (logger: Logger | null): (warning: string) => void {
  return warning => { (logger ?? console).warn(`quorum-level: ${warning}`) }
}

/** An invalid logger is just a warning, because a program may pass an option of this name to its hooks. */
export function readLogger (given: Logger | null | undefined): Logger | null {
  if (given == null || isLogger(given)) return given ?? null
  warnTo(null)("The option 'logger' of connect() has no effect: it needs the methods debug, info, warn and error")
  return null
}

/** Reports a client's connection changes to its `logger`, and as events like those of a node. */
export class ClientEvents {
  readonly #emitter: Emitter
  readonly #env: Environment
  readonly #context = captureContext()
  /** Null without a logger. Errors are then not printed, because the affected calls reject. */
  readonly #notices: Notices | null
  /** Consecutive failed dials, by address. */
  readonly #failures = new Map<string, number>()
  #isReady = false

  constructor (emitter: Emitter, logger: Logger | null, env: Environment) {
    this.#emitter = emitter
    this.#env = env
    this.#notices = logger && new Notices('', logger, env, this.#context)
  }

  onDial (address: Address): void {
    if (this.#failures.has(hostAndPort(address))) this.#emit('reconnect', address.host, address.port)
  }

  onDialFailed (address: Address, error: ReplicatorError): void {
    const count = (this.#failures.get(hostAndPort(address)) ?? 0) + 1
    this.#setFailures(address, count)
    this.onError(error)
    if (count % FAIL_AFTER === 0) this.#emit('fail', address.host, address.port)
  }

  onConnect (address: Address): void {
    this.#setFailures(address, 0)
    this.#notices?.onConnected(hostAndPort(address))
    this.#log('info', 'connect', { address: hostAndPort(address) })
    this.#emit('connect', address.host, address.port)
    if (this.#isReady) return
    this.#isReady = true
    this.#notices?.resetErrors()
    this.#log('info', 'ready', {})
    this.#emit('ready')
  }

  onDisconnect (address: Address, reason: string, failure: ReplicatorError | null): void {
    this.#log(failure === null ? 'info' : 'warn', 'disconnect', { address: hostAndPort(address), reason })
    this.#emit('disconnect', address.host, address.port)
    if (failure !== null) this.onError(failure)
  }

  /** `waitingFor`: why no node admits the client; empty if the client closes. */
  onNotReady (waitingFor: string): void {
    if (!this.#isReady) return
    this.#isReady = false
    this.#log(waitingFor === '' ? 'info' : 'warn', 'notready', { waitingFor })
    this.#emit('notready')
  }

  /** Avoids the event `error`, which would reject every pending `events.once()` although the client recovers. */
  onError (error: ReplicatorError): void {
    if (this.#emitter.listenerCount('connectionError') > 0) this.#emit('connectionError', error)
    else this.#notices?.error(error)
  }

  #setFailures (address: Address, count: number): void {
    if (this.#failures.size >= ADDRESSES_MAX) this.#failures.clear()
    this.#failures.set(hostAndPort(address), count)
  }

  #log (level: 'info' | 'warn', event: string, details: object): void {
    this.#notices?.log(`${event} ${JSON.stringify(details)}`, level)
  }

  #emit (event: string, ...args: unknown[]): void {
    try {
      this.#context(() => this.#emitter.emit(event, ...args))
    } catch (error) {
      // A listener's exception must not break the connector.
      this.#env.nextTurn(() => { throw error })
    }
  }
}
