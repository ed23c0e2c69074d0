/** Groups, replaced jobs, priorities, rates and pauses; and how jobs are looked up. */
import test from 'tape'
import { z } from 'zod'
import type { FoundJob } from '../../../../lib/add-ons/queue/index.ts'
import { PermanentError, queue, RetryLater } from '../../../../lib/add-ons/queue/index.ts'
import { manual } from '../../../support/toolkit.ts'
import { never, quiet, simulatedQueue } from './support.ts'

const timeout = 120_000
const upTo = (length: number) => Array.from({ length }, (_, i) => i)

test('a group keeps its order through retries, deaths and cancelled jobs, and holds up no other', { timeout }, async (t) => {
  const { db, jobs, open, until, pass } = await simulatedQueue({ backoffMs: 200 })
  const schema = z.number().refine(async n => {
    for (let turns = 100 - 10 * n; turns > 0; turns--) await Promise.resolve()
    return true
  })
  const checked = queue(db, 'jobs', { schema })
  await until(db.transaction(tx => Promise.all(upTo(8).map(i => checked.add(i, { tx, id: `a${i}`, group: 'a', priority: i % 2 })))))
  await until(db.transaction(tx => Promise.all(['a0', 'a3', 'a4', 'a7'].map(id => jobs.cancel(id, { tx })))))
  await until(jobs.add(0, { id: 'b', group: 'a/b' }))
  const log: string[] = []
  open().jobs.work(({ id, attempts }) => {
    log.push(id)
    if (id === 'a1' && attempts === 1) throw new Error('once')
    if (id === 'a2') throw new PermanentError('always')
  }, { concurrency: 4, ...quiet })
  await pass(800)
  t.deepEqual(log, ['a1', 'b', 'a1', 'a2', 'a5', 'a6'])
  t.deepEqual(await until(db.keys({ gt: '!jobs!!index!', lt: '!jobs"' }).all()), [], 'an empty group leaves no key')
})

test('a new payload replaces the waiting one, and waits for the running one', { timeout }, async (t) => {
  for (const [first, later] of [[{}, {}], [{ replace: true }, {}], [{ group: 'g' }, { group: 'g' }], [{ group: 'g' }, { group: 'h' }]]) {
    const { jobs, open, until, pass, sleep } = await simulatedQueue()
    const log: string[] = []
    await until(jobs.add(1, { id: 'x', ...first }))
    open().jobs.work(async ({ payload }) => {
      log.push(`+${payload}`)
      await sleep(300)
      log.push(`-${payload}`)
    }, { concurrency: 4 })
    await pass(100)
    const replace = (payload: number) => until(jobs.add(payload, { id: 'x', replace: true, ...later }))
    t.deepEqual([(await replace(2)).replaced, (await replace(3)).replaced], [undefined, true])
    t.deepEqual([(await until(jobs.counts())).waiting, (await until(jobs.get('x')))?.state], [1, 'running'])
    await pass(700)
    t.deepEqual(log, ['+1', '-1', '+3', '-3'], JSON.stringify([first, later]))
  }
})

test('a job runs although it is replaced faster than a worker can claim it', { timeout }, async (t) => {
  const { jobs, open, until, sleep } = await simulatedQueue()
  let runs = 0
  open().jobs.work(() => sleep(10).then(() => { runs++ }))
  for (const i of upTo(100)) await until(jobs.add(i, { id: 'hot', replace: true }))
  t.ok(runs >= 10, `${runs} runs`)
})

test('a job is replaced by its generated id, and keeps its turn with a clock that is behind', { timeout }, async (t) => {
  const { jobs, open, until } = await simulatedQueue()
  const { id } = await until(jobs.add('old'))
  const { dueAt } = await until(jobs.get(id)) as FoundJob
  t.deepEqual(await until(open(-5000).jobs.add('new', { id, replace: true })), { id, added: true, replaced: true })
  t.deepEqual((await until(jobs.list('waiting'))).map(job => [job.payload, job.dueAt]), [['new', dueAt]])
})

test('priorities hold under a backlog, and a replaced job keeps its turn', { timeout }, async (t) => {
  const { cluster, db, jobs, open, until } = await simulatedQueue()
  const priorityOf = (i: number) => i < 5 ? -1 : i < 10 ? 0 : i < 310 ? 2 : 10
  await until(db.transaction(tx => Promise.all(upTo(315).map(i => jobs.add(i, { tx, id: `${i}`, priority: priorityOf(i) })))))
  await until(jobs.add(6, { id: '6', replace: true }))
  const done: number[] = []
  open().jobs.work(({ payload }) => done.push(payload), { concurrency: 8 })
  await cluster.run(() => done.length === 315)
  t.deepEqual(done, upTo(315).sort((a, b) => priorityOf(b) - priorityOf(a)))
})

test('prefetched jobs that go back keep their turn', { timeout }, async (t) => {
  for (const count of [20, 300]) {
    const { cluster, db, jobs, open, until, sleep } = await simulatedQueue()
    await until(db.transaction(tx => Promise.all(upTo(count).map(i => jobs.add(i, { tx })))))
    const done: number[] = []
    open().jobs.work(({ payload }) => done.push(payload) % 5 === 4 && sleep(250))
    await cluster.run(() => done.length >= 20)
    t.deepEqual(done.slice(0, 20), upTo(20))
  }
})

test('a rate holds across workers with wrong clocks, and a pause stops them', { timeout }, async (t) => {
  const { cluster, db, jobs, open, until, pass } = await simulatedQueue({ rate: { max: 5, perMs: 500 } })
  const starts: number[] = []
  await until(jobs.pause())
  for (const skewMs of [0, 20_000, -3_600_000]) open(skewMs).jobs.work(() => starts.push(cluster.world.now), { concurrency: 3 })
  await until(db.transaction(tx => Promise.all(upTo(20).map(i => jobs.add(i, { tx })))))
  await pass(300)
  t.deepEqual([starts, (await until(jobs.counts())).isPaused], [[], true])
  await until(jobs.resume())
  await pass(300)
  t.deepEqual([starts.length, (await until(jobs.counts())).running], [5, 0], 'the others take no slot')
  await pass(1600)
  t.deepEqual([starts.length, starts.slice(5).filter((at, i) => at - starts[i]! < 480)], [20, []])
})

test('RetryLater spends no attempt, and is no error', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ attempts: 1 })
  const seen: unknown[] = []
  open().jobs.work(({ attempts }) => {
    seen.push(attempts)
    throw new RetryLater(300)
  }, { onError: error => seen.push(error) })
  await until(jobs.add(1))
  await pass(800)
  t.deepEqual(seen, [1, 1, 1])
})

test('jobs are found and listed in each state, and an empty queue is removed', { timeout }, async (t) => {
  const { db, jobs, open, until, pass } = await simulatedQueue({ keepDoneMs: 1500 })
  const worker = open().jobs.work(({ payload }) => {
    if (payload === 'dead') throw new PermanentError('no')
    return payload === 'running' && never
  }, { concurrency: 8, closeTimeoutMs: 0, ...quiet })
  const ids: string[] = []
  for (const state of ['done', 'dead', 'running', 'waiting'] as const) {
    const delayMs = state === 'waiting' ? 1e6 : 0
    const added = await until(Promise.all([{}, { id: state }, { group: 'g' }].map(more => jobs.add(state, { delayMs, ...more }))))
    await pass(100)
    const found = await until(Promise.all(added.map(({ id }) => jobs.get(id))))
    const listed: FoundJob[] = []
    for (let i = 0; i < 4; i++) listed.push(...await until(jobs.list(state, { limit: 1, after: listed.at(-1)?.cursor })))
    t.deepEqual(found.map(job => [job?.state, job?.payload]), Array(3).fill([state, state]))
    t.deepEqual(listed.map(({ id }) => id).sort(), added.map(({ id }) => id).sort())
    ids.push(...added.map(({ id }) => id))
  }
  await pass(1500)
  t.deepEqual([await until(jobs.get('done')), await until(jobs.remove())], [undefined, false])
  await until(worker.close())
  for (const id of ids) await until(Promise.all([jobs.cancel(id), jobs.deleteDead(id)]))
  t.deepEqual([await until(jobs.remove()), await until(db.keys().all())], [true, []])
})

test('a schedule can keep its runs apart, and skip old ticks', { timeout }, async (t) => {
  const { cluster, jobs, open, until, pass, sleep } = await simulatedQueue()
  const ticks: Record<string, number[]> = { apart: [], recent: [] }
  await until(jobs.schedule('apart', '* * * * * *', 0, { replace: true }))
  await until(jobs.schedule('recent', '* * * * * *', 0, { catchUpMs: 2000 }))
  t.deepEqual((await until(jobs.schedules())).map(({ cron, next }) => [cron, next! % 60_000]), Array(2).fill(['* * * * * *', 1000]))
  await pass(4300 - cluster.world.now)
  open().jobs.work(({ schedule, tick }) => ticks[schedule!]!.push(tick! % 60_000 / 1000) && sleep(2200), { concurrency: 16 })
  await pass(3200)
  t.deepEqual(ticks, { apart: [1, 6], recent: [3, 4, 5, 6, 7] })
})

test('the example of the manual runs, and bad options are refused', { timeout }, async (t) => {
  const { db, jobs, until } = await simulatedQueue()
  const mistakes = [
    ...[{ replace: true }, { group: '' }, { group: 7 }, { priority: 11 }, { priority: 0.5 }].map(options => () => jobs.add(1, options as any)),
    ...[{ rate: 5 }, { rate: { max: 1 } }, { rate: { max: 0, perMs: 1 } }, { keepDoneMs: -1 }].map(options => () => queue(db, 'q', options as any)),
    () => jobs.list('failed' as any), () => jobs.get(''), () => jobs.work(() => {}, { onDead: 1 as any }), () => new RetryLater(NaN),
    () => jobs.schedule('s', '@daily', 1, { catchUpMs: 0 })
  ]
  const errors = await until(Promise.all(mistakes.map(async mistake => await mistake()).map(call => call.catch(error => error))))
  t.deepEqual(errors.map(({ name }) => name), mistakes.map(() => 'TypeError'))
  await until(manual('docs/queues.md').run('order', { db, queue, hooks: jobs, index: jobs, mails: jobs }))
  t.equal((await until(jobs.counts())).waiting, 3)
})

test('runNow() ends a delay or a backoff, and the job keeps its place in its group', { timeout }, async (t) => {
  const { open, jobs, until, pass } = await simulatedQueue({ backoffMs: 3_600_000 })
  const runs: string[] = []
  const run = async (id: string) => {
    const isFound = await until(jobs.runNow(id))
    await pass(300)
    return [isFound, runs.splice(0)]
  }
  const { id } = await until(jobs.add('plain', { delayMs: 3_600_000 }))
  for (const id of ['first', 'second']) await until(jobs.add(id, { id, group: 'g', delayMs: 3_600_000 }))
  open().jobs.work(({ payload, attempts }) => {
    runs.push(`${payload} ${attempts}`)
    if (payload === 'first' && attempts === 1) throw new Error('once')
  }, quiet)

  t.deepEqual(await run(id), [true, ['plain 1']])
  t.deepEqual(await run(id), [false, []], 'it has ended')
  t.deepEqual(await run('second'), [true, []], 'it waits for the first of its group')
  t.deepEqual(await run('first'), [true, ['first 1']])
  t.deepEqual(await run('first'), [true, ['first 2', 'second 1']])
})
