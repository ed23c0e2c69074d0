/** Workers, mostly in virtual time: leases, closing, backlogs and schedules. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { Job } from '../../../../lib/add-ons/queue/index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { defer, eventually } from '../../../support/toolkit.ts'
import { simulatedClients } from '../handle/support.ts'

const timeout = 120_000
const options = { leaseMs: 2000 }
const never = new Promise<never>(() => {})

async function setUp (limits = {}) {
  const simulated = await simulatedClients({ replicator: { minConsensus: 1, ...limits } })
  const { cluster, connect } = simulated
  const sleep = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'sleep', resolve) })
  const open = (name: string) => {
    const client = connect(name, { timeoutMs: 2000 })
    return { ...client, jobs: queue(client.db, 'jobs', options) }
  }
  return { ...simulated, sleep, open, applied: () => simulated.a.replicator.stats().applied }
}

test('a long job runs once, through an outage of many leases and beside a wrong clock', { timeout }, async (t) => {
  const { cluster, sockets, b, open, until, pass, sleep } = await setUp()
  const [x, y, starts, errors] = [open('x'), open('y'), [] as number[], [] as unknown[]]
  x.jobs.work(async ({ attempts }, signal) => {
    starts.push(attempts)
    await sleep(9000)
    return tx => tx.put('result', String(signal.aborted))
  }, { onError: (error, job) => errors.push(job ?? error.code) })
  await until(x.jobs.add(1))
  await pass(100)
  b.jumpClock(3_600_000)
  for (const jobs of [y.jobs, queue(b.replicator, 'jobs', options)]) jobs.work(() => starts.push(0), { onError () {} })
  await pass(5000)
  for (const machine of cluster.machines) machine.kill()
  await pass(8000)
  // The other worker is back first.
  sockets.cutOff(x, 500)
  cluster.start()
  await pass(5000)
  t.deepEqual([starts, await until(y.db.get('result'))], [[1], 'false'])
  t.ok(errors.length > 0 && errors.every(error => typeof error === 'string'), 'only the ending has failed')
})

test('the job of a frozen worker goes to another, and only that one can end it', { timeout }, async (t) => {
  const { cluster, open, until, pass, sleep } = await setUp()
  const [x, y, signals, lost] = [open('x'), open('y'), [] as AbortSignal[], [] as unknown[]]
  x.jobs.work(async ({ id }, signal) => {
    signals.push(signal)
    await (id === 'long' ? never : sleep(3000))
    return tx => tx.put(id, 'x')
  }, { concurrency: 2, onError: (_, job) => job && lost.push(job.id) })
  for (const id of ['long', 'short']) await until(y.jobs.add(1, { id }))
  await pass(100)
  x.process.pause()
  const [frozenAt, taken] = [cluster.world.now, [] as Array<[number, number]>]
  y.jobs.work(async ({ id, attempts }) => {
    taken.push([attempts, Math.round((cluster.world.now - frozenAt) / 1000)])
    await sleep(4000)
    return async tx => tx.put(id, `${await tx.get(id) ?? ''}y`)
  }, { concurrency: 2 })
  await pass(4000)
  x.process.resume()
  await pass(3000)
  t.deepEqual(taken, [[2, 2], [2, 2]], 'after one lease, as the second attempt')
  t.deepEqual([await until(y.db.getMany(['long', 'short'])), lost.sort()], [['y', 'y'], ['long', 'short']])
  t.ok(signals.every(({ aborted }) => aborted))
})

test('a job that kills each of its workers ends among the dead', { timeout }, async (t) => {
  const { a, open, until, pass } = await setUp()
  const jobs = queue(a.replicator, 'jobs')
  await until(jobs.add(1))
  let kills = 0
  for (let i = 0; i < 4; i++) {
    const { db, process } = open(`x${i}`)
    queue(db, 'jobs', { attempts: 2, leaseMs: 400 }).work(() => {
      kills++
      process.kill()
      return never
    })
  }
  await pass(3000)
  t.deepEqual([kills, (await until(jobs.dead())).map(({ error }) => error)], [2, ['Its worker stopped renewing its lease']])
})

test('results that hang fail their attempt, but not those that wait for the database', { timeout }, async (t) => {
  const { sockets, open, until, pass } = await setUp()
  const [x, y, starts] = [open('x'), open('y'), [] as string[]]
  let cuts = 0
  queue(x.db, 'jobs', { attempts: 1 }).work(({ id }) => {
    starts.push(id)
    return async tx => {
      if (id === 'hangs') await never
      if (cuts++ < 4) sockets.cutOff(x, 2500)
      await tx.put(id, await tx.get(id) ?? 'done')
    }
  }, { onError () {} })
  for (const id of ['hangs', 'waits']) await until(y.jobs.add(1, { id }))
  await pass(22_000)
  const dead = (await until(y.jobs.dead())).map(({ id, error }) => [id, error?.includes('handler returned hangs')])
  t.deepEqual([starts, cuts, dead, await until(y.db.get('waits'))], [['hangs', 'waits'], 5, [['hangs', true]], 'done'])
})

test('a small writeBytesMax holds up neither returned jobs nor missed ticks', { timeout }, async (t) => {
  const { open, until, pass } = await setUp({ writeBytesMax: 8192 })
  const [x, y, z, done] = [open('x'), open('y'), open('z'), [] as Job[]]
  await until(z.jobs.schedule('each', '* * * * * *', 'x'.repeat(3000)))
  await pass(4000)
  for (let i = 0; i < 8; i++) await until(z.jobs.add('x'.repeat(3000)))
  const [closed] = [x, y].map(({ jobs }) => jobs.work(() => never, { concurrency: 6, closeTimeoutMs: 0 }))
  await pass(500)
  y.process.kill()
  await until(closed!.close())
  t.equal((await until(z.jobs.counts())).running, 6)
  z.jobs.work(job => done.push(job))
  await pass(3000)
  t.deepEqual([done.filter(({ tick }) => tick === undefined).length, done.length], [8, 15])
})

test('an error that does not fit beside its payload is left out', { timeout }, async (t) => {
  const { open, until, pass } = await setUp({ valueBytesMax: 2000 })
  const jobs = queue(open('x').db, 'jobs', { attempts: 2, backoffMs: 0, leaseMs: 400 })
  // With the shorter error, the failure fits, and the next claim does not.
  for (const id of ['1900', '40']) await until(jobs.add('x'.repeat(1880), { id }))
  jobs.work(({ id }) => { throw new Error('e'.repeat(Number(id))) }, { onError () {} })
  await pass(1000)
  t.deepEqual((await until(jobs.dead())).map(({ attempts }) => attempts), [2, 2])
})

for (const closed of ['worker', 'client', 'node']) {
  test(`closing the ${closed} awaits short jobs, and gives long ones back with their attempt`, { timeout }, async (t) => {
    const { b, open, until, pass, sleep } = await setUp()
    const [x, y, log] = [open('x'), open('y'), [] as string[]]
    const worker = queue(closed === 'node' ? b.replicator : x.db, 'jobs').work(async ({ id }, signal) => {
      signal.addEventListener('abort', () => log.push(`${id} aborted`))
      await (id === 'long' ? never : sleep(500))
      return tx => tx.put(id, 'done')
    }, { concurrency: 2, ...closed === 'worker' && { closeTimeoutMs: 1000 }, onError: error => log.push(error.message) })
    for (const id of ['long', 'short']) await until(y.jobs.add(1, { id }))
    await pass(100)
    y.jobs.work(({ id, attempts }) => log.push(`${id} ${attempts}`))
    await until(closed === 'worker' ? worker.close() : closed === 'node' ? b.db.close() : x.db.close())
    await pass(1500)
    t.deepEqual([log, await until(y.db.get('short'))], [['long aborted', 'long 1'], 'done'])
  })
}

test('jobs that were claimed ahead neither exceed the concurrency nor wait behind a slow one', { timeout }, async (t) => {
  const { open, until, pass } = await setUp()
  const [x, y, started] = [open('x'), open('y'), [] as number[][]]
  await until(x.db.transaction(tx => Promise.all(Array.from({ length: 8 }, (_, i) => x.jobs.add(i, { tx })))))
  x.jobs.work(({ payload, attempts }) => started.push([payload, attempts]) === 3 && never)
  await pass(100)
  t.deepEqual([started.length, (await until(y.jobs.counts())).running], [3, 4])
  y.jobs.work(({ payload, attempts }) => started.push([payload, attempts]))
  await pass(500)
  t.deepEqual(started.sort(), Array.from({ length: 8 }, (_, i) => [i, 1]))
})

test('a hundred idle queues write nothing, also after they have had jobs', { timeout }, async (t) => {
  const { open, until, pass, applied } = await setUp()
  const { db } = open('x')
  await until(db.put('first', 'write'))
  const queues = Array.from({ length: 100 }, (_, i) => queue(db, `q${i}`, options))
  let [before, done] = [applied(), 0]
  for (const jobs of queues) jobs.work(() => done++)
  await pass(3000)
  t.equal(applied(), before)
  await until(Promise.all(queues.map(jobs => jobs.add(1))))
  await pass(2000)
  before = applied()
  await pass(5000)
  t.deepEqual([done, applied()], [100, before])
})

test('eight workers share a trickle and a backlog with few transactions', { timeout }, async (t) => {
  const { cluster, open, until, pass, sleep } = await setUp()
  const [adder, done] = [open('adder'), [] as number[]]
  let runs = 0
  for (let i = 0; i < 8; i++) {
    const { db } = open(`x${i}`)
    const transaction = db.transaction.bind(db)
    db.transaction = ((fn: any, options: any) => transaction(tx => {
      runs++
      return fn(tx)
    }, options)) as any
    queue(db, 'jobs').work(({ payload }) => done.push(payload), { concurrency: 16 })
  }
  await pass(200)
  for (let i = 0; i < 50; i++) await until(Promise.all([adder.jobs.add(i), sleep(40)]))
  t.ok(done.length === 50 && runs < 4 * 50, `${runs} runs for 50 jobs, each of which needs 2`)
  runs = 0
  await until(adder.db.transaction(tx => Promise.all(Array.from({ length: 1000 }, (_, i) => adder.jobs.add(50 + i, { tx })))))
  await cluster.run(() => done.length >= 1050)
  t.deepEqual([done.length, new Set(done).size], [1050, 1050])
  t.ok(runs < 1000 / 4, `${runs} runs for 1,000 jobs`)
})

test('schedules: late ticks, changes, and a clock that jumps a year', { timeout }, async (t) => {
  const { cluster, a, b, until, pass, applied } = await setUp()
  const [jobs, ticks] = [queue(a.replicator, 'jobs'), { each: [], one: [] } as Record<string, number[]>]
  const secondOf = (time: number) => (time - Date.UTC(2026, 0, 1)) / 1000
  const handler = ({ schedule, tick }: Job) => ticks[schedule as string]?.push(secondOf(tick as number))
  const passUntil = (second: number) => pass(1000 * second - cluster.world.now)
  await until(jobs.schedule('each', '* * * * * *', null))
  await until(jobs.schedule('one', '* * * * * *', null, { coalesce: true }))
  await passUntil(3.5)
  const before = applied()
  await until(jobs.schedule('each', '* * * * * *', null))
  t.equal(applied(), before, 'the same schedule is not written again')
  t.equal(Math.round((await until(jobs.counts())).oldestDueMs / 500), 5, 'a tick without a worker is overdue')
  const worker = jobs.work(handler)
  await passUntil(4.5)
  t.deepEqual(ticks, { each: [1, 2, 3, 4], one: [1, 4] })

  t.deepEqual([await until(jobs.unschedule('one')), await until(jobs.unschedule('one'))], [true, false])
  await until(jobs.schedule('each', '*/3 * * * * *', null))
  await until(worker.close())
  const wrong = b.replicator.stats().coordinator?.id === b.replicator.stats().id ? a : b
  wrong.jumpClock(365 * 86_400_000)
  queue(wrong.replicator, 'jobs').work(handler)
  await passUntil(10)
  t.deepEqual(ticks, { each: [1, 2, 3, 4, 6, 9], one: [1, 4] })
})

test('one worker keeps the order, among more delayed jobs than it mirrors; large counts are estimates', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel())
  defer(t, () => replicator.db.close())
  const [jobs, done] = [queue(replicator, 'jobs'), [] as number[]]
  const addAll = (from: number, count: number, delayMs: number) =>
    replicator.transaction(tx => Promise.all(Array.from({ length: count }, (_, i) => jobs.add(from + i, { tx, delayMs }))), { timeoutMs: timeout })
  await addAll(-1e6, 10_500, 1e9)
  const [estimate, exact] = [await jobs.counts(), await jobs.counts({ exact: true })]
  t.deepEqual([estimate.isEstimate, Math.abs(estimate.waiting - 10_500) <= 256, exact.isEstimate, exact.waiting], [true, true, false, 10_500])
  jobs.work(({ payload }) => done.push(payload), { concurrency: 32 })
  await addAll(0, 400, 0)
  await addAll(400, 1100, 1000)
  await eventually(() => done.length >= 1500)
  t.deepEqual(done, Array.from({ length: 1500 }, (_, i) => i))
})

for (const isBusy of [false, true]) {
  test(`${isBusy ? 'a busy' : 'an idle'} worker that lives through a restore runs the jobs that it had then`, { timeout }, async (t) => {
    const { cluster, open, until, pass, sleep } = await setUp()
    const [x, starts] = [open('x'), [] as string[]]
    x.jobs.work(async ({ id, attempts }) => {
      starts.push(`${id} ${attempts}`)
      await (id === 'long' ? never : sleep(1000))
      return async tx => tx.put(id, `${await tx.get(id) ?? ''}done`)
    }, { concurrency: 2, onError () {} })
    for (const id of isBusy ? ['long', 'short'] : ['short']) await until(x.jobs.add(1, { id }))
    await pass(500)
    const entries = await until(x.db.iterator().all())
    await pass(4000)

    for (const machine of cluster.machines) machine.kill()
    for (const machine of cluster.machines) machine.wipe()
    x.process.pause()
    cluster.start()
    await until(open('y').db.batch(entries.map(([key, value]) => ({ type: 'put', key, value }))))
    x.process.resume()
    await pass(5000)
    t.deepEqual(starts, [...isBusy ? ['long 1'] : [], 'short 1', 'short 1'])
    t.deepEqual([await until(x.db.get('short')), (await until(x.jobs.counts())).running], ['done', Number(isBusy)])
  })
}
