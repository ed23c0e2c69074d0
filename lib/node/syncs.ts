import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'

interface Waiting {
  readonly number: number
  readonly deadline: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/**
 * The callers of `sync()` on an observer: each waits until everything is applied that was acknowledged anywhere before
 * its call.
 */
export class Syncs {
  readonly #env: Environment
  readonly #timeoutMs: number
  readonly #coreOf: () => Core | null
  readonly #input: (input: Input) => void
  #last = 0
  #waiting: Waiting[] = []

  constructor (env: Environment, timeoutMs: number, coreOf: () => Core | null, input: (input: Input) => void) {
    this.#env = env
    this.#timeoutMs = timeoutMs
    this.#coreOf = coreOf
    this.#input = input
  }

  get size (): number {
    return this.#waiting.length
  }

  wait (): Promise<void> {
    return new Promise((resolve, reject) => {
      const number = ++this.#last
      this.#waiting.push({ number, resolve, reject, deadline: this.#env.now() + this.#timeoutMs })
      this.#input({ type: 'sync', number })
    })
  }

  /** Something may have been applied. */
  onChange (): void {
    const synced = this.#coreOf()?.synced ?? 0
    for (const { resolve } of this.#takeWhile(({ number }) => number <= synced)) resolve()
  }

  onTick (now: number): void {
    for (const { reject } of this.#takeWhile(({ deadline }) => deadline <= now)) {
      reject(
        new ReplicatorError(
          codes.timeout,
          'No live member has told this observer in time what is committed: try again once it is connected'
        )
      )
    }
  }

  rejectAll (error: Error): void {
    for (const { reject } of this.#waiting.splice(0)) reject(error)
  }

  /** The first ones, as long as they are due. */
  #takeWhile (isDue: (waiting: Waiting) => boolean): Waiting[] {
    const first = this.#waiting.findIndex(waiting => !isDue(waiting))
    return this.#waiting.splice(0, first === -1 ? this.#waiting.length : first)
  }
}
