import type { Environment } from '../base/env.ts'

/** Callers that wait until a node has nothing more to do. */
export class Rest {
  readonly #env: Environment
  #waiting: Array<() => void> = []

  constructor (env: Environment) {
    this.#env = env
  }

  /** A caller waits. */
  get isWanted (): boolean { return this.#waiting.length > 0 }

  /** Resolves when the node is at rest, or after so long. */
  async wait (limitMs: number): Promise<void> {
    const limit = this.#env.setTimer(() => { this.begin() }, limitMs)
    await new Promise<void>(resolve => { this.#waiting.push(resolve) })
    limit.cancel()
  }

  /** It is at rest, or no caller shall wait for that any more. */
  begin (): void {
    for (const resolve of this.#waiting.splice(0)) resolve()
  }
}
