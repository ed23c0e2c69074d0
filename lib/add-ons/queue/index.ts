/**
 * Job queues over transactions and feeds (`spec/queues.md`). `queue.ts` is the API, `storage.ts` the key layout,
 * `moves.ts` the state transitions, and `worker/` runs jobs. `job.ts` defines the terms.
 */
import type { Stored } from '../table/types.ts'
import { claim } from '../handle/claims.ts'
import { handleOf } from '../handle/index.ts'
import { Queue } from './queue.ts'
import type { QueueOptions, QueueOwner } from './types.ts'

export { PermanentError, RetryLater } from './errors.ts'
export type { Queue } from './queue.ts'
export type * from './types.ts'
export type { Worker } from './worker/worker.ts'

/**
 * A job queue in the sublevel `name`, on a replicator or a client. See `docs/queues.md`.
 * @example
 * const mails = queue(db, 'mails', { attempts: 5 })
 * await mails.add({ to: 'ann@example.org' }, { tx })
 * mails.work(async (job, signal) => { await send(job.payload, { signal }) }, { concurrency: 16 })
 */
export function queue<Input = any, Output = Input> (
  owner: QueueOwner, name: string, options: QueueOptions<Input, Output> = {}
): Queue<Stored<Output>, Input> {
  const jobs = new Queue<Stored<Output>, Input>(owner, name, options)
  claim(handleOf(owner).db, 'queue', `!${name}!`)
  return jobs
}
