/**
 * Commits the writes of a job's result function in a *batch*: the worker's next transaction. The states of a run:
 *
 * - running: the function runs in a `RunGroup`. If it throws, only its job fails.
 * - waiting: the recorded run waits for the next batch.
 * - apart: the batch conflicted, failed or declined the run, so the run commits separately.
 * - again: the reads are stale, so the function reruns in its own transaction.
 *
 * A batch never calls user functions, or waits for a contended key of theirs, which would stall its other jobs. The
 * batch must repeat each run's reads, so only small runs that seldom conflict are batched.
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

/** Submits a result function's buffered writes to the worker's next transaction, and resolves with the outcome. */
export type Offer = (run: RecordedRun) => Promise<Verdict>

const GROUP_MAX = 256
/** After a result function was unfit for batching, this many small ones run separately before batching resumes. */
const PAUSE_AFTER_LARGE = 64
/**
 * Once recent failures to batch outnumber recent successes by `MISSES_MAX`, this many small result functions run
 * separately before batching resumes.
 */
const PAUSE_AFTER_MISSES = 256
const MISSES_MAX = 8

export class SharedResults {
  readonly #storage: Storage
  readonly #claims: Claims
  readonly #signal: AbortSignal
  /** The `RunGroup` that is collecting result functions, to run them in the next turn of the event loop. */
  #group: RunGroup | null = null
  /** How many more small result functions (see `isSmall()`) must run separately before batching is enabled. */
  #pause = 1
  #misses = 0

  /** `signal` aborts the transactions that this object starts, unless already submitted. */
  constructor (storage: Storage, claims: Claims, signal: AbortSignal) {
    this.#storage = storage
    this.#claims = claims
    this.#signal = signal
  }

  /** Ends a job with the writes of `results`, batched if possible. Returns whether the worker still held the job. */
  complete (ending: JobEnding, results: Results, offer: Offer): Promise<boolean> {
    if (this.#pause > 0) {
      return this.#claims.complete(ending, async tx => {
        await results(tx)
        // `tx` may come from a second copy of this package, or lack a snapshot. Either rules out batching.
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
      // The error may stem from an observer's stale data, so retry in a separate transaction.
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

  /** Transaction options that disable tracing, because the commit of a job's results is already traced as a whole. */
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
