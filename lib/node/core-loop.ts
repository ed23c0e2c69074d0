import type { Core } from '../core/core.ts'
import type { Input, WriteCall } from '../core/model/effects.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Links } from '../net/links/links.ts'
import type { EffectExecutor } from './effects.ts'
import type { StopState } from './rejection.ts'
import type { Requests } from './requests.ts'
import type { NodeInfo } from './node-info.ts'
import type { Tracer } from './tracer.ts'

interface CoreLoopHost extends StopState {
  readonly requests: Requests
  fail (error: ReplicatorError): void
  readonly stopped: boolean
  /** Called after inputs, when the core's state may have changed. */
  observe (): void
}

/**
 * The core's event loop: feeds it one input at a time, and starts each input's effects before the next. Messages to
 * peers are batched until the end of the turn.
 */
export class CoreLoop {
  readonly #host: CoreLoopHost
  readonly #info: NodeInfo
  readonly #env: Environment
  readonly #effects: EffectExecutor
  readonly #links: Links
  readonly #tracer: Tracer
  readonly #inputs: Input[] = []
  /** Writes that were called since the last input. */
  #calls: WriteCall[] = []
  #hasUnsent = false
  #running = false
  #turnScheduled = false

  constructor (
    host: CoreLoopHost,
    info: NodeInfo,
    env: Environment,
    effects: EffectExecutor,
    links: Links,
    tracer: Tracer
  ) {
    this.#host = host
    this.#info = info
    this.#env = env
    this.#effects = effects
    this.#links = links
    this.#tracer = tracer
  }

  get queuedWrites (): number { return this.#calls.length }

  /** Queues a write. Queued writes become one input, before the next input or when the turn ends. */
  write (call: WriteCall): void {
    this.#calls.push(call)
    this.scheduleTurn()
  }

  /** Gives an input to the core. Inputs are queued until the core exists. */
  input (input: Input): void {
    if (this.#calls.length > 0) {
      this.#inputs.push({ type: 'writes', calls: this.#calls })
      this.#calls = []
    }
    this.#inputs.push(input)
    const { core } = this.#info
    // Executing an effect may lead to the next input.
    if (this.#running || core === null) return
    this.#running = true
    // Avoid shift(), which moves the whole array: the queue can be long at start-up.
    for (let i = 0; i < this.#inputs.length; i++) this.#step(core, this.#inputs[i] as Input)
    this.#inputs.length = 0
    this.#running = false
    this.#host.observe()
    if (this.#turnScheduled) return
    if (core.needsFlush) this.scheduleTurn()
    // Send at once after these inputs: no other message would share their frames in this turn.
    else if (this.#hasUnsent && (input.type === 'persisted' || input.type === 'tick')) this.#send()
    else if (this.#hasUnsent) this.scheduleTurn()
  }

  /** Flushes the core, and sends its messages now. `last`: the node is stopping. */
  flush (last: boolean): void {
    this.input({ type: 'flush', last })
    this.#send()
  }

  /** Schedules one flush for all that happens in this turn of the event loop. */
  scheduleTurn (): void {
    if (this.#turnScheduled) return
    this.#turnScheduled = true
    this.#env.nextTurn(this.#endTurn)
  }

  readonly #endTurn = (): void => {
    const isNeeded = this.#calls.length > 0 || (!this.#host.stopped && this.#info.core?.needsFlush === true)
    if (isNeeded) this.input({ type: 'flush', last: false })
    this.#turnScheduled = false
    this.#send()
    // An event listener has written during the flush.
    if (this.#calls.length > 0) this.scheduleTurn()
  }

  #send (): void {
    this.#hasUnsent = false
    this.#links.flush()
  }

  #step (core: Core, input: Input): void {
    const now = this.#env.now()
    this.#tracer.onInput(input, now)
    try {
      const effects = core.step(input, now, this.#env.wall())
      this.#info.onStep?.()
      for (const effect of effects) {
        this.#hasUnsent ||= effect.type === 'send'
        this.#effects.execute(effect)
      }
      // The core has settled all callers by now, unless it failed earlier.
      if (input.type === 'stop') this.#host.requests.callers.rejectAll('unknown', input.why, this.#host)
    } catch (error) {
      // After any exception, the core's state cannot be trusted.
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
