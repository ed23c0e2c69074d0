import type { Environment } from '../../base/env.ts'
import { Conditions } from '../../base/wait.ts'
import { Tasks } from '../../replicator/life/tasks.ts'
import { CHANGED_KEYS_REVISION } from '../../wire/client-messages.ts'
import { Connector } from './connector.ts'
import { clientClosedError } from './errors.ts'
import { withTimeoutsAfterIo } from './environment.ts'
import type { ClientEvents } from './events.ts'
import { IteratorLimiter } from './iterator-limiter.ts'
import { ClientLeases } from './leases.ts'
import type { ClientInternals, ClientSettings } from './settings.ts'
import { Tickets } from './tickets.ts'
import type { Trace } from './tracing.ts'

/** How often a closing client checks whether it still has a node. */
const CLOSE_CHECK_MS = 10_000

/** The state that a client's components share while its database is open. */
export class Session {
  readonly env: Environment
  readonly connector: Connector
  readonly tickets: Tickets
  readonly leases: ClientLeases
  readonly tasks: Tasks
  readonly iteratorCalls: IteratorLimiter
  readonly trace: Trace
  readonly #closing = new AbortController()
  readonly #changed: Conditions
  readonly #openings = new Set<Promise<unknown>>()
  #gathering: Promise<void> | null = null
  #running = 0
  /** How many of the running operations have no deadline. */
  #unbounded = 0

  constructor (settings: ClientSettings, internals: ClientInternals, events: ClientEvents, trace: Trace) {
    this.env = withTimeoutsAfterIo(internals.env)
    this.trace = trace
    this.connector = new Connector(settings, { ...internals, env: this.env }, events)
    this.tickets = new Tickets(this.connector)
    this.leases = new ClientLeases(this.connector, this.tickets)
    this.tasks = new Tasks(this.env)
    this.iteratorCalls = new IteratorLimiter(this.env)
    this.#changed = new Conditions(this.env)
  }

  /** Aborts when the database begins to close. */
  get closing (): AbortSignal { return this.#closing.signal }

  /** Whether the node reports the keys of conflicts. Otherwise the client would see only those among its own calls. */
  get knowsChangedKeys (): boolean {
    return (this.connector.connection?.admission.revision ?? 0) >= CHANGED_KEYS_REVISION
  }

  /** Makes `close()` wait for `work`; with an infinite timeout, only while a node answers. */
  track<Result> (work: Promise<Result>, timeoutMs?: number): Promise<Result> {
    const onDone = timeoutMs === Infinity ? this.#onUnboundedDone : this.#onDone
    this.#running++
    if (timeoutMs === Infinity) this.#unbounded++
    work.then(onDone, onDone)
    return work
  }

  /** Holds back later writes until an iterator or snapshot has opened, so it cannot see them. */
  trackOpening<Result> (opening: Promise<Result>): Promise<Result> {
    const settled: Promise<unknown> = Promise.allSettled([opening]).then(() => this.#openings.delete(settled))
    this.#openings.add(settled)
    return this.track(opening)
  }

  /** Sends gathered gets in the next event-loop turn. Later writes wait, so they cannot overtake the gets. */
  gather (send: () => void): void {
    const gathering: Promise<void> = this.#gathering = new Promise(resolve => {
      this.env.nextTurn(() => {
        if (this.#gathering === gathering) this.#gathering = null
        send()
        resolve()
      })
    })
  }

  /** Null, or resolves when the gets that were called so far are sent, or wait for a connection. */
  get gathering (): Promise<void> | null { return this.#gathering }

  /** What a write must await, so as not to overtake earlier gets, or iterators and snapshots being opened. */
  writeBarrier (): Promise<unknown> | null {
    return this.#openings.size === 0 ? this.#gathering : Promise.all([...this.#openings, this.#gathering])
  }

  /** Ends feeds, and transactions that are not submitted. */
  beginClosing (): void {
    this.#closing.abort(clientClosedError())
  }

  async close (): Promise<void> {
    this.beginClosing()
    await this.#changed.until(() => this.#running === this.#unbounded)
    // Work without a deadline would dial for ever. It is awaited only while a node answers.
    while (!await this.#changed.until(() => this.#running === 0, { timeoutMs: CLOSE_CHECK_MS })) {
      if (this.connector.open === null) this.connector.close()
    }
    await this.leases.close()
    this.connector.close()
  }

  readonly #onDone = (): void => {
    if (--this.#running === this.#unbounded) this.#changed.check()
  }

  readonly #onUnboundedDone = (): void => {
    this.#unbounded--
    this.#onDone()
  }
}
