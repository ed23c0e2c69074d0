import type { Environment, Timer } from '../../../base/env.ts'
import { fixedLimits } from '../../../config/limits.ts'
import type { OutgoingDelta } from '../delta-transport.ts'

/** An outgoing delta, and how far it has been read. */
export interface Transfer {
  readonly outgoing: OutgoingDelta
  /** The highest piece that a receiver may resume at. */
  resumeMax: number
}

/** The open outgoing deltas: those being sent, and those parked to be resumed. */
export class OpenTransfers {
  readonly #env: Environment
  readonly #onError: (error: unknown) => void
  /** The callbacks to run on release, by delta id. */
  readonly #sending = new Map<string, Set<() => void>>()
  /** By id, oldest first. */
  readonly #parked = new Map<string, { transfer: Transfer, timer: Timer }>()
  readonly #closing = new Set<Promise<void>>()

  constructor (env: Environment, onError: (error: unknown) => void) {
    this.#env = env
    this.#onError = onError
  }

  /** Marks a new delta as being sent, until `release()`. */
  add (outgoing: OutgoingDelta): Transfer {
    this.#sending.set(outgoing.header.id, new Set())
    return { outgoing, resumeMax: 0 }
  }

  /** Marks a parked delta as being sent again; null if unknown. */
  take (id: string): Transfer | null {
    const parked = this.#parked.get(id)
    if (parked === undefined) return null
    parked.timer.cancel()
    this.#parked.delete(id)
    this.#sending.set(id, new Set())
    return parked.transfer
  }

  /** If a connection is sending this delta, returns true, and calls `onRelease` when it has stopped. */
  isSending (id: string, onRelease: () => void): boolean {
    return this.#sending.get(id)?.add(onRelease) !== undefined
  }

  release (transfer: Transfer, mayResume: boolean): void {
    const { id } = transfer.outgoing.header
    const waiting = this.#sending.get(id) ?? []
    this.#sending.delete(id)
    if (mayResume) {
      const timer = this.#env.setTimer(() => { this.drop(id) }, fixedLimits.exchangeResumeMs.value, false)
      this.#parked.set(id, { transfer, timer })
      if (this.#parked.size > fixedLimits.exchangeResumable.value) this.drop(this.#parked.keys().next().value as string)
    } else {
      const closing = transfer.outgoing.close().catch(this.#onError).then(() => { this.#closing.delete(closing) })
      this.#closing.add(closing)
    }
    for (const onRelease of waiting) onRelease()
  }

  /** Closes a delta if it is parked. */
  drop (id: string): void {
    const transfer = this.take(id)
    if (transfer !== null) this.release(transfer, false)
  }

  /** Call only after all senders have stopped. */
  async close (): Promise<void> {
    for (const id of [...this.#parked.keys()]) this.drop(id)
    await Promise.all(this.#closing)
  }
}
