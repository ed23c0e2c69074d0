import type { Environment } from '../../base/env.ts'

/** The most wake-ups and log reads of feeds before yielding to the event loop. */
const STEPS_MAX = 256

/** Spreads the work of many feeds over turns of the event loop, first come, first served. */
export class FeedScheduler {
  readonly #env: Pick<Environment, 'nextTurn'>
  #left = STEPS_MAX
  /** The deferred steps, one array per future turn. */
  readonly #turns: Array<Array<() => void>> = []

  constructor (env: Pick<Environment, 'nextTurn'>) {
    this.#env = env
  }

  /** Calls `step` now or, once `STEPS_MAX` steps have run, in a later turn of the event loop. */
  run (step: () => void): void {
    if (this.#take()) step()
    else this.#defer(step)
  }

  /** Null if the caller may take a step now; else resolves when it may. */
  wait (): Promise<void> | null {
    return this.#take() ? null : new Promise(resolve => { this.#defer(resolve) })
  }

  #take (): boolean {
    if (this.#left === 0) return false
    this.#left--
    return true
  }

  #defer (step: () => void): void {
    const last = this.#turns.at(-1)
    if (last !== undefined && last.length < STEPS_MAX) last.push(step)
    else if (this.#turns.push([step]) === 1) this.#schedule()
  }

  #schedule (): void {
    this.#env.nextTurn(() => {
      const steps = this.#turns.shift() ?? []
      if (this.#turns.length > 0) this.#schedule()
      this.#left = STEPS_MAX - steps.length
      for (const step of steps) step()
    })
  }
}
