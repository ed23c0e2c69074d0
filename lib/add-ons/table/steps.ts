import { codes } from '../../base/errors.ts'
import { backoff, retry, sleep } from '../../base/wait.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { TableError } from './errors.ts'
import type { TableStorage } from './storage.ts'

const FIRST_KEYS = 16
const KEYS_MAX = 512
/** About how many characters a step may read, and how many it may write. An observer writes at most 1 MiB. */
export const STEP_SIZE = 256 * 1024
/** The pause after a step, as a multiple of the time that the step took. */
const PAUSE_FACTOR = 3
const FAILURES_MAX = 8

const transient = new Set<unknown>([
  codes.conflict, codes.timeout, codes.inDoubt, codes.queueFull, codes.connectionLost
])

/** Runs a job over a whole table as small transactions, with pauses that leave most of the time to other writers. */
export class TableSteps {
  lastStepMs = 0
  readonly #storage: TableStorage
  readonly #signal: AbortSignal | undefined
  readonly #pauseFactor: number
  #keys = FIRST_KEYS
  #pauseMs = 0
  #isFirst = true

  constructor (storage: TableStorage, signal: AbortSignal | undefined, pauseFactor = PAUSE_FACTOR) {
    this.#pauseFactor = pauseFactor
    this.#storage = storage
    this.#signal = signal
  }

  /** Lets the next step begin without a pause, and with the size that another process has reached. */
  continueWith (keys = FIRST_KEYS): void {
    this.#keys = keys
    this.#pauseMs = 0
  }

  /** Runs one step, with retries. `step` must be idempotent, handle up to `limit` keys, and return the size read. */
  async run<Result extends { readonly size: number }>(
    step: (tx: Transaction, limit: number) => Promise<Result>
  ): Promise<Result> {
    const { env } = this.#storage.handle
    const signal = this.#signal
    if (this.#pauseMs > 0) await sleep(env, this.#pauseMs, signal)
    let runs = 0
    let failures = 0
    let started = 0
    const when = (error: Error & { code?: unknown }): boolean => {
      const mayFitIfSmaller = error.code === codes.tooLarge && !(error instanceof TableError) && this.#keys > 1
      return (mayFitIfSmaller || transient.has(error.code)) && ++failures < FAILURES_MAX
    }
    const result = await retry(() => {
      started = env.now()
      return this.#storage.transaction(tx => {
        // Processes that start together conflict over the definitions, which says nothing about the size of a step.
        if (this.#isFirst && tx.attempt === 2) started = env.now()
        else if (runs++ > 0) this.#keys = Math.ceil(this.#keys / 4)
        return step(tx, this.#keys)
      }, { signal })
    }, { when, pause: backoff(env, 50, 2000), signal })
    this.#isFirst = false
    this.lastStepMs = Math.ceil(env.now() - started)
    this.#pauseMs = Math.min(5000, this.lastStepMs * this.#pauseFactor)
    const fitting = Math.ceil(this.#keys * STEP_SIZE / Math.max(1, result.size))
    this.#keys = Math.min(KEYS_MAX, fitting, runs > 1 || result.size === 0 ? this.#keys : this.#keys * 2)
    return result
  }
}
