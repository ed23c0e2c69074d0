/**
 * Bounds the file operations in flight. One on a hung network share blocks a thread of libuv until the share is back,
 * and cannot be cancelled. The database needs the same threads.
 */
import type { Environment } from '../../base/env.ts'
import { realEnvironment } from '../../base/env.ts'
import { secondsOf } from '../../base/errors.ts'
import { abortable, backgroundTimers, Conditions, withSignal } from '../../base/wait.ts'

export class FileSlots {
  readonly #env: Pick<Environment, 'setTimer'>
  readonly #freed: Conditions
  /** One thread is always left for the database. */
  readonly #total: number
  /** And one slot for another directory. */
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
   * Runs `operation`, which makes one system call at a time. After `timeoutMs`, rejects with ETIMEDOUT: an operation
   * that waits never begins then, and one that has begun keeps its slot until it ends.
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

/** As libuv reads it. */
function poolSize (): number {
  const { UV_THREADPOOL_SIZE: size = '4' } = process.env
  return Math.min(1024, Number.parseInt(size, 10) || 1)
}

/** Shared by all directories of the process. */
export const fileSlots = new FileSlots(poolSize())
