import { codes, ReplicatorError } from '../../base/errors.ts'
import { backoff, retry } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { ResultOf, Ticket, WriteResult } from '../../wire/client-messages.ts'
import type { Connection } from './connection.ts'
import type { Connector } from './connector.ts'
import { isInDoubt, withOutcome } from './errors.ts'
import { RENEWAL_SLOT, Slots } from './slots.ts'

/**
 * The known log age is refreshed after this long, because a ticket can be settled only for most of a receipt's
 * lifetime, counted from the log age on the ticket.
 */
const FRESH_MS = fixedLimits.receiptMs.value / 10
const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [10, 200]

/** The node's `answer`; the `yielded` result of a commit whose answer was lost; or 'void': a retry is safe. */
export type Attempt<Answer> = { readonly answer: Answer } | { readonly yielded: WriteResult } | 'void'

/**
 * Keeps a retried write from being applied twice. If an attempt's answer is lost, a node must settle its ticket as void
 * before another attempt follows. See `spec/client.md`, "Exactly once".
 */
export class Tickets {
  readonly slots: Slots
  readonly #connector: Connector
  #number = 0
  /** When the known log age was requested. The wall clock also covers a suspended machine. */
  #ageSampledAt: { readonly at: number, readonly wall: number }

  constructor (connector: Connector) {
    this.#connector = connector
    this.slots = new Slots(connector)
    this.#ageSampledAt = { at: connector.env.now(), wall: connector.env.wall() }
  }

  /** Sends a write, and repeats it after each void attempt until `deadline`. */
  async write (
    slot: number, deadline: number, send: (connection: Connection, ticket: Ticket) => Promise<WriteResult>
  ): Promise<WriteResult> {
    const connector = this.#connector
    do {
      const connection = connector.open ??
        await connector.connected(deadline).catch(error => { throw withOutcome(error, 'aborted') })
      const refreshing = this.refresh(connection, deadline)
      if (refreshing !== null) await refreshing
      const attempt = await this.attempt(connection, slot, deadline, ticket => send(connection, ticket))
      if (attempt !== 'void') return 'answer' in attempt ? attempt.answer : attempt.yielded
    } while (connector.env.now() < deadline)
    const message = 'The write timed out, and was not applied: try again'
    throw new ReplicatorError(codes.timeout, message, { outcome: 'aborted' })
  }

  /** Refreshes the known log age; null if it is recent. After a node failure, may resolve with `connection` closed. */
  refresh (connection: Connection, deadline: number): Promise<void> | null {
    const { env } = this.#connector
    const { at, wall } = this.#ageSampledAt
    if (env.now() - at < FRESH_MS && env.wall() - wall < FRESH_MS) return null
    // Closing handle 0 does nothing, but every answer has the age. The call overtakes uploads, since a renewal may
    // await it.
    return this.#sampleAge(connection.call('close', { handle: 0 }, deadline, true)).then(() => {}, error => {
      this.#connector.failOver(connection, withOutcome(error, 'aborted'), deadline)
    })
  }

  /** Resolves when the attempt with this ticket can no longer commit. */
  async fence (ticket: Ticket, deadline: number): Promise<void> {
    await this.#connector.retry(connection => this.#callSettle(connection, ticket, deadline), deadline)
  }

  /** Sends one attempt, and determines its outcome. If that fails, rejects with the outcome `unknown`. */
  async attempt<Answer> (
    connection: Connection, slot: number, deadline: number, send: (ticket: Ticket) => Promise<Answer>
  ): Promise<Attempt<Answer>> {
    if (this.#connector.settings.readOnly) {
      const message = "This client cannot write: it has the option 'readOnly'"
      throw new ReplicatorError(codes.unauthorized, message, { outcome: 'aborted' })
    }
    if (!connection.isOpen) return 'void'
    const ticket = { slot, number: ++this.#number, age: connection.progress.age }
    try {
      return { answer: await this.#sampleAge(send(ticket)) }
    } catch (error) {
      const { code, outcome } = error as ReplicatorError
      // The ticket was too old. This answer has updated the log age for the retry.
      if (code === codes.withdrawn && !isInDoubt(error)) return 'void'
      // The write has raced with the start of a restore. Its receipt does not show whether the restore overwrites it.
      if (code === codes.incomplete && outcome === 'unknown') throw error
      if (isInDoubt(error)) return await this.#settle(connection, ticket, error, deadline)
      this.#connector.failOver(connection, withOutcome(error, 'aborted'), deadline)
      return 'void'
    }
  }

  async #settle (lost: Connection, ticket: Ticket, cause: unknown, deadline: number): Promise<Attempt<never>> {
    const connector = this.#connector
    try {
      connector.failOver(lost, cause, deadline)
      const { is, yielded } = await connector.retry(async connection => {
        const settled = await this.#callSettle(connection, ticket, deadline)
        // After `recover()`, or with peers from two clusters, a missing receipt proves nothing.
        const isSameCluster = connection.admission.cluster === lost.admission.cluster
        return settled.is === 'void' && !isSameCluster ? { ...settled, is: 'forgotten' as const } : settled
      }, deadline)
      if (is !== 'forgotten') return is === 'void' ? is : { yielded }
      const message = 'The answer to this write was lost, and no node knows its outcome: read its keys to find out'
      throw new ReplicatorError(codes.connectionLost, message)
    } catch (error) {
      const { code, outcome } = error as ReplicatorError
      if (outcome !== 'aborted') throw withOutcome(error, 'unknown')
      // The outcome `aborted` refers to `settle`, but callers would take it for the write's.
      const message = 'The answer to this write was lost, and no node could find its outcome: read its keys to find out'
      throw new ReplicatorError(code === codes.conflict ? codes.timeout : code, message, {
        cause: error, outcome: 'unknown'
      })
    }
  }

  /** Retries `settle` until `deadline` while the node's queue is full, since giving up leaves the outcome unknown. */
  #callSettle (connection: Connection, ticket: Ticket, deadline: number): Promise<ResultOf<'settle'>> {
    const connector = this.#connector
    const isRenewal = ticket.slot === RENEWAL_SLOT
    const settle = (): Promise<ResultOf<'settle'>> =>
      connection.call('settle', { ticket, timeoutMs: connector.timeLeft(deadline) }, deadline, isRenewal)
    return retry(settle, {
      when: ({ code }) => code === codes.queueFull && connector.env.now() < deadline,
      pause: backoff(connector.env, PAUSE_MS_MIN, PAUSE_MS_MAX)
    })
  }

  /** Dates an answer's log age from when the request was sent, because a frozen process reads answers late. */
  async #sampleAge<Answer> (answered: Promise<Answer>): Promise<Answer> {
    const { env } = this.#connector
    const sent = { at: env.now(), wall: env.wall() }
    const answer = await answered
    this.#ageSampledAt = sent
    return answer
  }
}
