import type { Settlement } from '../core/model/effects.ts'
import type { ErrorCode, ReplicatorError } from '../base/errors.ts'
import { codes } from '../base/errors.ts'
import type { Latency } from '../base/latency.ts'
import { LatencyCounter } from '../base/latency.ts'
import type { StopState } from './rejection.ts'
import { rejectionError } from './rejection.ts'

interface WriteWaiter {
  readonly resolve: (repeated: boolean) => void
  readonly reject: (error: ReplicatorError) => void
  readonly bytes: number
  readonly since: number
  readonly isCounted: boolean
}

/** Holds the promises of unsettled writes, and counts their outcomes. */
export class WriteWaiters {
  #lastTicket = 0
  #bytes = 0
  readonly #waiters = new Map<number, WriteWaiter>()
  readonly #now: () => number
  readonly #onRejected: (error: ReplicatorError) => void
  readonly #committed = new LatencyCounter()
  #unknown = 0
  readonly #rejected = new Map<ErrorCode, number>()
  /** Prevents counting an error twice, since a transaction rejects with the error of its write. */
  readonly #counted = new WeakSet<ReplicatorError>()

  constructor (now: () => number, onRejected: (error: ReplicatorError) => void) {
    this.#now = now
    this.#onRejected = onRejected
  }

  get size (): number {
    return this.#waiters.size
  }

  get bytes (): number {
    return this.#bytes
  }

  get settled (): { committed: Latency, unknown: number, rejected: Partial<Record<ErrorCode, number>> } {
    return { committed: this.#committed.latency, unknown: this.#unknown, rejected: Object.fromEntries(this.#rejected) }
  }

  /** Counts and rejects a write that was never submitted. */
  refuse (error: ReplicatorError): Promise<never> {
    this.count(error)
    return Promise.reject(error)
  }

  /**
   * Registers a caller, and passes its ticket to `submit`. The promise resolves with true if a write with the same
   * idempotency key had committed before.
   */
  add (bytes: number, isCounted: boolean, submit: (ticket: number) => void): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const ticket = ++this.#lastTicket
      this.#waiters.set(ticket, { resolve, reject, bytes, isCounted, since: this.#now() })
      this.#bytes += bytes
      submit(ticket)
    })
  }

  /** Settles the promise of a ticket. `waitingFor` describes what the write waited for, for an error message. */
  settle (ticket: number, settlement: Settlement, stopState: StopState, waitingFor: () => string): void {
    const waiter = this.#waiters.get(ticket)
    if (waiter === undefined) return
    this.#waiters.delete(ticket)
    this.#bytes -= waiter.bytes
    if (settlement.outcome === 'committed') {
      if (waiter.isCounted) this.#committed.add(this.#now() - waiter.since)
      waiter.resolve(settlement.repeated === true)
    } else {
      const error = rejectionError(settlement, stopState, settlement.why === 'timeout' ? waitingFor() : '')
      if (waiter.isCounted && error.code !== codes.conflict) this.count(error)
      waiter.reject(error)
    }
  }

  /** Rejects every caller, for when no core is left to settle them. */
  rejectAll (outcome: 'aborted' | 'unknown', why: 'closed' | 'failed', stopState: StopState): void {
    for (const ticket of [...this.#waiters.keys()]) {
      this.settle(ticket, { outcome, why, transaction: null }, stopState, () => '')
    }
  }

  /** Counts a final rejection. A conflict is not final if its transaction is retried. */
  count (error: ReplicatorError): void {
    if (this.#counted.has(error)) return
    this.#counted.add(error)
    this.#rejected.set(error.code, (this.#rejected.get(error.code) ?? 0) + 1)
    if (error.outcome === 'unknown') this.#unknown++
    this.#onRejected(error)
  }
}
