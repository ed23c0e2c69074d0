import type { Core } from '../core/core.ts'
import type { Input, WriteCall } from '../core/model/effects.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Links } from '../net/links/links.ts'
import type { Effects } from './effects.ts'
import type { Ending } from './rejection.ts'
import type { Requests } from './requests.ts'
import type { Standing } from './standing.ts'
import type { Tracer } from './tracer.ts'

interface StepsHost extends Ending {
  readonly requests: Requests
  /** This node cannot go on. */
  fail (error: ReplicatorError): void
  /** Nothing is decided here any more. */
  readonly stopped: boolean
  /** The core may be in another state. */
  observe (): void
}

/**
 * Runs a core: gives it one input after the other, and begins what it asks for before the next. Its messages to others
 * are sent at the end of the turn.
 */
export class Steps {
  readonly #host: StepsHost
  readonly #standing: Standing
  readonly #env: Environment
  readonly #effects: Effects
  readonly #links: Links
  readonly #tracer: Tracer
  readonly #inputs: Input[] = []
  /** Writes that were called since the last input. */
  #calls: WriteCall[] = []
  #hasSent = false
  #running = false
  #turnScheduled = false

  constructor (
    host: StepsHost,
    standing: Standing,
    env: Environment,
    effects: Effects,
    links: Links,
    tracer: Tracer
  ) {
    this.#host = host
    this.#standing = standing
    this.#env = env
    this.#effects = effects
    this.#links = links
    this.#tracer = tracer
  }

  get gathered (): number { return this.#calls.length }

  /** All writes of a turn are one input. */
  write (call: WriteCall): void {
    this.#calls.push(call)
    this.scheduleTurn()
  }

  /** Gives an input to the core. Inputs that come before there is one wait for it. */
  take (input: Input): void {
    if (this.#calls.length > 0) {
      this.#inputs.push({ type: 'writes', calls: this.#calls })
      this.#calls = []
    }
    this.#inputs.push(input)
    const { core } = this.#standing
    // Executing an effect may lead to the next input.
    if (this.#running || core === null) return
    this.#running = true
    // Not with shift(): at a start, there may be as many as can wait, and each would move all others.
    for (let i = 0; i < this.#inputs.length; i++) this.#step(core, this.#inputs[i] as Input)
    this.#inputs.length = 0
    this.#running = false
    this.#host.observe()
    if (this.#turnScheduled) return
    if (core.needsFlush) this.scheduleTurn()
    // These come alone: no other message would join their frames in this turn.
    else if (this.#hasSent && (input.type === 'persisted' || input.type === 'tick')) this.#send()
    else if (this.#hasSent) this.scheduleTurn()
  }

  /** Sends what there is to tell. `last`: nothing more will follow. */
  flush (last: boolean): void {
    this.take({ type: 'flush', last })
    this.#send()
  }

  /** One flush for all that happened in this turn of the event loop. */
  scheduleTurn (): void {
    if (this.#turnScheduled) return
    this.#turnScheduled = true
    this.#env.nextTurn(this.#endTurn)
  }

  readonly #endTurn = (): void => {
    const isNeeded = this.#calls.length > 0 || (!this.#host.stopped && this.#standing.core?.needsFlush === true)
    if (isNeeded) this.take({ type: 'flush', last: false })
    this.#turnScheduled = false
    this.#send()
    // A listener has written.
    if (this.#calls.length > 0) this.scheduleTurn()
  }

  #send (): void {
    this.#hasSent = false
    this.#links.flush()
  }

  #step (core: Core, input: Input): void {
    const now = this.#env.now()
    this.#tracer.onInput(input, now)
    try {
      for (const effect of core.step(input, now, this.#env.wall())) {
        this.#hasSent ||= effect.type === 'send'
        this.#effects.execute(effect)
      }
      // Nobody is left, unless something went wrong before.
      if (input.type === 'stop') this.#host.requests.callers.rejectAll('unknown', input.why, this.#host)
    } catch (error) {
      // Whatever it is, the core may be in any state.
      if (input.type === 'stop') this.#host.requests.callers.rejectAll('unknown', 'failed', this.#host)
      this.#host.fail(
        new ReplicatorError(
          codes.internal,
          `A bug in quorum-level: ${String(error)}. This node has stopped. Please report this, ` +
            'with the cause and the trace of the error, and restart the process',
          { cause: error }
        )
      )
    }
  }
}
