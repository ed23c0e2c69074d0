import type { Environment } from './env.ts'

/** Longer than any pause between retries. */
const FORGET_MS = 300_000
const REMEMBERED_MAX = 1000

/** Passes on each error once, however many retries have it. It is new again when cleared, or absent for 5 minutes. */
export class ErrorReporter {
  readonly #env: Pick<Environment, 'now'>
  readonly #onError: (error: Error) => void
  /** When each error was last seen, oldest first. */
  readonly #seen = new Map<string, number>()

  constructor (env: Pick<Environment, 'now'>, onError: (error: Error) => void) {
    this.#env = env
    this.#onError = onError
  }

  /** Errors with the same `key` count as one. */
  report (error: Error, key = keyOf(error)): void {
    const now = this.#env.now()
    const isNew = now - (this.#seen.get(key) ?? -Infinity) > FORGET_MS
    this.#seen.delete(key)
    this.#seen.set(key, now)
    if (this.#seen.size > REMEMBERED_MAX) this.#seen.delete(this.#seen.keys().next().value as string)
    // In a microtask: the listener may throw, or call the add-on.
    if (isNew) queueMicrotask(() => { this.#onError(error) })
  }

  /** This error, or the one with this key, is over. */
  clear (error: Error | string | null | undefined): void {
    if (error != null) this.#seen.delete(typeof error === 'string' ? error : keyOf(error))
  }

  clearAll (): void { this.#seen.clear() }
}

function keyOf ({ code, message }: Error & { code?: unknown }): string {
  return `${String(code)} ${message}`
}
