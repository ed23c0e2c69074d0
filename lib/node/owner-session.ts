import type { Environment } from '../base/env.ts'
import { PositionWaits } from '../base/wait.ts'

/** Notifies callers when this node's ephemeral keys may have expired. */
export class OwnerSession {
  /** The pending `begin()` calls. */
  readonly waiting: PositionWaits
  readonly #ownedMs: () => number
  #controller: AbortController | null = null

  constructor (env: Environment, ownedMs: () => number, onWaiting: () => void) {
    this.#ownedMs = ownedMs
    this.waiting = new PositionWaits(env, onWaiting)
  }

  /**
   * Resolves once this node certainly owns its ephemeral keys, with a signal that aborts when they may have expired.
   */
  async begin (): Promise<AbortSignal> {
    const owns = this.waiting.reach(0)
    this.observe()
    await owns
    return this.#controller?.signal ?? AbortSignal.abort()
  }

  /** Rechecks ownership. Must be called many times per session timeout. */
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
