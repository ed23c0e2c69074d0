import type { Settlement } from '../core/model/effects.ts'
import type { ErrorCode, ReplicatorError } from '../base/errors.ts'
import { codes } from '../base/errors.ts'
import type { Latency } from '../base/latency.ts'
import { LatencyCounter } from '../base/latency.ts'
import type { Ending } from './rejection.ts'
import { rejectionError } from './rejection.ts'

interface Caller {
  readonly resolve: (repeated: boolean) => void
  readonly reject: (error: ReplicatorError) => void
  readonly bytes: number
  readonly since: number
  readonly isCounted: boolean
}

/** The callers of writes that are not settled yet. */
export class Callers {
  #lastTicket = 0
  #bytes = 0
  readonly #callers = new Map<number, Caller>()
  readonly #now: () => number
  readonly #onRejected: (error: ReplicatorError) => void
  readonly #committed = new LatencyCounter()
  #unknown = 0
  readonly #rejected = new Map<ErrorCode, number>()
  /** A transaction rejects with the error of its write. */
  readonly #counted = new WeakSet<ReplicatorError>()

  constructor (now: () => number, onRejected: (error: ReplicatorError) => void) {
    this.#now = now
    this.#onRejected = onRejected
  }

  get size (): number {
    return this.#callers.size
  }

  /** Of their writes. */
  get bytes (): number {
    return this.#bytes
  }

  /**
   * How the writes that are settled have ended: how many committed, and how soon; how many were rejected, by code;
   * `unknown`: of those, with this outcome.
   */
  get settled (): { committed: Latency, unknown: number, rejected: Partial<Record<ErrorCode, number>> } {
    return { committed: this.#committed.latency, unknown: this.#unknown, rejected: Object.fromEntries(this.#rejected) }
  }

  /** A write that is not even added. */
  refuse (error: ReplicatorError): Promise<never> {
    this.count(error)
    return Promise.reject(error)
  }

  /**
   * `submit` gets the ticket under which the promise is settled; with true, if the write had happened before, under the
   * same key.
   */
  add (bytes: number, isCounted: boolean, submit: (ticket: number) => void): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const ticket = ++this.#lastTicket
      this.#callers.set(ticket, { resolve, reject, bytes, isCounted, since: this.#now() })
      this.#bytes += bytes
      submit(ticket)
    })
  }

  /** `waitingFor` tells what the write has waited for. */
  settle (ticket: number, settlement: Settlement, ending: Ending, waitingFor: () => string): void {
    const caller = this.#callers.get(ticket)
    if (caller === undefined) return
    this.#callers.delete(ticket)
    this.#bytes -= caller.bytes
    if (settlement.outcome === 'committed') {
      if (caller.isCounted) this.#committed.add(this.#now() - caller.since)
      caller.resolve(settlement.repeated === true)
    } else {
      const error = rejectionError(settlement, ending, settlement.why === 'timeout' ? waitingFor() : '')
      if (caller.isCounted && error.code !== codes.conflict) this.count(error)
      caller.reject(error)
    }
  }

  /** Where there is no core that could settle them. */
  rejectAll (outcome: 'aborted' | 'unknown', why: 'closed' | 'failed', ending: Ending): void {
    for (const ticket of [...this.#callers.keys()]) {
      this.settle(ticket, { outcome, why, transaction: null }, ending, () => '')
    }
  }

  /** Counts a write that is rejected for good: one that conflicts runs again. */
  count (error: ReplicatorError): void {
    if (this.#counted.has(error)) return
    this.#counted.add(error)
    this.#rejected.set(error.code, (this.#rejected.get(error.code) ?? 0) + 1)
    if (error.outcome === 'unknown') this.#unknown++
    this.#onRejected(error)
  }
}
