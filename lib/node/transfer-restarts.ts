import type { Transfer } from '../core/catch-up/snapshot-transfer.ts'
import type { Core } from '../core/core.ts'
import type { PeerStatusSource } from './describe.ts'

/** One restart is ordinary, as after a lost connection or a burst of writes. */
const RESTARTS_MIN = 2
const REPEAT_MS = 60_000

/**
 * Counts the snapshot transfers since this node was last ready. One that was complete counts too, because the node can
 * fall behind again before it is admitted.
 */
export class TransferRestarts {
  #last: Transfer | null = null
  #begun = 0
  #warnedAt = -Infinity

  /** Returns a warning if transfers keep restarting, at most once per `REPEAT_MS`. */
  observe (
    { ready, transfer, now }: Pick<Core, 'ready' | 'transfer' | 'now'>, others: PeerStatusSource
  ): string | null {
    if (ready) this.#begun = 0
    if (transfer === null || transfer === this.#last) return null
    this.#last = transfer
    // A node that joins an empty cluster starts a transfer for each new view, which is normal.
    if (transfer.cause === 'joins') this.#begun = 0
    const restarts = this.#begun++
    if (restarts < RESTARTS_MIN || now - this.#warnedAt < REPEAT_MS) return null
    this.#warnedAt = now
    const cause = transfer.cause === 'behind' ? 'this node has fallen behind the log' : 'the copy differs from the data'
    return (
      `The snapshot transfer has started again ${restarts} times: ${cause} of ${others.labelOf(transfer.source)}. ` +
      'See docs/guarantees.md#when-it-comes-back'
    )
  }
}
