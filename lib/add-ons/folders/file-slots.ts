/**
 * Limits the file operations in flight. On a hung network share, each blocks a libuv thread and cannot be cancelled.
 * The database needs the same threads.
 */
import type { Environment } from '../../base/env.ts'
import { realEnvironment } from '../../base/env.ts'
import { secondsOf } from '../../base/errors.ts'
import { abortable, backgroundTimers, Conditions, withSignal } from '../../base/wait.ts'

export class FileSlots {
  readonly #env: Pick<Environment, 'setTimer'>
  readonly #freed: Conditions
  /** The overall limit, which leaves one thread for the database. */
  readonly #total: number
  /** Leaves slots for other directories when one hangs. */
  readonly #perDirectory: number
  /** The directory of each operation in flight. */
  readonly #running: string[] = []

  constructor (threads: number, env: Pick<Environment, 'setTimer'> = realEnvironment) {
    this.#env = backgroundTimers(env)
    this.#freed = new Conditions(env)
    this.#total = Math.max(1, threads - 1)
    this.#perDirectory = Math.max(1, Math.floor(threads / 2))
  }

  /**
   * Runs `operation`, which must make one system call at a time. Rejects with ETIMEDOUT after `timeoutMs`: a queued
   * operation then never starts, and a running one keeps its slot until it ends.
   */
  async run<Result> (directory: string, timeoutMs: number, operation: () => Promise<Result>): Promise<Result> {
    const error = (): Error => {
      const others = [...new Set(this.#running)].join(' and ')
      const why = this.#running.includes(directory) ? 'has not answered' : `has waited behind ${others}`
      const message = `${directory} ${why} for ${secondsOf(timeoutMs)}: does a disk or a network share hang?`
      return Object.assign(new Error(message), { code: 'ETIMEDOUT' })
    }
    return await withSignal([], async signal => {
      await this.#freed.until(() => this.#take(directory), { signal })
      return await abortable(this.#runAndFree(directory, operation), signal)
    }, { env: this.#env, ms: timeoutMs, error })
  }

  #take (directory: string): boolean {
    if (this.#running.length >= this.#total) return false
    if (this.#running.filter(other => other === directory).length >= this.#perDirectory) return false
    this.#running.push(directory)
    return true
  }

  async #runAndFree<Result> (directory: string, operation: () => Promise<Result>): Promise<Result> {
    try {
      return await operation()
    } finally {
      this.#running.splice(this.#running.indexOf(directory), 1)
      this.#freed.check()
    }
  }
}

/** Returns the size of libuv's thread pool. */
function poolSize (): number {
  const { UV_THREADPOOL_SIZE: size = '4' } = process.env
  return Math.min(1024, Number.parseInt(size, 10) || 1)
}

/** Shared by all directories of the process. */
export const fileSlots = new FileSlots(poolSize())
