/** The job queue of the example service, on three nodes in virtual time. */
import test from 'tape'
import type { Test } from 'tape'
import { Queue } from '../../../examples/service/queue.ts'
import type { Handler, Lease, QueueOptions, Results } from '../../../examples/service/queue.ts'
import { sleep } from '../../../lib/base/wait.ts'
import type { SimMachine } from '../../../lib/tools/sim/cluster.ts'
import { simulatedTrio } from '../../support/simulated-trio.ts'

const timeout = 120_000
const leaseMs = 500

/** The queue of the process that runs on a machine now. */
function on (t: Test, { replicator, process }: SimMachine, options: QueueOptions = {}) {
  const queue = new Queue<string>(replicator, 'jobs', {
    leaseMs,
    onError: error => { t.fail(error.message) },
    now: () => process.wall(),
    sleep: (ms, signal) => sleep(process, ms, signal).catch(() => {}),
    ...options
  })
  return {
    queue,
    add: (payload: string, delayMs?: number) => replicator.transaction(tx => { queue.add(tx, payload, delayMs) }),
    take: () => queue.take() as Promise<Lease<string>>,
    /** Returns a function that stops it. */
    work (handle: Handler<string>): () => Promise<void> {
      const stop = new AbortController()
      const working = queue.work(handle, stop.signal)
      return () => {
        stop.abort()
        return working
      }
    }
  }
}

/** Appends to a key, so that a result that is written twice shows. */
const append = (key: string, text: string): Results => async tx => { await tx.put(key, (await tx.get(key) ?? '') + text) }

test('a job is completed exactly once, whenever its worker dies', { timeout }, async (t) => {
  const { cluster, a, b, c, until, pass } = await simulatedTrio({ network: { delayMinMs: 1, delayMaxMs: 1 } })
  const phases = new Set<string>()
  // Its first attempt fails, and its second succeeds: the worker dies a little later in each round.
  for (let round = 0; round < 100 && !phases.has('completed'); round++) {
    const [victim, other] = [[a, b], [b, c], [c, a]][round % 3] as [SimMachine, SimMachine]
    const [name, { process }] = [`job ${round}`, victim]
    const dying = on(t, victim, { retryMs: 1 })
    await until(dying.add(name))
    let phase = 'taking'
    victim.db.on('write', () => { if (phase === 'completing') phase = 'completed' })
    dying.work(async ({ attempts }) => {
      phase = `running ${attempts}`
      await sleep(process, 2)
      phase = attempts === 1 ? 'failing' : 'completing'
      if (attempts === 1) throw new Error('not yet')
      return append(name, 'x')
    })
    await pass(round)
    phases.add(phase)
    if (round % 2 === 0) victim.kill()
    else victim.cutPower()
    victim.start()
    if (!await cluster.run(() => cluster.ready)) throw new Error('The cluster is not back')

    const heir = on(t, other)
    const stop = heir.work(async ({ payload }) => append(payload, 'x'))
    for (let i = 0; i < 100 && (await until(heir.queue.due.keys().all())).length > 0; i++) await pass(100)
    await until(stop())
    t.deepEqual([await until(other.db.get(name)), await until(heir.queue.due.keys().all())], ['x', []], `after ${round} ms, ${phase}`)
  }
  t.deepEqual([...phases], ['taking', 'running 1', 'failing', 'running 2', 'completing', 'completed'], 'it has died in each phase')
})

test('a worker whose lease has expired cannot end a job that another holds', { timeout }, async (t) => {
  const { a, b, until, pass } = await simulatedTrio()
  const [slow, quick] = [on(t, a), on(t, b)]
  await until(slow.add('job'))
  const old = await until(slow.take())
  t.equal(typeof await until(quick.queue.take()), 'number', 'nobody takes it during the lease')
  await pass(leaseMs)
  const current = await until(quick.take())
  t.deepEqual(current.job, { ...old.job, attempts: 2 })
  t.deepEqual([await until(slow.queue.complete(old, append('by', 'a'))), await until(slow.queue.fail(old, 'late'))], [false, false])
  t.deepEqual(await until(slow.queue.due.keys().all()), [current.key], 'the other still holds it')
  const complete = (): Promise<boolean> => until(quick.queue.complete(current, append('by', 'b')))
  t.deepEqual([await complete(), await complete(), await until(a.db.get('by'))], [true, false, 'b'])
})

test('of a completion and a takeover that overlap, one wins, also with a clock that is far ahead', { timeout }, async (t) => {
  const { a, b, until, pass } = await simulatedTrio()
  b.jumpClock(3_600_000)
  const [holder, rival] = [on(t, a), on(t, b)]
  const winners = new Set<string>()
  for (let leadMs = -8; leadMs <= 8; leadMs++) {
    await until(holder.add('job'))
    const lease = await until(holder.take())
    const after = <T>(ms: number, call: () => Promise<T>): Promise<T> => sleep(a.process, Math.max(0, ms)).then(call)
    const [isComplete, taken] = await until(Promise.all([after(leadMs, () => holder.queue.complete(lease)), after(-leadMs, () => rival.queue.take())]))
    t.equal(isComplete, typeof taken === 'number')
    winners.add(isComplete ? 'holder' : 'rival')
    if (typeof taken !== 'number') await until(rival.queue.complete(taken))
    await pass(10)
  }
  t.equal(winners.size, 2)
})

test('retries back off, end as a dead letter, and can be revived', { timeout }, async (t) => {
  const { cluster, a, b, until, pass } = await simulatedTrio()
  const [worker, other] = [on(t, a, { attemptsMax: 3 }), on(t, b)]
  const times: number[] = []
  let isBroken = true
  const stop = worker.work(async () => {
    times.push(cluster.world.now)
    // Both ways to fail.
    if (isBroken && times.length === 1) throw new Error('no mail server')
    return async tx => {
      await append('done', 'x')(tx)
      if (isBroken) throw new Error('no such user')
    }
  })
  await until(other.add('job'))
  await pass(10_000)
  t.deepEqual(times.map(time => Math.round((time - times[0]!) / 1000)), [0, 1, 3])
  const [dead] = await until(other.queue.dead.values().all())
  t.deepEqual({ ...dead, id: '' }, { id: '', payload: 'job', attempts: 3, error: 'Error: no such user' })
  isBroken = false
  t.deepEqual([await until(other.queue.revive(dead!.id)), await until(other.queue.revive(dead!.id))], [true, false])
  await pass(100)
  t.deepEqual(await until(b.db.iterator().all()), [['done', 'x']])
  await until(stop())
})

test('a job that kills each of its workers becomes a dead letter', { timeout }, async (t) => {
  const { a, until, pass } = await simulatedTrio()
  const { queue, add, take } = on(t, a, { attemptsMax: 2 })
  await until(add('poison'))
  for (const attempts of [1, 2]) {
    t.equal((await until(take())).job.attempts, attempts)
    await pass(leaseMs)
  }
  t.deepEqual([await until(queue.take()), await until(queue.take())], [0, Infinity])
  t.deepEqual((await until(queue.dead.values().all())).map(({ payload }) => payload), ['poison'])
})

test('idle workers sleep until a change or a delayed job wakes them, and share the jobs', { timeout }, async (t) => {
  const { cluster, a, until, pass } = await simulatedTrio()
  const runs: Array<[payload: string, by: string]> = []
  let looks = 0
  const stops = cluster.machines.map(machine => on(t, machine, { now: () => { looks++; return machine.process.wall() } }).work(async ({ payload }) => {
    runs.push([payload, machine.name])
    await sleep(machine.process, 50)
    return undefined
  }))
  const { add } = on(t, a)
  await until(add('later', 10_000))
  await pass(1000)
  const before = looks
  await pass(5000)
  t.deepEqual([looks, runs], [before, []], 'nobody polls')
  const payloads = Array.from({ length: 12 }, (_, i) => `job ${i + 10}`)
  await until(Promise.all(payloads.map(payload => add(payload))))
  await pass(1000)
  t.deepEqual(runs.map(([payload]) => payload).sort(), payloads, 'each job once')
  t.equal(new Set(runs.map(([, by]) => by)).size, 3)
  await pass(4000)
  t.deepEqual(runs.slice(12).map(([payload]) => payload), ['later'])
  await until(Promise.all(stops.map(stop => stop())))
  t.ok(await until(add('never', NaN).catch(error => error)) instanceof RangeError)
})

test('a worker outlasts a lost quorum, and finishes its job at a shutdown', { timeout }, async (t) => {
  const { cluster, a, b, c, until, pass } = await simulatedTrio()
  const errors: Error[] = []
  const { queue, add } = on(t, a, { onError: error => { errors.push(error) } })
  let isRunning = false
  const working = a.replicator.task(signal => queue.work(async ({ payload }) => {
    isRunning = true
    await sleep(a.process, 100)
    return append('done', payload)
  }, signal))
  await until(add('1', 1000))
  b.kill()
  c.kill()
  await pass(15_000)
  t.ok(errors.length > 0 && !isRunning, 'it reports errors')
  await cluster.start().run(() => isRunning)
  await until(Promise.all([a.replicator.close(), working]))
  await cluster.run(() => b.replicator.status === 'ready')
  t.equal(await until(b.db.get('done')), '1')
})
