/** Which job dies, what is kept of it, and that no job is stuck unseen. */
import test from 'tape'
import { handleOf } from '../../../../lib/add-ons/handle/index.ts'
import { PermanentError, queue } from '../../../../lib/add-ons/queue/index.ts'
import { Storage } from '../../../../lib/add-ons/queue/storage.ts'
import { never, quiet, simulatedQueue } from './support.ts'

const timeout = 120_000
const YEAR_MS = 365 * 86_400_000

for (const policy of [{}, { attempts: 1, retrySharedCrashes: true }]) {
  test(`only the job that crashes its process dies, also beside another queue, with ${JSON.stringify(policy)}`, { timeout }, async (t) => {
    const options = { ...policy, leaseMs: 400 }
    const { db, jobs, open, until, pass, sleep } = await simulatedQueue(options)
    const told: unknown[] = []
    for (const id of ['a', 'poison', 'b', 'c']) await until(jobs.add(1, { id }))
    await until(queue(db, 'others').add(1, { id: 'd' }))
    function spawn (): void {
      const { db, process } = open()
      for (const name of ['jobs', 'others']) {
        queue(db, name, options).work(async ({ id }) => {
          await sleep(id === 'poison' ? 50 : 150)
          if (id !== 'poison') return tx => tx.put(`ended/${id}`, 'done')
          process.kill()
          spawn()
          return await never
        }, { concurrency: 8, onError: (_, job) => told.push(job?.id), onDead: ({ id }, tx) => tx.put(`ended/${id}`, 'dead') })
      }
    }
    spawn()
    await pass(6000)
    t.deepEqual(await until(db.values({ gt: 'ended/' }).all()), ['done', 'done', 'done', 'done', 'dead'])
    const failed = policy.retrySharedCrashes === true ? ['poison'] : ['a', 'b', 'c', 'd', 'poison']
    t.deepEqual([...new Set(told)].sort(), failed, 'each crash that spends an attempt is told')
  })
}

test('each death of one id is kept, with its causes', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue()
  const cause = new AggregateError([Object.assign(new Error('closed'), { code: 'EPIPE' })])
  const worker = open().jobs.work(() => { throw Object.assign(new PermanentError('no', { cause }), { name: 'Declined' }) }, quiet)
  for (const payload of [1, 2, 3]) await until(jobs.add(payload, { id: 'x' })).then(() => pass(100))
  await until(worker.close())
  const dead = await until(jobs.list('dead'))
  t.deepEqual(dead.map(({ id, payload, error }) => [id, payload, error]), [1, 2, 3].map(n => ['x', n, 'Declined: no']))
  t.match(dead[0]!.stack!, /^Declined: no\n {4}at .*Caused by: Error: closed \(EPIPE\)/s)
  t.deepEqual([(await until(jobs.list('dead', { after: dead[0]!.cursor }))).length, await until(jobs.dead({ after: 'x' }))], [2, []])
  await until(jobs.deleteDead(dead[0]!.cursor).then(() => jobs.revive('x')))
  t.deepEqual([(await until(jobs.get('x')))?.payload, (await until(jobs.list('dead'))).map(({ payload }) => payload)], [3, [2]])
})

test('deleteDead() with an id leaves no death of it, and those of other ids', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue()
  open().jobs.work(() => { throw new PermanentError('no') }, quiet)
  for (const id of ['x', 'x', 'xy', 'x', 'xy']) await until(jobs.add(1, { id })).then(() => pass(100))
  t.deepEqual([await until(jobs.deleteDead('x')), await until(jobs.deleteDead('x'))], [true, false])
  t.deepEqual((await until(jobs.list('dead'))).map(({ id }) => id), ['xy', 'xy'])
})

test('one transaction changes more dead jobs than its client may have iterators', { timeout }, async (t) => {
  const { db, jobs, until } = await simulatedQueue()
  const ids = Array.from({ length: 1100 }, (_, i) => String(i))
  await until(db.batch(ids.map(id => ({ type: 'put', key: `!jobs!!dead!${id}`, value: JSON.stringify({ id, attempts: 1 }) }))))
  await until(db.transaction(tx => Promise.all(ids.map((id, i) => jobs[i < 100 ? 'revive' : 'deleteDead'](id, { tx })))))
  const { waiting, dead } = await until(jobs.counts())
  t.deepEqual([waiting, dead], [100, 0])
  const ended = await until(db.transaction(async tx => ({ tx })))
  t.is(await until(jobs.revive('0', ended).catch(error => error.code)), 'LEVEL_TRANSACTION_ENDED', 'and no unhandled rejection')
})

test('errors of another database fail results and onDead; onDead is retried, but not for ever', { timeout }, async (t) => {
  const { db, jobs, open, until, pass } = await simulatedQueue({ attempts: 2, backoffMs: 0 })
  const foreign = Object.assign(new Error('closed'), { code: 'LEVEL_DATABASE_NOT_OPEN' })
  const runs: Record<string, number> = { handler: 0, always: 0, twice: 0 }
  open().jobs.work(() => {
    runs['handler']!++
    return () => { throw foreign }
  }, {
    ...quiet,
    onDead ({ id }, tx) {
      tx.put(id, 'refunded')
      if (++runs[id]! <= 2 || id === 'always') throw foreign
    }
  })
  for (const id of ['always', 'twice']) await until(jobs.add(1, { id }))
  await pass(1000)
  t.deepEqual([runs, await until(db.getMany(['always', 'twice']))], [{ handler: 4, always: 10, twice: 3 }, [undefined, 'refunded']])
  t.deepEqual((await until(jobs.dead())).map(({ onDeadError }) => onDeadError), ['Error: closed', undefined])
})

test('the job of a lost worker counts as late, and short-lived workers recover it', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ leaseMs: 2000 })
  const lost = open(YEAR_MS)
  lost.jobs.work(() => never)
  await until(jobs.add(1))
  await pass(800)
  t.equal((await until(jobs.counts())).oldestDueMs, 0)
  lost.process.kill()
  await pass(3000)
  t.equal(Math.floor((await until(jobs.counts())).oldestDueMs / 1000), 1)
  let runs = 0
  for (let i = 0; i < 3; i++) {
    const worker = jobs.work(() => runs++, quiet)
    await pass(150)
    await until(worker.close())
    await pass(600)
  }
  t.equal(runs, 1)
})

test('a clock that is a year ahead holds up no job, retry or schedule', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ backoffMs: 500 })
  const wrong = open(YEAR_MS).jobs
  await until(jobs.add('retried'))
  const worker = wrong.work(() => { throw new Error('once') }, quiet)
  await pass(200)
  await until(Promise.all([worker.close(), wrong.add('added'), wrong.schedule('s', '* * * * * *', 'tick'), jobs.add('later', { delayMs: 1e6 })]))
  const seen = new Set<string>()
  jobs.work(({ payload }) => seen.add(payload))
  await pass(1500)
  t.deepEqual([...seen].sort(), ['added', 'retried', 'tick'])
})

test('a process whose clock is ahead keeps its own delays and backoffs, and uses up no ticks', { timeout }, async (t) => {
  const { open, until, pass } = await simulatedQueue({ backoffMs: 5000 })
  const { jobs } = open(YEAR_MS)
  const seen: unknown[] = []
  await until(Promise.all([jobs.schedule('s', '* * * * * *', 0), jobs.add('fails'), jobs.add('delayed', { delayMs: 500 })]))
  jobs.work(({ payload, tick }) => {
    if (seen.push(tick ?? payload) === 1) throw new Error('once')
  }, quiet)
  await pass(1400)
  t.deepEqual(seen, ['fails', 'delayed', Date.UTC(2026, 0, 1) + 1000])
})

test('close() keeps its deadline while the database is away', { timeout }, async (t) => {
  const { cluster, jobs, until, pass, sleep } = await simulatedQueue()
  const worker = jobs.work(() => sleep(300), { closeTimeoutMs: 500, ...quiet })
  await until(jobs.add(1))
  await pass(100)
  for (const machine of cluster.machines) machine.kill()
  t.equal(await until(Promise.race([worker.close().then(() => 'closed'), sleep(2700)])), 'closed')
})

test('the feed of a worker has no payloads, and samples favour no kind of job', { timeout }, async (t) => {
  const { db, jobs, until } = await simulatedQueue()
  await until(jobs.add('payload'))
  const feed = handleOf(db).followKeys!({ gte: '!jobs!!due!', lt: '!jobs!!due"' }, new AbortController().signal)
  const { value } = await until(feed[Symbol.asyncIterator]().next())
  t.deepEqual(value.entries.map((entry: any) => entry[1].length), [0])
  const storage = new Storage(db, 'jobs')
  const even = Array.from({ length: 25_600 }, () => storage.newKey()).filter((key, i) => i % 2 === 0 && key.endsWith('00'))
  t.ok(Math.abs(even.length - 50) < 20, `${even.length} of 100 samples`)
})
