/** The operations of the route `write` on queues and their jobs. */
import { stringifyDeep } from '../../base/deep-json.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { deleteDead, findDeath } from '../queue/dead-letters.ts'
import { QueueDraft } from '../queue/draft.ts'
import type { StoredJob } from '../queue/job.ts'
import { parseJob, publicJob } from '../queue/job.ts'
import { findHolder, findSuccessor } from '../queue/lookup.ts'
import { cancel, revive, runNowAt } from '../queue/moves.ts'
import { Storage } from '../queue/storage.ts'
import type { AddOptions, JobState } from '../queue/types.ts'
import { anyJson, flag, object, oneOf, optional, text } from './fields.ts'
import { GuardedQueueStorage } from './guarded-queue.ts'
import { queueFields, unknownQueue } from './queue-routes.ts'
import type { Scope } from './scope.ts'
import { conditionFailed, versionOfJob } from './version.ts'
import type { Operation, OperationReader, WriteContext } from './write-context.ts'

interface QueueAddress {
  readonly queue: string
  readonly sublevel: string
}

interface JobAddress extends QueueAddress {
  readonly state: Exclude<JobState, 'running'>
  readonly cursor: string
  readonly ifVersion: string | undefined
}

const jobFields = { ...queueFields, cursor: text, ifVersion: optional(text) }

export const add: OperationReader = (json, root) => {
  const shape = { payload: anyJson, id: anyJson, delayMs: anyJson, replace: flag, group: anyJson, priority: anyJson }
  const { queue, sublevel, payload, ...options } = object({ ...queueFields, ...shape })(json, 'operations')
  return onQueue({ queue, sublevel }, root, (context, within) =>
    context.queue(queue, within).add(payload, { ...options as AddOptions, tx: context.tx }))
}

export const retry: OperationReader = (json, root) => {
  const fields = object(jobFields)(json, 'operations')
  return onJob({ ...fields, state: 'dead' }, root, async draft => {
    if (!await revive(draft, fields.cursor)) throw conditionFailed('Another job with this id is waiting or running')
  })
}

export const discard: OperationReader = (json, root) => {
  const fields = object({ ...jobFields, state: oneOf('waiting', 'dead', 'done') })(json, 'operations')
  return onJob(fields, root, async (draft, { id }) => {
    if (fields.state === 'done') draft.del(draft.storage.donePrefix + fields.cursor)
    else if (fields.state === 'dead') await deleteDead(draft, fields.cursor)
    else await cancelOne(draft, id)
  })
}

/** A program names the job by its id. A tool that has shown the job names it by its cursor. */
export const runNow: OperationReader = (json, root) => {
  const shape = { ...jobFields, cursor: optional(text), id: optional(text) }
  const { id, cursor, ...fields } = object(shape)(json, 'operations')
  if (cursor !== undefined && id === undefined) {
    return onJob({ ...fields, cursor, state: 'waiting' }, root, async draft => { await runNowAt(draft, cursor) })
  }
  if (id === undefined || (cursor ?? fields.ifVersion) !== undefined) {
    throw new ReplicatorError(codes.protocol, "Give either 'id', or 'cursor' with an optional 'ifVersion'")
  }
  return onQueue(fields, root, async (context, within) => {
    await assertQueue(context, fields.queue, within)
    return { found: await context.queue(fields.queue, within).runNow(id, { tx: context.tx }) }
  })
}

export const pause = pauseOrResume('pause')
export const resume = pauseOrResume('resume')

function pauseOrResume (method: 'pause' | 'resume'): OperationReader {
  return (json, root) => {
    const fields = object(queueFields)(json, 'operations')
    return onQueue(fields, root, async (context, within) => {
      await assertQueue(context, fields.queue, within)
      await context.queue(fields.queue, within)[method]({ tx: context.tx })
      return {}
    })
  }
}

async function assertQueue (context: WriteContext, queue: string, within: string): Promise<void> {
  const { replicator } = context
  // Read outside the transaction, which would conflict with producers writing this key.
  const { registryKey } = new Storage(replicator, queue, within)
  const keys = await replicator.db.keys({ gte: registryKey, lte: registryKey, keyEncoding: 'utf8' }).all()
  if (keys.length === 0 && await context.get(registryKey) === undefined) throw unknownQueue(queue)
}

/** `cancel()` deletes all waiting jobs of an id, but the caller has seen only one. */
async function cancelOne (draft: QueueDraft, id: string): Promise<void> {
  if ((await findHolder(draft, id))?.state === 'waiting' && await findSuccessor(draft, id) !== undefined) {
    throw conditionFailed('Two jobs wait with this id: try again when the first has started')
  }
  if (!await cancel(draft, id)) throw conditionFailed('The job cannot be deleted until a worker has ended it')
}

function onQueue (
  { queue, sublevel }: QueueAddress, root: Scope, apply: (context: WriteContext, within: string) => Promise<object>
): Operation {
  const within = root.prefix(sublevel)
  return { prefix: `${within}!${queue}!`, apply: context => apply(context, within) }
}

/** Applies `change` to the job at a cursor. The condition fails if the job is gone, or differs from `ifVersion`. */
function onJob (
  address: JobAddress, root: Scope, change: (draft: QueueDraft, job: StoredJob) => Promise<void>
): Operation {
  return onQueue(address, root, (context, within) =>
    QueueDraft.apply(new GuardedQueueStorage(context.replicator, address.queue, within), context.tx, async draft => {
      const job = await jobAt(draft, address)
      if (job === undefined) throw conditionFailed(`There is no such ${address.state} job any more`)
      if (address.ifVersion !== undefined && address.ifVersion !== versionOfJob(publicJob(job))) {
        throw conditionFailed('The job was changed after it was read')
      }
      context.addSize(stringifyDeep(job).length)
      await change(draft, job)
      return {}
    }))
}

async function jobAt (draft: QueueDraft, { state, cursor }: JobAddress): Promise<StoredJob | undefined> {
  if (state === 'dead') return (await findDeath(draft, cursor))?.job
  const json = await draft.get(state === 'done' ? draft.storage.donePrefix + cursor : draft.storage.keyAt(cursor))
  return json === undefined ? undefined : parseJob(cursor, json)
}
