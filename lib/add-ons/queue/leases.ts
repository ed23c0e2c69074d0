/** A worker has one lease for all of its running jobs. See `spec/queues.md`, "Leases". */
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Operation, Storage } from './storage.ts'
import { BATCH_CHARS, charsOf, parseJob, timeOf, within } from './storage.ts'

export interface Lease {
  readonly leaseMs: number
  /** By the wall clock of its worker. */
  readonly renewedAt: number
  /** Makes the value of each renewal differ. */
  readonly renewals: number
  /** How often other workers have found it unchanged since the last renewal. */
  readonly misses: number
}

/** A worker renews so often within `leaseMs`. */
export const RENEWALS = 4
/** A lease with so many misses is revoked if it stays unchanged once more. */
const MISSES_MAX = 2
export const RETURNED_MAX = 32

export const leaseKey = (storage: Storage, worker: string): string => `${storage.control}lease/${worker}`
export const runningPrefix = (storage: Storage, worker: string): string => `${storage.running}${worker}/`

/** For how long another worker must see the lease unchanged before `challenge()`. The steps add up to `leaseMs`. */
export function patienceOf ({ leaseMs, misses }: Lease): number {
  return (misses === 0 ? RENEWALS - MISSES_MAX : 1) * leaseMs / RENEWALS
}

/**
 * Counts a miss, or revokes the lease, unless its value is no longer `seen`. Each step is a commit, which proves that
 * the worker could have renewed: an outage of any length counts as one miss. Resolves with the lease's new value.
 */
export async function challenge (storage: Storage, worker: string, seen: string): Promise<string | undefined> {
  const [key, lease] = [leaseKey(storage, worker), JSON.parse(seen) as Lease]
  for (;;) {
    const next = await storage.batch(RETURNED_MAX, async (tx, limit) => {
      const [text] = await storage.get(tx, [key])
      if (text !== seen) return text
      if (lease.misses >= MISSES_MAX) return await returnJobs(storage, tx, worker, 'lost', limit) ? undefined : seen
      const value = JSON.stringify({ ...lease, misses: lease.misses + 1 })
      await storage.write(tx, [{ type: 'put', key, value }])
      return value
    })
    if (next !== seen) return next
  }
}

/**
 * Makes some running jobs of a worker wait again, at their old time. With the last of them it deletes the lease, and
 * resolves with true. Only the jobs of a worker that is `'lost'` have spent their attempt.
 */
export async function returnJobs (
  storage: Storage, tx: Transaction, worker: string, why: 'lost' | 'released', limit: number
): Promise<boolean> {
  const entries = await storage.entries(tx, { ...within(runningPrefix(storage, worker)), limit })
  const operations: Operation[] = []
  let isComplete = entries.length < limit
  for (const [key, text] of entries) {
    if (charsOf(operations) >= BATCH_CHARS) {
      isComplete = false
      break
    }
    const job = parseJob(key, text)
    const change = why === 'lost' ? { error: 'Its worker stopped renewing its lease' } : { attempts: job.attempts - 1 }
    operations.push({ type: 'del', key })
    storage.requeue(operations, { ...job, ...change }, timeOf(job.dueKey ?? ''))
  }
  if (isComplete) operations.push({ type: 'del', key: leaseKey(storage, worker) })
  await storage.write(tx, operations)
  return isComplete
}
