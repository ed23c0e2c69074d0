import { mergeWatcher } from '../../base/merge-watcher.ts'
import type { ClientCall } from './lanes.ts'
import type { ReadCache } from './read-cache.ts'

/** After a conflict, the client expects retries until this many transactions have committed on their first attempt. */
const CALM_COMMITS = 16
/** A soft limit on prefetch requests in flight. They may wait on the node, and could fill the connection's window. */
const CALLS_MAX = 128

/** Before a transaction retries, fetches the keys that its last attempt read. One per client. */
export class Prefetcher {
  /** Consecutive first attempts that have committed. */
  #calmCommits = CALM_COMMITS
  /** The number of prefetch requests in flight. */
  #calls = 0

  /** Whether to prefetch before the verdict: a conflict is likely, and few prefetches are in flight. */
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
    return Promise.allSettled(calls).then(results => {
      this.#calls -= calls.length
      for (const each of results) if (each.status === 'rejected') mergeWatcher()?.onDropped(each.reason, callers)
    })
  }
}
