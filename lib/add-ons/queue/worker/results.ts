/** Commits the user's function together with a job's completion, and distinguishes its errors from the database's. */
import type { ReplicatorError } from '../../../base/errors.ts'
import { codes } from '../../../base/errors.ts'
import { mergeWatcher } from '../../../base/merge-watcher.ts'
import type { Claims } from './claims.ts'
import type { JobEnding } from '../endings.ts'
import { isTransient, stalledResults } from '../errors.ts'
import type { Storage } from '../storage.ts'
import type { Results } from '../types.ts'

interface FunctionRun {
  readonly began: number
  ended?: number
  /** An error of the function that looks like a database failure, although the transaction could still read. */
  ownError?: unknown
}

/** `commitResults()` rejects once the user's function has stalled or thrown LEVEL_QUEUE_FULL this often in a row. */
const STRIKES_MAX = 3
/** The database counts as responsive if a read takes less than this share of the write timeout. */
const READ_SHARE = 0.05

/**
 * Ends a job together with the writes of the user's function `results`, and returns whether the worker still held the
 * job. Rejects if the function fails or stalls, its writes are refused, or `signal` aborts. After a transient database
 * error, awaits `onRetry`, and retries. If given, `firstTry` makes the first try in place of `claims.complete()`.
 */
export async function commitResults (
  storage: Storage, claims: Claims, ending: JobEnding, results: Results, signal: AbortSignal,
  onRetry: (error: unknown, failures: number) => Promise<void>, firstTry?: (results: Results) => Promise<boolean>
): Promise<boolean> {
  const { env, handle } = storage
  let strikes = 0
  let runs = 0
  for (let failures = 1; ; failures++) {
    let lastRun: FunctionRun | undefined
    const observed: Results = async tx => {
      const run: FunctionRun = lastRun = { began: env.now() }
      try {
        // Make `tx.attempt` count the function's runs in earlier transactions too.
        await results(Object.assign(tx, { attempt: Math.max(tx.attempt, ++runs) }))
      } catch (error) {
        // The error may come from another database, so probe whether this one works.
        if (isTransient(error) && await succeeds(storage.areTaken(tx, [storage.newProbeKey()]))) run.ownError = error
        throw error
      } finally {
        run.ended = env.now()
      }
    }
    try {
      if (failures === 1 && firstTry !== undefined) return await firstTry(observed)
      return await claims.complete(ending, observed, { signal })
    } catch (error) {
      mergeWatcher()?.onFailed(error, storage)
      if (signal.aborted || !isTransient(error)) throw error
      const isOwn = lastRun?.ownError === error
      // Retry after `queueFull` even if the probe succeeded: an overloaded node may refuse only some reads.
      if (isOwn && (error as ReplicatorError).code !== codes.queueFull) throw error
      const now = env.now()
      const hasStalled = lastRun !== undefined && (lastRun.ended ?? now) - lastRun.began >= handle.writeTimeoutMs / 2 &&
        await succeeds(claims.areHeld([ending.key])) && env.now() - now < READ_SHARE * handle.writeTimeoutMs
      strikes = isOwn || hasStalled ? strikes + 1 : 0
      if (strikes === STRIKES_MAX) throw isOwn ? error : stalledResults(error)
      await onRetry(error, failures)
    }
  }
}

async function succeeds (read: Promise<unknown>): Promise<boolean> {
  return (await Promise.allSettled([read]))[0].status === 'fulfilled'
}
