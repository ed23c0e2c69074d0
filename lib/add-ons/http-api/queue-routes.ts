/** The routes that list queues, their jobs and their schedules, and revive or delete dead jobs. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { declareWrite } from '../handle/declare-write.ts'
import { deleteDead, listLatest } from '../queue/dead-letters.ts'
import { QueueDraft } from '../queue/draft.ts'
import { countJobs, isRegistered, queueNames } from '../queue/inspect.ts'
import { getJob, listDead, listJobs } from '../queue/lookup.ts'
import { revive as reviveOne } from '../queue/moves.ts'
import type { LatestDeath } from '../queue/revival-order.ts'
import { inRevivalOrder } from '../queue/revival-order.ts'
import { listSchedules, startsLate } from '../queue/schedules.ts'
import type { Storage } from '../queue/storage.ts'
import { BATCH_CHARS, isQueueName } from '../queue/storage.ts'
import type { DeadJob, FoundJob, QueueOwner } from '../queue/types.ts'
import { clientRootsOf } from '../serve/stats.ts'
import { countQueues } from '../monitor/queues.ts'
import { count, cursor, flag, list, object, oneOf, optional, text } from './fields.ts'
import { GuardedQueueStorage } from './guarded-queue.ts'
import type { Lines, Route } from './job.ts'
import { assertKeysFit } from './json-memory.ts'
import { JsonText } from './json-pieces.ts'
import { adminLimits } from './protocol.ts'
import type { Reads } from './read-limiter.ts'
import { readOne } from './read-limiter.ts'
import { sublevel } from './scope.ts'
import { versionOfJob } from './version.ts'

/** Jobs per read. Small, because one may have 512 KiB. */
const PAGE_JOBS = 32
/** Jobs per read on routes open to data tokens. */
const READ_JOBS = 8

export const queueFields = { queue: queueName, sublevel }
const pageFields = { ...queueFields, after: cursor, limit: optional(count) }

/** Charges reads to the node's budget, except while they wait for the cluster. */
class LimitedStorage extends GuardedQueueStorage {
  readonly #reads: Reads

  constructor (owner: QueueOwner, name: string, root: string, reads: Reads) {
    super(owner, name, root)
    this.#reads = reads
  }

  override transaction<Result>(
    fn: (tx: Transaction) => Promise<Result>, options?: TransactionOptions
  ): Promise<Result> {
    return super.transaction(tx => readOne(this.#reads, () => fn(tx)), options)
  }
}

export const queues: Route = ({ replicator }, request) => {
  object({})(request, 'request')
  return {
    async * run (_signal, reads) {
      const storageOf = (name: string, root: string): Storage => new LimitedStorage(replicator, name, root, reads)
      for await (const report of countQueues(replicator, { storageOf })) yield [report]
      return {}
    }
  }
}

/** Like `queues`, but within the sublevel and the limits of a token. */
export const counts: Route = ({ replicator }, request, root) => {
  const fields = object({ sublevel })(request, 'request')
  const within = root.prefix(fields.sublevel)
  return {
    async * run (_signal, reads) {
      let isPartial = false
      const nested = [...clientRootsOf(replicator)].filter(prefix => prefix.startsWith(within))
      for (const prefix of new Set([within, ...nested])) {
        const names = await queueNames(replicator.db, prefix, adminLimits.items + 1)
        root.charge(names.reduce((sum, name) => sum + prefix.length + name.length, 0))
        isPartial ||= names.length > adminLimits.items
        for (const name of names.slice(0, adminLimits.items)) {
          const counted = await countJobs(new LimitedStorage(replicator, name, prefix, reads), false, startsLate)
          yield [{ name, sublevel: sublevelNames(prefix.slice(root.tokenPrefixLength)), ...counted }]
        }
      }
      return isPartial ? { isPartial } : {}
    }
  }
}

export const job: Route = ({ replicator }, request, root) => {
  const { queue, sublevel, id } = object({ ...queueFields, id: text })(request, 'request')
  assertKeysFit(id)
  const within = root.prefix(sublevel)
  return {
    async run (_signal, reads) {
      const storage = new LimitedStorage(replicator, queue, within, reads)
      const found = await getJob(storage, id)
      if (found !== undefined) return lineOf(found)
      if (!await isRegistered(storage)) throw unknownQueue(queue)
      return { job: null, version: null }
    }
  }
}

export const jobs: Route = ({ replicator }, request, root) => {
  const shape = { ...pageFields, state: oneOf('waiting', 'running', 'dead', 'done') }
  const { queue, sublevel, state, ...page } = object(shape)(request, 'request')
  const within = root.prefix(sublevel)
  return {
    collection: { field: 'jobs' },
    run (_signal, reads) {
      const storage = new LimitedStorage(replicator, queue, within, reads)
      return pageOf(storage, page, async (after, limit) =>
        (await listJobs(storage, state, after, limit)).map(job => ({ cursor: job.cursor, line: lineOf(job) })))
    }
  }
}

export const schedules: Route = ({ replicator }, request, root) => {
  const { queue, sublevel, ...page } = object(pageFields)(request, 'request')
  const within = root.prefix(sublevel)
  return {
    collection: { field: 'schedules' },
    run (_signal, reads) {
      const storage = new LimitedStorage(replicator, queue, within, reads)
      return pageOf(storage, page, async (after, limit) => (await listSchedules(storage, after, limit))
        .map(schedule => ({ cursor: schedule.name, line: { schedule: JsonText.of(schedule) } })))
    }
  }
}

/** Reads one page in pieces, and ends with the cursor of the next. */
async function * pageOf (
  storage: Storage,
  { after, limit = adminLimits.pageItems }: { after: string | undefined, limit: number | undefined },
  readAfter: (after: string | undefined, limit: number) => Promise<Array<{ cursor: string, line: object }>>
): Lines {
  assertKeysFit(after)
  for (let left = limit; ;) {
    const piece = await readAfter(after, Math.min(left || 1, READ_JOBS))
    if (piece.length === 0) break
    if (left === 0) return { cursor: after }
    left -= piece.length
    after = piece.at(-1)?.cursor
    yield piece.splice(0).map(({ line }) => line)
  }
  if (after === undefined && !await isRegistered(storage)) throw unknownQueue(storage.name)
  return { cursor: null }
}

function lineOf (job: FoundJob): object {
  return { job: JsonText.of(job), version: versionOfJob(job) }
}

export function unknownQueue (name: string): ReplicatorError {
  return new ReplicatorError(codes.notSupported, `There is no queue ${quoted(name)}`)
}

export const dead: Route = ({ replicator }, request) => {
  const { queue, sublevel, limit } = object({ ...queueFields, limit: optional(count) })(request, 'request')
  return {
    async * run (_signal, reads) {
      for await (const page of latestDeadJobs(new LimitedStorage(replicator, queue, sublevel, reads), limit)) {
        yield page.map(job => ({ job }))
      }
      return {}
    }
  }
}

export const revive = deadJobRoute(reviveOne, revivals)
export const discard = deadJobRoute(deleteDead, allDeadJobs)

/** The jobs of one transaction, in order: by their id, or by their cursor if they have one. */
type JobBatch = Array<{ id: string, cursor?: string }>
/** The batches of one array run concurrently. */
type Selection = AsyncGenerator<JobBatch[]>

function deadJobRoute (change: typeof deleteDead, selectAll: (storage: Storage) => Selection): Route {
  return ({ replicator }, request) => {
    const shape = { ...queueFields, ids: optional(list(text)), all: flag }
    const { queue, sublevel, ids, all } = object(shape)(request, 'request')
    if ((ids !== undefined) === all) throw new ReplicatorError(codes.protocol, "Give either 'ids' or 'all'")
    async function * chunks (storage: Storage): Selection {
      if (ids === undefined) yield * selectAll(storage)
      else for (let i = 0; i < ids.length; i += PAGE_JOBS) yield ids.slice(i, i + PAGE_JOBS).map(id => [{ id }])
    }
    return {
      change: { queue, jobs: ids?.length ?? 'all' },
      async * run (_signal, reads) {
        const storage = new LimitedStorage(replicator, queue, sublevel, reads)
        let changed = 0
        for await (const chunk of chunks(storage)) {
          // Yielding first gives later errors the outcome 'unknown', since some batches may commit.
          yield []
          const results = await Promise.all(chunk.map(batch => runBatch(storage, batch, change)))
          changed += chunk.flat().length - results.flat().length
          yield results.flat()
        }
        return { changed }
      }
    }
  }
}

/** Returns a line per skipped job. A batch exceeding `writeBytesMax` is retried job by job. */
async function runBatch (storage: Storage, batch: JobBatch, change: typeof deleteDead): Promise<object[]> {
  try {
    return await storage.transaction(async tx => {
      declareWrite(tx)
      const skipped: object[] = []
      for (const { id, cursor = id } of batch) {
        if (!await QueueDraft.apply(storage, tx, draft => change(draft, cursor))) skipped.push({ skipped: id })
      }
      return skipped
    })
  } catch (error) {
    if (batch.length === 1 || (error as ReplicatorError).code !== codes.tooLarge) throw error
    const skipped: object[] = []
    for (const job of batch) skipped.push(...await runBatch(storage, [job], change))
    return skipped
  }
}

function latestDeadJobs (storage: Storage, limit = Infinity): AsyncGenerator<DeadJob[]> {
  return pagesOf<DeadJob>(storage, limit, (last, count) => listDead(storage, last?.id, count))
}

async function * allDeadJobs (storage: Storage): Selection {
  const pages = pagesOf<FoundJob>(storage, Infinity, (last, count) => listJobs(storage, 'dead', last?.cursor, count))
  for await (const page of pages) yield page.map(job => [job])
}

/** Batches the jobs of a group together, to keep their order. Ungrouped jobs run separately. */
async function * revivals (storage: Storage): Selection {
  type Sized = LatestDeath & { chars: number }
  const scan = (): AsyncGenerator<Sized[]> => pagesOf<Sized>(storage, Infinity, async (last, count) => {
    const deaths = await storage.read(tx => listLatest(new QueueDraft(storage, tx), last?.id, count))
    return deaths.map(({ id, cursor, text, job: { group, diedAt } }) =>
      ({ id, cursor, group, diedAt, chars: text.length }))
  })
  for await (const deaths of inRevivalOrder(scan)) {
    let next = 0
    do {
      const batches = new Map<string | number, { jobs: JobBatch, chars: number }>()
      for (const { id, group = next, chars } of deaths.slice(next, next + PAGE_JOBS)) {
        const batch = batches.get(group) ?? { jobs: [], chars: 0 }
        if ((batch.chars += chars) > BATCH_CHARS && batch.jobs.length > 0) break
        batch.jobs.push({ id })
        batches.set(group, batch)
        next++
      }
      yield [...batches.values()].map(({ jobs }) => jobs)
    } while (next < deaths.length)
  }
}

/** Throws for an unknown queue, so that a misspelt name does not look empty. */
async function * pagesOf<Item> (
  storage: Storage, limit: number, readAfter: (last: Item | undefined, count: number) => Promise<Item[]>
): AsyncGenerator<Item[]> {
  let page = await readAfter(undefined, Math.min(limit, PAGE_JOBS))
  if (page.length === 0 && !await isRegistered(storage)) throw unknownQueue(storage.name)
  while (page.length > 0) {
    yield page
    limit -= page.length
    page = await readAfter(page.at(-1), Math.min(limit, PAGE_JOBS))
  }
}

function queueName (json: unknown, name: string): string {
  if (isQueueName(json)) return json
  throw new ReplicatorError(codes.protocol, `'${name}' must be a name with characters from # to ~`)
}
