import type { Environment } from './env.ts'

/** Longer than any pause between retries. */
const FORGET_MS = 300_000
const REMEMBERED_MAX = 1000

/** Reports a recurring error once, and again only after it was cleared, or absent for 5 minutes. */
export class ErrorReporter {
  readonly #env: Pick<Environment, 'now'>
  readonly #onError: (error: Error) => void
  readonly #forgetMs: number
  /** When each error was last seen, oldest first. */
  readonly #seen = new Map<string, number>()

  /** `forgetMs`: Infinity for an owner that clears its errors, and may pause for longer. */
  constructor (env: Pick<Environment, 'now'>, onError: (error: Error) => void, forgetMs = FORGET_MS) {
    this.#forgetMs = forgetMs
    this.#env = env
    this.#onError = onError
  }

  /** Errors with the same `key` count as one. */
  report (error: Error, key = keyOf(error)): void {
    const now = this.#env.now()
    const isNew = now - (this.#seen.get(key) ?? -Infinity) >= this.#forgetMs
    this.#seen.delete(key)
    this.#seen.set(key, now)
    if (this.#seen.size > REMEMBERED_MAX) this.#seen.delete(this.#seen.keys().next().value as string)
    // In a microtask: the listener may throw, or call the add-on.
    if (isNew) queueMicrotask(() => { this.#onError(error) })
  }

  /** Forgets an error or key, so that its next occurrence is reported. */
  clear (error: Error | string | null | undefined): void {
    if (error != null) this.#seen.delete(typeof error === 'string' ? error : keyOf(error))
  }

  /** Forgets all errors, except those with these keys. */
  clearAll (except: readonly string[] = []): void {
    const kept = new Set(except)
    for (const key of this.#seen.keys()) if (!kept.has(key)) this.#seen.delete(key)
  }
}

function keyOf ({ code, message }: Error & { code?: unknown }): string {
  return `${String(code)} ${message}`
}
