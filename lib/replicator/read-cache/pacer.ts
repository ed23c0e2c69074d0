import type { Environment } from '../../base/env.ts'

export type Turns = Pick<Environment, 'now' | 'nextTurn'>

/** How long hits may keep the event loop. */
const TURN_MS = 2

/** A hit needs no I/O, so a loop of them would starve timers and sockets. The pacer makes such a loop yield. */
export class Pacer {
  readonly #turns: Turns
  /** The time of the first hit in this turn of the event loop. */
  #turnStart: number | null = null

  constructor (turns: Turns) {
    this.#turns = turns
  }

  /** Resolves immediately, or in the next turn if this one has lasted too long. */
  resolve<Result> (result: Result): Promise<Result> {
    if (this.#elapsedMs() < TURN_MS) return Promise.resolve(result)
    const { promise, resolve } = Promise.withResolvers<Result>()
    this.#turns.nextTurn(() => {
      // Start the clock, since the caller's work on this result counts too.
      this.#elapsedMs()
      resolve(result)
    })
    return promise
  }

  #elapsedMs (): number {
    const now = this.#turns.now()
    if (this.#turnStart === null) {
      this.#turnStart = now
      this.#turns.nextTurn(() => { this.#turnStart = null })
    }
    return now - this.#turnStart
  }
}
