import { codes, ReplicatorError } from '../../base/errors.ts'
import type { TransactionView } from '../../database/transaction-view.ts'
import { EARLIER_RUNS, ON_CHANGED, ONCE, TurnRequest, UNTRACED } from '../../replicator/transactions/call.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import { WireError } from '../../wire/bytes.ts'
import type { ArgsOf, RunVerdict, WriteResult } from '../../wire/client-messages.ts'
import { emptyWriteResult } from '../../wire/client-messages.ts'
import type { HeldResource } from './handles.ts'
import type { Host } from './host.ts'
import type { Writes } from './writes.ts'

/** One attempt of the node's transaction, which waits for the client's function. */
interface ServedAttempt {
  readonly tx: Transaction
  readonly finish: (yielded: Promise<WriteResult> | WriteResult) => void
}

/** A placeholder for the error of the client's function, which is never sent. */
const thrown = new Error("The client's function has thrown")

/**
 * The node's side of a client's transaction. It is an ordinary transaction of the node, which holds the snapshot and
 * the read set, and queues with the others after a conflict. Its function ends when the client calls `end`.
 */
export class ServedTransaction implements HeldResource {
  readonly #writes: Writes
  readonly #controller = new AbortController()
  /** Resolves when the function runs (again), or when the transaction has ended. */
  #next!: Promise<ServedAttempt | RunVerdict>
  #announce!: (next: ServedAttempt | Promise<RunVerdict>) => void
  readonly #ended: Promise<RunVerdict>
  #isEnding = false
  #isFirstRun = true
  /** The current attempt, once it has been announced to the client. */
  #announced: ServedAttempt | null = null

  constructor (
    host: Host, writes: Writes, timeoutMs: number, idempotencyKey: string, isReadOnly: boolean, isOnce: boolean,
    onChanged: (keys: readonly Uint8Array[]) => void
  ) {
    this.#writes = writes
    this.#resetNext()
    const options = {
      timeoutMs: Math.max(1, timeoutMs),
      signal: this.#controller.signal,
      idempotencyKey: idempotencyKey === '' ? undefined : idempotencyKey,
      [ONCE]: isOnce,
      [UNTRACED]: true,
      [ON_CHANGED]: onChanged,
      // The node cannot tell a first attempt from a chain whose functions have already run once.
      [EARLIER_RUNS]: 1
    }
    const run = async (): Promise<RunVerdict> => {
      if (!isReadOnly) await writes.prepare()
      const yielded: WriteResult | undefined = await host.replicator.transaction(tx =>
        new Promise<WriteResult>(resolve => { this.#announce({ tx, finish: resolve }) }), options)
      return { is: yielded === undefined ? 'repeated' : 'done', yielded: yielded ?? emptyWriteResult }
    }
    this.#ended = run().catch((error: unknown) => {
      if (error !== thrown) throw error
      return { is: 'done', yielded: emptyWriteResult }
    })
    const onEnded = (): void => {
      this.#announce(this.#ended)
      this.#next = this.#ended
    }
    this.#ended.then(onEnded, onEnded)
  }

  get isBusy (): boolean { return this.#isEnding }

  /** Resolves with `again` once the client's function is to run, or with the end of the transaction. */
  async verdict (): Promise<RunVerdict> {
    const next = await this.#next
    if (!('tx' in next)) return next
    this.#announced = next
    return { is: 'again', yielded: emptyWriteResult }
  }

  /** Returns the current attempt's transaction, for the client's reads. */
  async transaction (): Promise<Transaction> {
    const next = await this.#next
    if ('tx' in next) return next.tx
    throw new ReplicatorError(codes.transactionEnded, 'The transaction has ended', { outcome: 'aborted' })
  }

  end ({ hasThrown, write }: ArgsOf<'end'>): Promise<RunVerdict> {
    return this.#endRun((view, isAnnounced) => {
      if (hasThrown) return Promise.reject(thrown)
      return write === undefined ? emptyWriteResult : this.#writes.addWrites(view, write, isAnnounced)
    })
  }

  /**
   * Ends the first attempt without a commit. The transaction queues as if that attempt had written `keys` in `runMs`.
   */
  requeue (keys: readonly Uint8Array[], runMs: number): Promise<RunVerdict> {
    if (!this.#isFirstRun) throw new WireError('a further run is requeued')
    return this.#endRun(async view => {
      view.write(keys.map(key => ({ type: 'del', key })), 0, false)
      throw new TurnRequest(runMs)
    })
  }

  async close (): Promise<void> {
    // Abort only if needed: that costs more than the whole rest of a transaction.
    if (this.#next !== this.#ended) this.#controller.abort()
  }

  async #endRun (
    resultOf: (view: TransactionView, isAnnounced: boolean) => Promise<WriteResult> | WriteResult
  ): Promise<RunVerdict> {
    if (this.#isEnding) throw new WireError('a run ends twice')
    this.#isEnding = true
    this.#isFirstRun = false
    const announced = this.#next === this.#ended ? null : this.#announced
    this.#announced = null
    try {
      // An announced attempt must end synchronously, because the reads pipelined after this call belong to the next
      // attempt.
      const next = announced ?? await this.#next
      if (!('tx' in next)) return next
      // The transaction may have timed out meanwhile.
      if (this.#next !== this.#ended) this.#resetNext()
      next.finish(resultOf(Transaction.viewOf(next.tx), announced !== null))
      return await this.verdict()
    } finally {
      this.#isEnding = false
    }
  }

  #resetNext (): void {
    this.#next = new Promise(resolve => { this.#announce = resolve })
    // Avoids an unhandled rejection. Later callers still get the error.
    this.#next.catch(() => {})
  }
}
