import type { Environment } from '../base/env.ts'
import { PositionWaits } from '../base/wait.ts'

/** Tells callers that rely on this node's own keys when these may be gone. */
export class OwnerSession {
  /** All are due as soon as this node owns its keys. */
  readonly waiting: PositionWaits
  readonly #ownedMs: () => number
  #controller: AbortController | null = null

  constructor (env: Environment, ownedMs: () => number, onWaiting: () => void) {
    this.#ownedMs = ownedMs
    this.waiting = new PositionWaits(env, onWaiting)
  }

  /** Resolves when this node surely owns its keys, with a signal that aborts when that may be over. */
  async begin (): Promise<AbortSignal> {
    const owns = this.waiting.reach(0)
    this.observe()
    await owns
    return this.#controller?.signal ?? AbortSignal.abort()
  }

  /** Called far more often than a session lasts. */
  observe (): void {
    if (this.#controller === null && this.waiting.size === 0) return
    if (this.#ownedMs() === 0) return this.#lose()
    this.#controller ??= new AbortController()
    this.waiting.advance(0)
  }

  end (error: Error): void {
    this.waiting.end(error)
    this.#lose()
  }

  #lose (): void {
    this.#controller?.abort()
    this.#controller = null
  }
}
