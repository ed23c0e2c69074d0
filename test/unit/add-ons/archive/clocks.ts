import type { Environment, Timer } from '../../../../lib/base/env.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'

/** Waits only for what happens. */
export function fastClock (): Environment {
  return {
    ...realEnvironment,
    setTimer (fn) {
      const timer = setImmediate(fn)
      return { cancel () { clearImmediate(timer) } }
    }
  }
}

/** Stands still until it is moved. */
export class HandClock implements Environment {
  readonly nextTurn = realEnvironment.nextTurn
  readonly randomBytes = realEnvironment.randomBytes
  readonly #timers = new Map<() => void, number>()
  #now = 1e12

  now (): number {
    return this.#now
  }

  wall (): number {
    return this.#now
  }

  setTimer (fn: () => void, delayMs: number): Timer {
    const timer = (): void => { fn() }
    this.#timers.set(timer, this.#now + delayMs)
    return { cancel: () => { this.#timers.delete(timer) } }
  }

  move (ms: number): void {
    this.#now += ms
    for (const [timer, at] of this.#timers) {
      if (at > this.#now || !this.#timers.delete(timer)) continue
      timer()
    }
  }
}
