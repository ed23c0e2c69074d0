import { codes, ReplicatorError } from '../../base/errors.ts'
import type { TransactionView } from '../../database/transaction-view.ts'
import { EARLIER_RUNS, ONCE, TurnRequest } from '../../replicator/transactions/call.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import { WireError } from '../../wire/bytes.ts'
import type { ArgsOf, RunVerdict, WriteResult } from '../../wire/client-messages.ts'
import { emptyWriteResult } from '../../wire/client-messages.ts'
import type { HeldResource } from './handles.ts'
import type { Host } from './host.ts'
import type { Writes } from './writes.ts'

/** One run of the node's function, which waits for the client's. */
interface ServedAttempt {
  readonly tx: Transaction
  readonly finish: (yielded: Promise<WriteResult> | WriteResult) => void
}

/** Stands for what the client's function has thrown, which stays with the client. */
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
  /** The current run, once the client has been told of it. */
  #announced: ServedAttempt | null = null

  constructor (
    host: Host, writes: Writes, timeoutMs: number, idempotencyKey: string, isReadOnly: boolean, isOnce: boolean
  ) {
    this.#writes = writes
    this.#resetNext()
    const options = {
      timeoutMs: Math.max(1, timeoutMs),
      signal: this.#controller.signal,
      idempotencyKey: idempotencyKey === '' ? undefined : idempotencyKey,
      [ONCE]: isOnce,
      // The functions of a client's chain have each run once before it begins.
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

  /** The transaction of the current run, for the reads of the client. */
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

  /** Ends the first run without a commit. The transaction queues as if that run had written `keys` in `runMs`. */
  requeue (keys: readonly Uint8Array[], runMs: number): Promise<RunVerdict> {
    if (!this.#isFirstRun) throw new WireError('a further run is requeued')
    return this.#endRun(async view => {
      view.write(keys.map(key => ({ type: 'del', key })), 0, false)
      throw new TurnRequest(runMs)
    })
  }

  async close (): Promise<void> {
    // An abort costs more than all the rest of a transaction.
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
      // A run that the client knows of ends without an await: the reads behind this call belong to the next run.
      const next = announced ?? await this.#next
      if (!('tx' in next)) return next
      // The transaction may have ended since, by its timeout.
      if (this.#next !== this.#ended) this.#resetNext()
      next.finish(resultOf(Transaction.viewOf(next.tx), announced !== null))
      return await this.verdict()
    } finally {
      this.#isEnding = false
    }
  }

  #resetNext (): void {
    this.#next = new Promise(resolve => { this.#announce = resolve })
    // Whoever asks later gets the error.
    this.#next.catch(() => {})
  }
}
