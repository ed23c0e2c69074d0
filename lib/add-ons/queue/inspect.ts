/** What an operator does with a queue. Monitors use it too, so it imports neither workers nor the cron library. */
import type { AnyLevel } from '../../base/any-level.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Operation, Storage } from './storage.ts'
import { isQueueName, parseJob, parseObject, REGISTRY, SAMPLE_RATE, TEXT, timeOf, within } from './storage.ts'
import type { Counts, DeadJob } from './types.ts'

/** So many keys are counted one by one. */
const EXACT_MAX = 10_000
/** So many schedules are checked for a late tick. */
const SCHEDULES_MAX = 1000

/** The names of the queues that have had a job or a schedule, in order. */
export async function queueNames (db: AnyLevel, root: string, limit: number): Promise<string[]> {
  const keys = await db.keys<string>({ ...within(root + REGISTRY), limit, ...TEXT }).all()
  return keys.map(key => key.slice(root.length + REGISTRY.length)).filter(isQueueName)
}

export async function isRegistered (storage: Storage): Promise<boolean> {
  return (await storage.read(tx => storage.has(tx, [storage.registryKey])))[0] === true
}

export async function countJobs (storage: Storage, isExact: boolean): Promise<Counts> {
  const { handle: { db }, env } = storage
  return await storage.read(async tx => {
    const scan = async (prefix: string, limit = Infinity): Promise<{ count: number, first: string | undefined }> => {
      const keys = tx.keys<string>({ db, ...within(prefix), limit, ...TEXT })
      let [count, first]: [number, string | undefined] = [0, undefined]
      for (let chunk = await keys.nextv(1000); chunk.length > 0; chunk = await keys.nextv(1000)) {
        first ??= chunk[0]?.slice(prefix.length)
        count += chunk.length
      }
      return { count, first }
    }
    const estimate = async (prefix: string, samples: string): ReturnType<typeof scan> => {
      const { count, first } = await scan(prefix, isExact ? Infinity : EXACT_MAX + 1)
      if (isExact || count <= EXACT_MAX) return { count, first }
      return { count: Math.max(count, (await scan(storage.index + samples)).count * SAMPLE_RATE), first }
    }
    const [waiting, running, dead, schedules] = await Promise.all([
      estimate(storage.due, 'due/'),
      scan(storage.running),
      estimate(storage.dead, 'dead/'),
      storage.entries(tx, { ...within(`${storage.control}schedule/`), limit: SCHEDULES_MAX })
    ])
    const ticks = schedules.map(([, text]) => parseObject(text)?.next).filter(Number.isFinite)
    const oldest = Math.min(waiting.first === undefined ? Infinity : timeOf(waiting.first), ...ticks)
    return {
      waiting: waiting.count,
      running: running.count,
      dead: dead.count,
      oldestDueMs: Math.max(0, Math.floor(env.wall() - oldest)),
      isEstimate: !isExact && Math.max(waiting.count, dead.count) > EXACT_MAX
    }
  }, isExact ? { timeoutMs: Infinity } : {})
}

export async function listDead (storage: Storage, after: string | undefined, limit: number): Promise<DeadJob[]> {
  const { gte, lt } = within(storage.dead)
  const range = after === undefined ? { gte, lt, limit } : { gt: gte + after, lt, limit }
  const entries = await storage.read(tx => storage.entries(tx, range))
  return entries.map(([key, text]) => parseJob(key.slice(gte.length), text))
}

/** False if there is no such dead job, or if another job with its id is waiting or running. */
export async function revive (storage: Storage, tx: Transaction, id: string): Promise<boolean> {
  const [text, active] = await storage.get(tx, [storage.dead + id, storage.idKey(id)])
  if (text === undefined || active !== undefined) return false
  const operations: Operation[] = []
  storage.delDead(operations, id)
  storage.requeue(operations, { ...parseJob(id, text), attempts: 0 }, storage.env.wall())
  await storage.write(tx, operations)
  return true
}

export async function deleteDead (storage: Storage, tx: Transaction, id: string): Promise<boolean> {
  const [isThere = false] = await storage.has(tx, [storage.dead + id])
  const operations: Operation[] = []
  if (isThere) storage.delDead(operations, id)
  await storage.write(tx, operations)
  return isThere
}

/** False unless the job was waiting. */
export async function cancel (storage: Storage, tx: Transaction, id: string): Promise<boolean> {
  const [dueKey = id] = await storage.get(tx, [storage.idKey(id)])
  const [text] = await storage.get(tx, [storage.due + dueKey])
  const job = text === undefined ? undefined : parseJob(dueKey, text)
  if (job?.id !== id) return false
  const operations: Operation[] = []
  storage.delWaiting(operations, dueKey)
  storage.freeId(operations, { ...job, dueKey })
  await storage.write(tx, operations)
  return true
}
