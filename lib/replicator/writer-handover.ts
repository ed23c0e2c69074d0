/**
 * Passes an exchange's writer, its id and counter in version vectors, on to the next process. See `spec/exchange.md`,
 * "Resuming a writer". Exchanges get this through `Internals`, because pages have no use for it.
 */
import type { Environment } from '../base/env.ts'
import { abortable, withSignal } from '../base/wait.ts'
import type { Tickets } from './shared-memory-tickets.ts'

/**
 * How long `resume()` waits for other sites to confirm the last counter used under the previous process's writer id.
 * The exchange records no writes meanwhile, so this is shorter than the time allowed for its final flush.
 */
const SURVEY_MS = 1500
const TICKET = /^([0-9a-f]{16}) ([1-9]\d{0,14}) (true|false)$/

export interface HandedWriter {
  readonly id: string
  readonly counter: number
  readonly isShared: boolean
  /** Whether this writer id was offered to the next process in a `Ticket`. Only whoever redeems that may use it. */
  hasTicket?: boolean
}

export interface HandoverHost {
  /** The exchange's name. */
  readonly name: string
  readonly env: Environment
  readonly couriers: ReadonlyArray<{ highestCounter (writer: string, signal: AbortSignal): Promise<number> }>
}

export class WriterHandover {
  /** Whether `resume()` is still to be called. Until then, the exchange must commit no new version. */
  isPending = true
  readonly #tickets: Tickets
  readonly #host: HandoverHost

  constructor (tickets: Tickets, host: HandoverHost) {
    this.#tickets = tickets
    this.#host = host
  }

  /**
   * Returns the writer that the exchange may continue with, or null if it needs a new one. `current` is the exchange's
   * present writer: either unused, or left from an earlier run in this process.
   */
  async resume (current: HandedWriter, signal: AbortSignal): Promise<HandedWriter | null> {
    this.isPending = false
    const ticket = await this.#tickets.redeem(this.#host.name)
    const [, id, last, isShared] = TICKET.exec(ticket?.text ?? '') ?? []
    const counter = Number(last)
    // Another process may have taken its ticket, even if the database no longer shows that.
    const isUnused = current.hasTicket !== true || (id === current.id && counter === current.counter)
    if (current.counter > 0) return isUnused ? current : null
    if (id === undefined || ticket?.isFresh !== true || await this.#highestCounter(id, signal) !== counter) return null
    return { id, counter, isShared: isShared === 'true' }
  }

  /**
   * Issues a ticket with which the next process can reuse the writer id, once the exchange has stopped. If the exchange
   * made no versions, the existing ticket stays.
   */
  async leave (writer: HandedWriter): Promise<void> {
    const { id, counter, isShared } = writer
    if (this.isPending || counter <= 0) return
    writer.hasTicket = await this.#tickets.issue(this.#host.name, `${id} ${counter} ${isShared}`)
  }

  /** Returns the writer's highest counter at any other site; null unless all answer. */
  async #highestCounter (id: string, stop: AbortSignal): Promise<number | null> {
    const { couriers, env } = this.#host
    const survey = (signal: AbortSignal): Promise<number[]> =>
      abortable(Promise.all(couriers.map(courier => courier.highestCounter(id, signal))), signal)
    // A failure only costs a new writer id. The transports report their own errors.
    const counters = await withSignal([stop], survey, { env, ms: SURVEY_MS }).catch(() => null)
    return counters && Math.max(0, ...counters)
  }
}
