/**
 * The steps by which the results of a job commit with the worker's batch:
 *
 *   running   The function runs in a `RunGroup`. If it throws, the job fails, and no batch hears of it.
 *   waiting   Its recorded run waits for the next batch.
 *   apart     The batch has conflicted, failed or cannot take the run, so a transaction of its own commits it.
 *   again     The run does not hold, so the function runs again, in a transaction of its own.
 *
 * A batch calls no function of the user and queues for none of its keys, so no job waits for another. In return, what a
 * function has read is read again. That pays only for small runs that seldom conflict, so others are not shared.
 */
import { assert } from '../../../base/errors.ts'
import { UNTRACED } from '../../../replicator/transactions/call.ts'
import { Transaction } from '../../../replicator/transactions/transaction.ts'
import type { Claims } from './claims.ts'
import type { JobEnding } from '../endings.ts'
import { isTransient } from '../errors.ts'
import type { Verdict } from './recorded-run.ts'
import { isSmall, RecordedRun } from './recorded-run.ts'
import { RunGroup } from './run-group.ts'
import type { Storage } from '../storage.ts'
import type { Results } from '../types.ts'

/** Offers a run to the worker's next batch. */
export type Offer = (run: RecordedRun) => Promise<Verdict>

const GROUP_MAX = 256
/** After a run that is not small, so many have to be small before results are shared again. */
const PAUSE_AFTER_LARGE = 64
/** The same, once the runs that missed their batch outnumber the others by `MISSES_MAX`. */
const PAUSE_AFTER_MISSES = 256
const MISSES_MAX = 8

export class SharedResults {
  readonly #storage: Storage
  readonly #claims: Claims
  readonly #signal: AbortSignal
  /** The group that begins in the next turn. */
  #group: RunGroup | null = null
  /** Results get transactions of their own until so many more runs were small. */
  #pause = 1
  #misses = 0

  /** `signal` ends all that is not submitted. */
  constructor (storage: Storage, claims: Claims, signal: AbortSignal) {
    this.#storage = storage
    this.#claims = claims
    this.#signal = signal
  }

  /** Like `Claims.complete()`. */
  complete (ending: JobEnding, results: Results, offer: Offer): Promise<boolean> {
    if (this.#pause > 0) {
      return this.#claims.complete(ending, async tx => {
        await results(tx)
        // A bundler may have loaded this package twice. Without a snapshot, a run cannot be recorded.
        const view = tx instanceof Transaction ? Transaction.viewOf(tx) : null
        if (view?.snapshot != null && isSmall(view)) this.#pause = Math.max(0, this.#pause - 1)
        else this.#pauseFor(PAUSE_AFTER_LARGE)
      }, { signal: this.#signal })
    }
    const share = (): Promise<boolean> => this.#share(ending, results, offer)
    return this.#storage.handle.trace?.('transaction', share) ?? share()
  }

  async #share (ending: JobEnding, results: Results, offer: Offer): Promise<boolean> {
    const run = await this.#nextGroup().add(ending.key, (tx, isHeld) => this.#claims.endIn(tx, ending, results, isHeld))
    if (run === null) this.#count(false)
    const verdict = run === null ? 'conflict' : await this.#commit(run, offer)
    assert(verdict !== 'apart', 'a transaction of its own decides a run')
    if (verdict !== 'conflict') return verdict === 'committed'
    return await this.#claims.complete(ending, results, this.#untraced)
  }

  async #commit (run: RecordedRun, offer: Offer): Promise<Verdict> {
    const storage = this.#storage
    const { result } = run
    assert(result !== null, 'a group hands over only finished runs')
    try {
      // A write may have failed on an observer's stale state, which only a transaction of its own finds out.
      if ('error' in result && run.isWrite && storage.handle.isObserver) return 'conflict'
      if ('error' in result) throw result.error
      if (result.value === false) return 'lost'
      if (!run.isSmall) this.#pauseFor(PAUSE_AFTER_LARGE)
      if (!run.isRecorded) return 'conflict'
      const offered = run.isSmall ? await offer(run) : 'apart'
      this.#count(offered === 'committed')
      if (offered !== 'apart') return offered
      const [verdict] = await storage.transaction(tx => RecordedRun.adopt(storage, tx, [run], false), this.#untraced)
      if (verdict === 'committed') await run.onCommitted()
      return verdict as Verdict
    } catch (error) {
      if ('value' in result && (this.#signal.aborted || isTransient(error))) run.interrupt(error)
      throw error
    } finally {
      run.discard()
    }
  }

  /** The trace of the job's results covers these transactions. */
  get #untraced (): { signal: AbortSignal, [UNTRACED]: true } { return { signal: this.#signal, [UNTRACED]: true } }

  #nextGroup (): RunGroup {
    if (this.#group !== null && this.#group.size < GROUP_MAX) return this.#group
    const group = this.#group = new RunGroup(this.#storage)
    this.#storage.env.nextTurn(() => {
      if (this.#group === group) this.#group = null
      void group.run(this.#signal)
    })
    return group
  }

  #count (hasShared: boolean): void {
    this.#misses = Math.max(0, this.#misses + (hasShared ? -1 : 1))
    if (this.#misses < MISSES_MAX) return
    this.#misses = 0
    this.#pauseFor(PAUSE_AFTER_MISSES)
  }

  #pauseFor (runs: number): void { this.#pause = Math.max(this.#pause, runs) }
}
