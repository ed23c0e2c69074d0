import type { Environment } from '../base/env.ts'
import { realEnvironment } from '../base/env.ts'
import { sleep } from '../base/wait.ts'

export type Time = Pick<Environment, 'now' | 'setTimer'>

/**
 * The time that counts toward `--hang-timeout`. A freeze of the whole machine is no hang of the program, so this clock
 * advances only with the steps of one watch, and by no more than each step takes on a machine that is awake.
 */
export class AwakeClock {
  readonly #time: Time
  #ms = 0

  constructor (time: Time = realEnvironment) { this.#time = time }

  get ms (): number { return this.#ms }

  /** Rejects when `done` aborts. */
  async sleep (ms: number, done: AbortSignal): Promise<void> {
    await sleep(this.#time, ms, done)
    this.#ms += ms
  }

  /** Runs a step that has a timeout of its own. */
  async count<Result> (timeoutMs: number, step: () => Promise<Result>): Promise<Result> {
    const began = this.#time.now()
    const result = await step()
    this.#ms += Math.min(this.#time.now() - began, timeoutMs)
    return result
  }
}
