import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { backgroundTimers } from '../../base/wait.ts'
import type { ScrubHost } from './host.ts'

/** The asynchronous work of a scrubber. All of it ends with the node, and none of its pauses keeps a process alive. */
export class ScrubJobs {
  readonly timers: Pick<Environment, 'setTimer'>
  readonly #host: ScrubHost
  readonly #ending = new AbortController()
  readonly #running = new Set<Promise<unknown>>()

  constructor (host: ScrubHost) {
    this.#host = host
    this.timers = backgroundTimers(host.env)
  }

  /** Aborts when the node stops. The reason is the error for callers. */
  get signal (): AbortSignal { return this.#ending.signal }

  /** Runs a job whose caller handles its errors. Once the node has stopped, that error takes the place of any other. */
  async run<Result> (job: () => Promise<Result>): Promise<Result> {
    this.signal.throwIfAborted()
    const running = job()
    this.#running.add(running)
    try {
      return await running
    } catch (error) {
      throw this.signal.aborted ? this.signal.reason : error
    } finally {
      this.#running.delete(running)
    }
  }

  /** Runs a job that nobody waits for. An error that has not stopped the node is reported. False if it failed. */
  async background (job: () => Promise<unknown>): Promise<boolean> {
    try {
      await this.run(job)
      return true
    } catch (cause) {
      const error = cause instanceof ReplicatorError
        ? cause
        : new ReplicatorError(codes.internal, `A scrub has failed: ${String(cause)}`, { cause })
      if (!this.signal.aborted) this.#host.report(error)
      return false
    }
  }

  /** Resolves when no job uses the store any more. */
  async end (error: ReplicatorError): Promise<void> {
    this.#ending.abort(error)
    await Promise.allSettled(this.#running)
  }
}
