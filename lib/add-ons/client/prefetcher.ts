import type { ClientCall } from './lanes.ts'
import type { ReadCache } from './read-cache.ts'

/** After a conflict, the client expects retries until this many transactions have committed on their first attempt. */
const CALM_COMMITS = 16
/** Limits the prefetch requests in flight. They may wait on the node, and must not fill the connection's window. */
const CALLS_MAX = 128

/** Before a transaction retries, fetches the keys that its last attempt read. One per client. */
export class Prefetcher {
  /** Counts first-attempt commits since the last conflict. */
  #calmCommits = CALM_COMMITS
  /** The number of prefetch requests in flight. */
  #calls = 0

  /** Whether a first attempt is likely to conflict, so prefetching before the verdict pays off. */
  get expectsConflict (): boolean { return this.#calmCommits < CALM_COMMITS && this.#calls < CALLS_MAX / 2 }

  onFirstVerdict (isConflict: boolean): void {
    this.#calmCommits = isConflict ? 0 : this.#calmCommits + 1
  }

  /** Never rejects: if a function needs what could not be fetched, its own read reports the error. */
  fill (cache: ReadCache, callers: readonly ClientCall[]): Promise<void> | null {
    const lists = callers.flatMap(({ reads }) => reads ?? [])
    if (lists.length === 0) return null
    const calls = cache.prefetch(lists, Math.max(1, (CALLS_MAX - this.#calls) >> 1))
    this.#calls += calls.length
    return Promise.allSettled(calls).then(() => { this.#calls -= calls.length })
  }
}
