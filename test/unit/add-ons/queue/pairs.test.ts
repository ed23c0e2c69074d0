/** Where two features meet in ways that the model leaves out: several workers or queues, wrong clocks, and sizes. */
import test from 'tape'
import { z } from 'zod'
import { PermanentError, queue } from '../../../../lib/add-ons/queue/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimClient } from '../../../sim/harness/client-sockets.ts'
import { simulatedClients } from '../handle/support.ts'
import { never, quiet, simulatedQueue } from './support.ts'

const timeout = 120_000
const DAY_MS = 86_400_000
const upTo = (length: number) => Array.from({ length }, (_, i) => i)

/** Returns a function that tells how many kB the client has received since its last call. It must be connected. */
function meter ({ connections }: Pick<SimClient, 'connections'>): () => number {
  let bytes = 0
  for (const { answers } of connections) {
    const send = answers.send.bind(answers)
    answers.send = chunk => {
      bytes += chunk?.length ?? 0
      send(chunk)
    }
  }
  return () => {
    const kB = Math.round(bytes / 1000)
    bytes = 0
    return kB
  }
}

test('under a rate, several workers start a backlog in its order', { timeout }, async (t) => {
  const { cluster, db, jobs, open, until } = await simulatedQueue({ rate: { max: 12, perMs: 50 } })
  const isUrgent = (i: number) => i >= 1030
  await until(db.transaction(tx => Promise.all(upTo(1040).map(i => jobs.add(i, { tx, priority: Number(isUrgent(i)) })))))
  const [started, busy] = [[] as number[], new Set<number>()]
  for (const worker of upTo(3)) open().jobs.work(({ payload }) => busy.add(worker) && started.push(payload) && never, { concurrency: 120 })
  await cluster.run(() => started.length >= 300)
  const wanted = [...upTo(1040).filter(isUrgent), ...upTo(290)]
  t.deepEqual([started.slice(0, 300).filter((payload, i) => Math.abs(wanted.indexOf(payload) - i) > 12), busy.size], [[], 3])
})

test('a claim, a lookup and an add download no payloads of other jobs', { timeout }, async (t) => {
  for (const options of [{}, { rate: { max: 2, perMs: 50 } }]) {
    const { cluster, jobs, open, until } = await simulatedQueue(options)
    const added = await until(Promise.all(upTo(40).map(() => jobs.add('x'.repeat(50_000)))))
    const [worker, operator] = [open(), open()]
    await until(Promise.all([worker, operator].map(({ db }) => db.get('key'))))
    const [ofWorker, ofOperator] = [meter(worker), meter(operator)]
    let started = 0
    worker.jobs.work(() => ++started && never, { concurrency: 100 })
    await cluster.run(() => started === 40)
    const kB = ofWorker()
    t.ok(kB >= 40 * 50 && kB < 1.5 * 40 * 50, `${kB} kB for the claims, with ${JSON.stringify(options)}`)
    const { id } = added[30]!
    const answers = await until(Promise.all([operator.jobs.get(id), operator.jobs.add(0, { id }), operator.jobs.counts()]))
    t.deepEqual([answers[0]?.state, answers[1].added, answers[2].running], ['running', false, 40])
    t.ok(ofOperator() < 3 * 50, 'two calls read that job')
  }
})

for (const delayMs of [0, 60]) {
  test(`no job dies of the crashes of a queue whose worker starts ${delayMs} ms later`, { timeout }, async (t) => {
    const options = { attempts: 1, leaseMs: 800, retrySharedCrashes: true }
    const { cluster, db, open, until, sleep } = await simulatedQueue()
    await until(queue(db, 'exports').add(0, { id: 'sound' }))
    for (const id of ['first', 'second']) await until(queue(db, 'uploads').add(0, { id }))
    const ended = new Map<string, string>()
    function spawn (): void {
      const { db, process } = open()
      const work = (name: string) => queue(db, name, options).work(async ({ id }) => {
        await new Promise<void>(resolve => { process.setTimer(resolve, id === 'sound' ? 2000 : 50) })
        if (id === 'sound') return ended.set(id, 'done')
        process.kill()
        spawn()
        return await never
      }, { ...quiet, onDead: ({ id }) => ended.set(id, 'dead') })
      work('exports')
      void sleep(delayMs).then(() => work('uploads'))
    }
    spawn()
    await cluster.run(() => ended.size === 3, 60_000)
    t.deepEqual(Object.fromEntries(ended), { sound: 'done', first: 'dead', second: 'dead' })
  })
}

test('other queues make way for a suspect only until it is a long job', { timeout }, async (t) => {
  const { cluster, db, open, until, pass } = await simulatedQueue()
  const place = `${'0'.repeat(15)}1-${'0'.repeat(25)}1~alone`
  await until(db.batch([
    { type: 'put', key: `!jobs!!due!${place}`, value: JSON.stringify({ id: 'parent', attempts: 1, crashes: 3 }) },
    { type: 'put', key: '!jobs!!index!id/parent', value: place }
  ]))
  const process = open()
  const children = queue(process.db, 'children')
  const starts: number[] = []
  children.work(() => starts.push(cluster.world.now))
  queue(process.db, 'jobs', { leaseMs: 200, retrySharedCrashes: true }).work(async () => {
    starts.push(cluster.world.now)
    await children.add(0)
    await never
  })
  await pass(3000)
  t.deepEqual(starts.map(at => Math.round((at - starts[0]!) / 500)), [0, 4])
})

test('other queues get their share of the time between suspects', { timeout }, async (t) => {
  const { cluster, db, open, until, sleep } = await simulatedQueue()
  await until(db.batch(upTo(6).flatMap(i => {
    const place = `${'0'.repeat(15)}1-${'0'.repeat(25)}${i}~alone`
    return [
      { type: 'put' as const, key: `!jobs!!due!${place}`, value: JSON.stringify({ id: `s${i}`, attempts: 1, crashes: 3 }) },
      { type: 'put' as const, key: `!jobs!!index!id/s${i}`, value: place }
    ]
  })))
  await until(Promise.all(upTo(40).map(i => queue(db, 'mails').add(i))))
  const process = open()
  const mailsBefore: number[] = []
  let [mails, running, mostAtOnce] = [0, 0, 0]
  async function run (ms: number): Promise<void> {
    mostAtOnce = Math.max(mostAtOnce, ++running)
    await sleep(ms)
    running--
  }
  queue(process.db, 'mails').work(() => ++mails && run(100))
  queue(process.db, 'jobs', { retrySharedCrashes: true }).work(() => mailsBefore.push(mails) && run(500))
  await cluster.run(() => mailsBefore.length === 6, 20_000)
  t.deepEqual([mailsBefore.slice(1).map((count, i) => count - mailsBefore[i]! >= 3), mostAtOnce], [Array(5).fill(true), 1])
})

test('a schedule with replace that always fails is late, and each tick has all its attempts', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ attempts: 2, backoffMs: DAY_MS })
  await until(jobs.schedule('s', '* * * * * *', 0, { replace: true }))
  const attempts = new Set<number>()
  open().jobs.work(job => {
    attempts.add(job.attempts)
    throw new Error('no')
  }, quiet)
  await pass(6000)
  const { dead, oldestDueMs } = await until(jobs.counts())
  t.deepEqual([[...attempts], dead, oldestDueMs > 3000], [[1], 0, true])
})

test('behind a long job, a group is late only from when its next job is due', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, names: ['a'], skipIdleTime: true }).start()
  const jobs = queue(cluster.machine('a').replicator, 'jobs', { leaseMs: DAY_MS })
  const lateAfter = async (minutes: number) => {
    await cluster.run(() => false, minutes * 60_000)
    return Math.round((await cluster.until(jobs.counts())).oldestDueMs / 60_000)
  }
  jobs.work(() => never)
  await cluster.until(jobs.add(0, { group: 'g' }))
  await cluster.until(jobs.add(1, { id: 'next', group: 'g', delayMs: DAY_MS }))
  t.equal(await lateAfter(20), 0, 'it is delayed')
  await cluster.until(jobs.runNow('next'))
  t.equal(await lateAfter(3), 3, 'its delay has ended')
  await cluster.until(jobs.cancel('next'))
  await cluster.until(jobs.add(2, { group: 'g' }))
  t.equal(await lateAfter(2), 2, 'it was added later')
})

test('a schedule adds no ticks from before it was stored, whatever the clock that stored it', { timeout }, async (t) => {
  for (const [skewMs, options] of [[-DAY_MS, {}], [-DAY_MS, { coalesce: true }], [DAY_MS, {}]] as const) {
    const { a, db, open, until, pass } = await simulatedQueue()
    await pass(1500 - a.process.wall() % 1000)
    const storedAt = a.process.wall()
    await until(open(skewMs).jobs.schedule('s', '* * * * * *', 0, options))
    await pass(2000)
    const seconds: number[] = []
    open().jobs.work(({ tick }) => seconds.push(Math.ceil((tick! - storedAt) / 1000)))
    await pass(1000)
    t.deepEqual(seconds, skewMs > 0 ? [3] : 'coalesce' in options ? [1, 3] : [1, 2, 3], `${skewMs} ms`)
    t.deepEqual(await until(db.keys({ gt: '!jobs!!control!stop', lt: '!jobs!!control!t' }).all()), [], 'its stopwatch is gone')
  }
})

test('a success outlives a death that an older release has stored, but not a later one', { timeout }, async (t) => {
  const { a, db, jobs, open, until, pass } = await simulatedQueue()
  await until(db.put('!jobs!!dead!x', JSON.stringify({ id: 'x', payload: 'old', attempts: 1, diedAt: a.process.wall() + 30_000 })))
  open().jobs.work(({ payload }) => { if (payload === 'bad') throw new PermanentError('no') }, quiet)
  const fates: unknown[] = []
  for (const payload of ['good', 'bad', 'good']) {
    await until(jobs.add(payload, { id: 'x' }))
    await pass(100)
    fates.push([(await until(jobs.get('x')))?.payload, (await until(jobs.dead()))[0]?.payload])
  }
  t.deepEqual(fates, [[undefined, 'old'], ['bad', 'bad'], [undefined, 'bad']])
})

test('results that run again after an error of the database do not commit a used-up generator as no rows', { timeout }, async (t) => {
  const { sockets, connect, until, pass } = await simulatedClients()
  const client = connect('worker', { timeoutMs: 500 })
  const jobs = queue(client.db, 'jobs', { attempts: 1 })
  const rows = table(client.db, 'rows', { schema: z.object({ id: z.number() }), key: ['id'] })
  await until(jobs.add(0))
  let runs = 0
  jobs.work(() => {
    const generator = (function * () { yield { id: 1 } })()
    return async tx => {
      await rows.putMany(generator, { tx })
      if (runs++ === 0) sockets.cutOff(client, 800)
      await tx.get('key')
    }
  }, quiet)
  await pass(3000)
  t.match((await until(jobs.dead()))[0]?.error ?? 'The job has succeeded', /used up the rows/)
})
