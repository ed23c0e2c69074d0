/**
 * Passes the writer of an exchange on to the next process. See `spec/exchange.md`, "Resuming a writer". Exchanges get
 * this through `Internals`, because pages have no use for it.
 */
import type { Environment } from '../base/env.ts'
import { abortable, withSignal } from '../base/wait.ts'
import type { Tickets } from './shared-memory-tickets.ts'

/** For so long, the first new version of a start waits for the other sides. Less than the last flush of a run. */
const SURVEY_MS = 1500
const TICKET = /^([0-9a-f]{16}) ([1-9]\d{0,14}) (true|false)$/

export interface HandedWriter {
  readonly id: string
  readonly counter: number
  readonly isShared: boolean
  /** It was also left to the next process: only the run that redeems that ticket may use it. */
  hasTicket?: boolean
}

export interface HandoverHost {
  /** Of the exchange. */
  readonly name: string
  readonly env: Environment
  readonly couriers: ReadonlyArray<{ highestCounter (writer: string, signal: AbortSignal): Promise<number> }>
}

export class WriterHandover {
  /** No step may commit a dot before `resume()`. */
  isPending = true
  readonly #tickets: Tickets
  readonly #host: HandoverHost

  constructor (tickets: Tickets, host: HandoverHost) {
    this.#tickets = tickets
    this.#host = host
  }

  /** The writer to go on with; null for a new one. `current` is new, or from an earlier run in this process. */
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

  /** Call it when no step can run any more. A run without new versions leaves the ticket that is there. */
  async leave (writer: HandedWriter): Promise<void> {
    const { id, counter, isShared } = writer
    if (this.isPending || counter <= 0) return
    writer.hasTicket = await this.#tickets.issue(this.#host.name, `${id} ${counter} ${isShared}`)
  }

  /** Of this writer at any other side; null unless all have answered. */
  async #highestCounter (id: string, stop: AbortSignal): Promise<number | null> {
    const { couriers, env } = this.#host
    const survey = (signal: AbortSignal): Promise<number[]> =>
      abortable(Promise.all(couriers.map(courier => courier.highestCounter(id, signal))), signal)
    // A failure only costs a new writer. The couriers report their own.
    const counters = await withSignal([stop], survey, { env, ms: SURVEY_MS }).catch(() => null)
    return counters && Math.max(0, ...counters)
  }
}
