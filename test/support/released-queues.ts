/** The records that queues have from 0.7.0 on: one version stores them, and another goes on with them. */
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import type { Package } from './packages.ts'
import type { SceneNode } from './scene.ts'
import { clients, secrets } from './served.ts'
import { eventually } from './toolkit.ts'

const options = {
  attempts: 10, backoffMs: 1, leaseMs: 1000, keepDeadMs: Infinity, keepDoneMs: 2 ** 45, rate: { max: 100, perMs: 1000 }
}
const onError = (): void => {}

export const lanesOf = ({ queue }: Pick<Package, 'queue'>, db: Parameters<Package['queue']>[0]) => queue<string>(db, 'lanes', options)

/** Leaves a paused queue. The first job of a group, and a job with a successor, run until their worker ends. */
export async function storeLanes (lib: Pick<Package, 'queue'>, db: SceneNode): Promise<void> {
  const jobs = lanesOf(lib, db)
  let running = 0
  jobs.work(async ({ id, payload }, signal) => {
    if (id === 'done') return
    if (id === 'dead') throw Object.assign(new Error(payload), { name: 'PermanentError' })
    running++
    await once(signal, 'abort')
    signal.throwIfAborted()
  }, { concurrency: 2, closeTimeoutMs: 0, onError })
  for (const [id, payload] of [['done', 'größer'], ['dead', 'first death'], ['dead', 'second death']] as const) {
    await jobs.add(payload, { id })
    await eventually(() => jobs.get(id).then(job => job?.state === id && job.payload === payload))
  }
  for (const payload of ['group 1', 'group 2', 'group 3']) await jobs.add(payload, { group: 'a/ü"' })
  await jobs.add('id old', { id: 'replaced', replace: true })
  await eventually(() => running === 2)
  await jobs.pause()
  await jobs.add('id new', { id: 'replaced', replace: true })
  for (const priority of [-1, 0, 1]) await jobs.add(`priority ${priority}`, { priority })
  await lib.queue(db, 'reports').schedule('nightly', '0 3 * * *', 'summary', { replace: true, catchUpMs: 60_000 })
}

/** Reads what `storeLanes()` has left, and runs its jobs. */
export async function assertLanesGoOn (t: Test, lib: Pick<Package, 'queue'>, db: SceneNode): Promise<void> {
  const jobs = lanesOf(lib, db)
  const payloadsOf = async (state: 'dead' | 'done') => (await jobs.list(state)).map(({ payload }) => payload).sort()
  t.ok((await jobs.counts()).isPaused, 'the queue is paused')
  t.deepEqual([await payloadsOf('done'), await payloadsOf('dead')], [['größer'], ['first death', 'second death']], 'ended jobs')
  t.equal((await jobs.get('dead'))?.payload, 'second death', 'an id stands for its latest death')
  const schedules = (await lib.queue(db, 'reports').schedules()).map(({ cron, replace, catchUpMs }) => [cron, replace, catchUpMs])
  t.deepEqual(schedules, [['0 3 * * *', true, 60_000]], 'the options of a schedule')

  await jobs.add('group 4', { group: 'a/ü"' })
  await jobs.resume()
  const ran: string[] = []
  const worker = jobs.work(({ payload }) => { ran.push(payload) }, { onError })
  await eventually(() => jobs.counts().then(({ waiting, running }) => waiting + running === 0))
  await worker.close()
  const ranOf = (kind: string) => [...new Set(ran.filter(payload => payload.startsWith(kind)))]
  t.deepEqual(ranOf('group'), ['group 1', 'group 2', 'group 3', 'group 4'], 'a group keeps its order')
  t.deepEqual(ranOf('priority'), ['priority 1', 'priority 0', 'priority -1'], 'higher priorities start first')
  t.equal(ranOf('id').at(-1), 'id new', 'the successor gets the id')
}

/** Leaves the paused queue `crashes` with two waiting jobs, whose ids say how often their worker was cut off. */
export async function storeCrashes (lib: Pick<Package, 'queue' | 'serve' | 'connect'>, node: SceneNode): Promise<void> {
  lib.serve(node, { clients })
  const jobs = lib.queue(node, 'crashes', options)
  for (const [round, id] of ['thrice', 'twice', undefined].entries()) {
    if (id !== undefined) await jobs.add(id, { id })
    await jobs.resume()
    const stream = node.createServer()
    const transport = () => {
      if (stream.destroyed) throw new Error('This worker is cut off')
      return stream
    }
    const db = lib.connect({ secret: secrets.all, transport })
    let running = 0
    lib.queue(db, 'crashes', options).work(async () => {
      running++
      await delay(600_000)
    }, { concurrency: 2, onError })
    await eventually(() => running === Math.min(round + 1, 2))
    await jobs.pause()
    stream.destroy()
    const revoker = jobs.work(() => {}, { onError })
    await eventually(async () => (await jobs.counts()).running === 0)
    await revoker.close()
  }
}
