import createDebug from 'debug'
import type { Environment } from '../base/env.ts'
import type { ReplicatorError } from '../base/errors.ts'
import { staleIdentityError } from '../links/sightings.ts'
import type { NodeEvents } from './node-events.ts'
import type { OwnerSession } from './owner-session.ts'
import { closedError } from './refusal.ts'
import type { Requests } from './requests.ts'
import { Rest } from './rest.ts'
import type { Standing } from './standing.ts'
import type { Steps } from './steps.ts'
import type { Tracer } from './tracer.ts'

const debug = createDebug('quorum-level:node')

interface StoppingHost {
  /** Resolves when the node has begun, or has failed to. */
  readonly starting: Promise<void>
  readonly requests: Requests
  readonly session: OwnerSession
  /** Ends all that the node does, even if callers wait for it. */
  end (why: 'closed' | 'failed'): Promise<void>
}

/** How a node stops: with all that it has to do done, if it is closed, or at once, if it has failed. */
export class Stopping {
  /** It takes nothing new. */
  begun = false
  /** Nothing is decided here any more. */
  done = false
  failure: ReplicatorError | null = null
  /** The store was closed under it. */
  #abandoned = false
  /** It has keys of its own, which are to go before it stops. */
  #resigns = false
  readonly #host: StoppingHost
  readonly #standing: Standing
  readonly #steps: Steps
  /** Callers that wait until it has nothing more to do. */
  readonly rest: Rest
  readonly #limitMs: number
  readonly #tracer: Tracer
  readonly #events: Pick<NodeEvents, 'isClosing' | 'onFailed'>

  /** `limitMs`: for how long at most it waits until everything is done. */
  constructor (
    host: StoppingHost,
    standing: Standing,
    steps: Steps,
    env: Environment,
    limitMs: number,
    tracer: Tracer,
    events: Pick<NodeEvents, 'isClosing' | 'onFailed'>
  ) {
    this.#host = host
    this.#standing = standing
    this.#steps = steps
    this.rest = new Rest(env)
    this.#limitMs = limitMs
    this.#tracer = tracer
    this.#events = events
  }

  /**
   * While the node is ready, writes that were called before are given the chance to settle, and what is in the log to
   * be applied, for as long as a write may take; then all callers that still wait are rejected. Resolves when the store
   * is not used any more.
   */
  async stop (): Promise<void> {
    this.begun = true
    this.#steps.flush(false)
    await this.#comeToRest()
    if (this.#standing.core?.ownership.some === true) {
      // If its puts were rejected or repeated, no session ends.
      this.#resigns = this.#standing.core.owns
      // Callers that rely on its keys have to know before other nodes do.
      this.#host.session.end(closedError())
      this.#steps.take({ type: 'resign' })
      await this.#comeToRest()
    }
    await this.#host.starting
    // What was decided last is told before the connections end.
    this.#steps.flush(true)
    await this.#end('closed')
    const { core, disk } = this.#standing
    if (core?.intact === true && this.isSound) await disk?.markIntact()
  }

  /** This node cannot go on. */
  fail (error: ReplicatorError): void {
    if (this.failure !== null) return
    if (this.#events.isClosing()) {
      // The store is being closed under a read: it has not failed. But no caller shall wait for it any more.
      this.#abandoned = true
      return this.rest.begin()
    }
    this.failure = error
    this.#tracer.onFailed(error)
    debug('%s failed: %s', this.#standing.label, error.message)
    if (!this.begun) this.#events.onFailed(error)
    void this.#end('failed')
  }

  /** A peer has seen more of this node than this node knows itself. */
  onStale (): void {
    if (this.begun || this.failure !== null) return
    this.#standing.disk?.markStale()
    this.fail(staleIdentityError())
  }

  /** There is nothing to wait for before stopping. */
  get isAtRest (): boolean {
    const { core, disk } = this.#standing
    if (core === null || !core.ready || this.#abandoned) return true
    const owns = this.#resigns && (core.owns || disk?.sweeps === true)
    return this.#host.requests.callers.size === 0 && core.applied === core.end && !owns
  }

  /** All that was to be written could be. */
  get isSound (): boolean { return this.failure === null && !this.#abandoned }

  async #comeToRest (): Promise<void> { if (!this.isAtRest) await this.rest.wait(this.#limitMs) }

  #end (why: 'closed' | 'failed'): Promise<void> {
    this.begun = true
    this.done = true
    return this.#host.end(why)
  }
}
