import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { backgroundTimers } from '../../base/wait.ts'
import type { ScrubHost } from './host.ts'

/** Tracks a scrubber's asynchronous work, and aborts it when the node stops. Its timers keep no process alive. */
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

  /** Runs a job whose caller handles errors. After the node stops, the stop error replaces any other. */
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

  /** Runs a job, and reports its error unless the node has stopped. Returns whether it succeeded. */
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
