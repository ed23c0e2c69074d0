/** Finds the queues of a database, and counts their jobs. */
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import type { DatabaseReplicator } from '../../replicator/replicator.ts'
import { GuardedQueueStorage } from '../http-api/guarded-queue.ts'
import { countJobs, queueNames } from '../queue/inspect.ts'
import type { Storage } from '../queue/storage.ts'
import type { Counts } from '../queue/types.ts'
import { clientRootsOf } from '../serve/stats.ts'
import { counted, duration } from './format.ts'
import type { Remark } from './health.ts'
import { advisory } from './health.ts'
import type { Watched } from './self.ts'
import { within } from './within.ts'

export interface QueueReport extends Counts {
  readonly name: string
  /** The path of the queue's sublevel, to which clients are confined; empty for the root database. */
  readonly sublevel: readonly string[]
}

export interface QueueCounts {
  readonly queues: readonly QueueReport[]
  /** Why some queues could not be counted; empty on success. */
  readonly error: string
  /** Whether queues beyond `QUEUES_MAX` were omitted. */
  readonly isPartial?: boolean
}

/** The limit applies per sublevel, so one tenant cannot hide another's queues. */
const QUEUES_MAX = 1000
/** A due job that has waited longer causes an advisory. The Prometheus alert rule has the same limit. */
export const OVERDUE_MS = 15 * 60_000
/** How long a scrape or page waits to find queues, and then to count their jobs. */
const [FIND_MS, COUNT_MS] = [250, 2000]
/** A count that takes longer than this is reused for nine times as long, which bounds its load. */
const SLOW_MS = 250
const REUSE_MS_MAX = 60_000

const none: QueueCounts = { queues: [], error: '' }
const counters = new WeakMap<object, JobCounter>()

interface CountOptions {
  readonly limit?: number
  readonly onFound?: (isPartial: boolean) => void
  /** Without it, the first error ends the count. */
  readonly onError?: (error: ReplicatorError) => void
  readonly storageOf?: (name: string, root: string) => Storage
}

/** The queues of the whole database, and of the sublevels that its clients are confined to. */
export async function * countQueues (
  replicator: DatabaseReplicator, { limit = Infinity, onFound, onError, storageOf }: CountOptions
): AsyncGenerator<QueueReport> {
  for (const root of new Set(['', ...clientRootsOf(replicator)])) {
    const sublevel = root.split('!').filter(name => name !== '')
    const names = await queueNames(replicator.db, root, limit + 1)
    if (names.length > 0) onFound?.(names.length > limit)
    for (const name of names.slice(0, limit)) {
      const storage = storageOf?.(name, root) ?? new GuardedQueueStorage(replicator, name, root)
      const counts = await countJobs(storage, false).catch(onError)
      if (counts !== undefined) yield { name, sublevel, ...counts }
    }
  }
}

/** Never rejects, nor waits for long: in an incident, the rest of the monitor matters more. */
export async function queuesOf (watched: Watched): Promise<QueueCounts> {
  if (kernelOf(watched) === null || !('transaction' in watched)) return none
  const counter = counters.get(watched) ?? new JobCounter(watched as unknown as DatabaseReplicator)
  counters.set(watched, counter)
  return await counter.read()
}

/** Runs one count at a time, for all scrapes and pages of a node. */
class JobCounter {
  readonly #replicator: DatabaseReplicator
  #running: Promise<QueueCounts> | null = null
  #last = { counts: none, at: -Infinity, reuseMs: 0 }
  /** Whether a queue was ever found. Until then, even failures to count are not reported. */
  #hasQueues = false

  constructor (replicator: DatabaseReplicator) {
    this.#replicator = replicator
  }

  async read (): Promise<QueueCounts> {
    const { status, role, consistency, readable } = this.#replicator.stats()
    if (status !== 'ready' || !readable || role !== 'member' || consistency === 'eventual') return none
    const ageMs = performance.now() - this.#last.at
    if (ageMs < this.#last.reuseMs) return this.#last.counts
    const running = this.#running ??= this.#count().finally(() => { this.#running = null })
    const counts = await within(FIND_MS, running) ?? (this.#hasQueues ? await within(COUNT_MS, running) : none)
    return counts ?? (ageMs < 5 * REUSE_MS_MAX ? this.#last.counts : { queues: [], error: 'it takes too long' })
  }

  async #collect (): Promise<QueueCounts> {
    const counts = { queues: [] as QueueReport[], error: '', isPartial: false }
    const onFound = (isPartial: boolean): void => {
      this.#hasQueues = true
      counts.isPartial ||= isPartial
    }
    // A value that is too large to parse hides only its own queue.
    const onError = (error: ReplicatorError): void => {
      if (error.code !== codes.tooLarge) throw error
      counts.error = error.message
    }
    const options = { limit: QUEUES_MAX, onFound, onError }
    for await (const report of countQueues(this.#replicator, options)) counts.queues.push(report)
    return counts
  }

  async #count (): Promise<QueueCounts> {
    const began = performance.now()
    const counts = await this.#collect()
      .catch(({ message }: Error) => this.#hasQueues ? { queues: [], error: message } : none)
    const at = performance.now()
    const isReused = counts.queues.length > 0 && at - began > SLOW_MS
    this.#last = { counts, at, reuseMs: isReused ? Math.min(REUSE_MS_MAX, 9 * (at - began)) : 0 }
    return counts
  }
}

/** Returns only advisories: queue problems concern the application, not the cluster's health. */
export function remarksOnQueues ({ queues, error, isPartial = false }: QueueCounts): Remark[] {
  const advise = (found: readonly QueueReport[], what: string): Remark[] => {
    const names = found.slice(0, 3).map(({ name, sublevel }) => quoted([...sublevel, name].join(' > '))).join(', ')
    return found.length === 0 ? [] : [advisory(`${what} in ${counted(found.length, 'queue')}, such as ${names}`)]
  }
  return [
    ...error === '' ? [] : [advisory(`The jobs of queues could not be counted: ${error}`)],
    ...isPartial ? [advisory(`Only the first ${counted(QUEUES_MAX, 'queue')} of each sublevel are watched`)] : [],
    ...advise(
      queues.filter(({ oldestDueMs }) => oldestDueMs > OVERDUE_MS), `Jobs are over ${duration(OVERDUE_MS)} late`
    ),
    ...advise(queues.filter(({ dead }) => dead > 0), 'Jobs are dead')
  ]
}
