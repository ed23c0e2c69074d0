import assert from 'node:assert/strict'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { z } from 'zod'
import { Replicator } from '../../../../index.ts'
import type { Job } from '../../../../lib/add-ons/queue/index.ts'
import { PermanentError, queue } from '../../../../lib/add-ons/queue/index.ts'
import { ticksOf } from '../../../../lib/add-ons/queue/schedules.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { defer, errorCode, eventually, manual } from '../../../support/toolkit.ts'
import { simulatedClients } from '../handle/support.ts'
import { simulatedQueue } from './support.ts'

const timeout = 60_000
const page = manual('docs/queues.md')
const none = { waiting: 0, running: 0, dead: 0, oldestDueMs: 0, isEstimate: false }

function single (t: test.Test, options = {}) {
  const replicator = Replicator(new MemoryLevel(), options)
  defer(t, () => replicator.db.close())
  return replicator
}

for (const kind of ['node', 'client']) {
  test(`the example of the manual runs on a ${kind}`, { timeout }, async (t) => {
    const { a, connect, until, pass } = await simulatedClients()
    const sent: any[] = []
    const db = kind === 'node' ? a.replicator : connect('x').db
    const send = (payload: unknown, { idempotencyKey }: any) => sent.push([payload, idempotencyKey])
    const { hooks, worker } = await until(page.run<any>('start', { db, queue, send }, '{ hooks, worker }'))
    await pass(200)
    t.deepEqual(sent, [[{ order: 17 }, await until(a.db.get('sent/17'))]])
    t.deepEqual((await until<any[]>(hooks.schedules())).map(({ name, next }) => [name, next]), [['nightly', Date.UTC(2026, 0, 1, 2)]])
    await until(worker.close())
    t.deepEqual(await until(hooks.counts()), none)
  })
}

test('the unit test of the manual passes', { timeout }, async (t) => {
  let running: unknown
  await manual('docs/testing.md').run('unit test', { assert, queue, SimCluster, test (_: string, fn: () => unknown) { running = fn() } })
  t.ok(running instanceof Promise)
  await running
})

test('a job exists only if its transaction commits, and an id only once', { timeout }, async (t) => {
  const replicator = single(t)
  const jobs = queue(replicator, 'jobs')
  t.equal(await errorCode(replicator.transaction(async tx => {
    await jobs.add(1, { tx })
    throw Object.assign(new Error(), { code: 'MINE' })
  })), 'MINE')
  t.deepEqual(await replicator.db.keys().all(), [])

  const twice = await replicator.transaction(tx => Promise.all([jobs.add(1, { tx, id: 'a' }), jobs.add(2, { tx, id: 'a' })]))
  const racing = await Promise.all([jobs.add(3, { id: 'b' }), jobs.add(4, { id: 'b' })])
  t.deepEqual([twice.map(({ added }) => added), racing.filter(({ added }) => added).length], [[true, false], 1])
  const { id } = await jobs.add(5, { delayMs: 1e9 })
  t.deepEqual([await jobs.cancel(id), await jobs.cancel(id), await jobs.cancel('b'), await jobs.cancel('c')], [true, false, true, false])

  const seen: unknown[] = []
  const worker = jobs.work(async ({ payload }) => {
    seen.push([payload, (await jobs.add(6, { id: 'a' })).added, await jobs.cancel('a')])
    return tx => payload === 1 && jobs.add(7, { id: 'a', tx })
  })
  await eventually(() => seen.length === 2)
  await worker.close()
  t.deepEqual(seen, [[1, false, false], [7, false, false]], 'a running job keeps its id, and its results may use it again')
  t.deepEqual(await replicator.db.keys().all(), ['!quorum-level.queues!jobs'], 'nothing else is left')
})

test('bad input is refused, and stores nothing', { timeout }, async (t) => {
  const replicator = single(t)
  const schema = z.object({ to: z.string(), copies: z.number().default(1) })
  const [mails, any] = [queue(replicator, 'mails', { schema }), queue(replicator, 'any')]
  const error = await mails.add({ to: 1 } as any).catch(error => error)
  t.deepEqual([error.code, error.issues[0].path], ['LEVEL_INVALID_JOB', ['to']])
  t.equal(await errorCode(mails.schedule('s', '* * * * *', {} as any)), 'LEVEL_INVALID_JOB')
  t.equal(await errorCode(queue(replicator, 'late', { schema: z.string().refine(async () => false) }).add('')), 'LEVEL_INVALID_JOB')
  for (const payload of [1n, () => {}, Promise.resolve({ to: 'a' }), { then () {} }]) {
    t.equal(await errorCode(any.add(payload)), 'LEVEL_INVALID_JOB')
    t.equal(await errorCode(any.schedule('s', '* * * * *', payload)), 'LEVEL_INVALID_JOB')
  }
  t.equal(await errorCode(any.add('é'.repeat(270_000))), 'LEVEL_TOO_LARGE')
  const mistakes = [
    () => queue(replicator.db as any, 'a'), () => queue(replicator, 'a b'), () => queue(replicator, 'a', { attempts: 0 }),
    () => queue(replicator, 'a', { attemptsMax: 1 } as any), () => any.add(1, { delayMs: NaN }), () => any.add(1, { id: '' }),
    () => any.add(1, { id: '\uD800' }), () => any.work(null as any), () => any.work(() => {}, { concurrency: 0 }),
    () => any.revive(1 as any), () => any.schedule('s', '61 * * * *', 1), () => any.schedule('s', '2030-01-01T00:00:00', 1),
    () => any.schedule('s', '0 0 30 2 *', 1), () => any.schedule('s', '* * * * *', 1, { timeZone: 'Europe/Nowhere' })
  ]
  for (const mistake of mistakes) t.ok(await (async () => await mistake())().catch(error => error) instanceof TypeError, String(mistake))
  t.deepEqual(await replicator.db.keys().all(), [])

  await mails.add({ to: 'ann' })
  t.deepEqual(await new Promise(resolve => mails.work(job => { resolve(job.payload) })), { to: 'ann', copies: 1 })
})

test('failures back off, end among the dead, and can be revived', { timeout }, async (t) => {
  const { cluster, a, until, pass } = await simulatedClients()
  const jobs = queue(a.replicator, 'jobs', { attempts: 4, backoffMs: 400, backoffMaxMs: 1000, keepDeadMs: 4000 })
  const [starts, failures] = [[] as number[], [] as string[]]
  let isBroken = true
  jobs.work(async ({ id, payload }, signal) => {
    if (!isBroken) return
    if (id === 'hopeless') throw new PermanentError('no such user')
    if (id === 'results') return () => { throw new PermanentError('in the results') }
    if (id === 'slow') await new Promise(resolve => { signal.addEventListener('abort', resolve) })
    if (id !== 'flaky') return
    starts.push(cluster.world.now)
    payload.changed = true
    throw new Error('refused')
  }, { concurrency: 4, timeoutMs: 50, onError: (_, job) => failures.push(`${job?.id} ${job?.attempts}`) })
  for (const id of ['flaky', 'hopeless', 'results', 'slow']) await until(jobs.add({}, { id }))
  await pass(3000)
  const gaps = starts.slice(1).map((at, i) => at - (starts[i] as number))
  t.ok(gaps.length === 3 && [400, 800, 1000].every((ms, i) => gaps[i]! >= 0.75 * ms && gaps[i]! < ms + 50), String(gaps))
  t.equal(failures.length, 10)
  t.deepEqual((await until(jobs.dead())).map(({ id, payload, attempts, error }) => [id, payload, attempts, error]), [
    ['flaky', {}, 4, 'Error: refused'], ['hopeless', {}, 1, 'PermanentError: no such user'],
    ['results', {}, 1, 'PermanentError: in the results'], ['slow', {}, 4, 'ReplicatorError: The job took longer than 0.05 s']
  ])
  t.deepEqual((await until(jobs.dead({ after: 'flaky', limit: 1 }))).map(({ id }) => id), ['hopeless'])

  isBroken = false
  await until(jobs.add({}, { id: 'slow', delayMs: 1e6 }))
  const answers = await until(Promise.all([jobs.revive('flaky'), jobs.revive('slow'), jobs.revive('none'), jobs.deleteDead('results')]))
  t.deepEqual(answers, [true, false, false, true])
  await pass(100)
  t.deepEqual(await until(jobs.counts()), { ...none, waiting: 1, dead: 2 })
  await pass(4000)
  t.equal((await until(jobs.counts())).dead, 0, 'dead jobs expire')
})

test('the jobs of the example queue of 0.5.0 run, and a value that is no job blocks nothing', { timeout }, async (t) => {
  const replicator = single(t)
  const [due, dead] = ['due', 'dead'].map(name => replicator.db.sublevel(['mails', name])) as [any, any]
  const uuid = '3b241101-e2bb-4255-8caf-4136c566a9'
  await due.put(`0001700000000000/${uuid}00`, '{"id":"new","payload":{"to":"ann"},"attempts":0}')
  await due.put(`0001700000000001/${uuid}01`, '{"id":"leased","payload":2,"attempts":1,"error":"Error: once"}')
  await due.put(`0001700000000002/${uuid}02`, '{"id":"spent","payload":3,"attempts":5}')
  await due.put('0001600000000000/other', 'no JSON')
  await dead.put('old', '{"id":"old","payload":4,"attempts":5,"error":"Error: often"}')
  const [mails, seen] = [queue(replicator, 'mails'), [] as Job[]]
  t.ok((await mails.counts()).oldestDueMs > Date.now() - 1.7e12)
  await mails.revive('old')
  const worker = mails.work(job => seen.push(job))
  await eventually(() => seen.length === 3)
  await worker.close()
  t.deepEqual(seen, [
    { id: 'new', payload: { to: 'ann' }, attempts: 1 }, { id: 'leased', payload: 2, attempts: 2, error: 'Error: once' },
    { id: 'old', payload: 4, attempts: 1, error: 'Error: often' }
  ])
  t.deepEqual((await mails.dead()).map(({ payload }) => payload), ['no JSON', 3])
})

test('a job whose writes are refused holds up no other', { timeout }, async (t) => {
  const replicator = single(t)
  const [jobs, done, errors] = [queue(replicator, 'jobs'), [] as string[], new Set<string>()]
  for (const id of ['a', 'unclaimable', 'b', 'unendable', 'c']) await jobs.add(id, { id })
  let refuses = true
  replicator.db.hooks.prewrite.add(({ type, key, value }: any) => {
    if (key.includes('!running!') && type === 'put' && value.includes('unclaimable')) throw new Error('refused')
    if (key.endsWith('id/unendable') && refuses) throw new Error('refused')
  })
  const worker = jobs.work(({ id }) => done.push(id), { concurrency: 8, onError: ({ code }) => errors.add(code) })
  await eventually(async () => done.length === 4 && (await jobs.counts()).running === 1)
  refuses = false
  await worker.close()
  t.deepEqual([done.sort(), [...errors]], [['a', 'b', 'c', 'unendable'], ['LEVEL_HOOK_ERROR']])
  const { waiting, running } = await jobs.counts()
  t.deepEqual([waiting, running], [1, 0])
})

test('ticks at a change of daylight saving time are those of the manual', { timeout }, async (t) => {
  const ticks = (cron: string, from: string, count: number) => {
    const tickAfter = ticksOf({ cron, timeZone: 'Europe/Berlin' })
    let at = Date.parse(from)
    return Array.from({ length: count }, () => new Date(at = tickAfter(at) as number).toISOString().slice(8, 16))
  }
  // Both changes are at 01:00 UTC.
  t.deepEqual(ticks('30 2 * * *', '2026-03-28T12:00Z', 2), ['29T01:00', '30T00:30'])
  t.deepEqual(ticks('30 2,14 * * *', '2026-03-28T23:00Z', 2), ['29T01:00', '29T12:30'])
  t.deepEqual(ticks('30 * * * *', '2026-03-29T00:00Z', 2), ['29T00:30', '29T01:30'])
  t.deepEqual(ticks('30 2 * * *', '2026-10-24T12:00Z', 2), ['25T00:30', '26T01:30'])
  t.deepEqual(ticks('30 2,14 * * *', '2026-10-24T23:00Z', 2), ['25T00:30', '25T13:30'])
  t.deepEqual(ticks('30 * * * *', '2026-10-25T00:00Z', 3), ['25T00:30', '25T01:30', '25T02:30'])
  t.deepEqual(ticks('@hourly', '2026-01-01T00:59:59.999Z', 2), ['01T01:00', '01T02:00'])
})

test('a change of only the time zone moves the next tick', { timeout }, async (t) => {
  const { a, until } = await simulatedClients()
  const jobs = queue(a.replicator, 'jobs')
  for (const [timeZone, utcHour] of [['UTC', 12], ['Asia/Tokyo', 3]] as const) {
    await until(jobs.schedule('noon', '0 12 * * *', null, { timeZone }))
    t.deepEqual((await until(jobs.schedules())).map(({ next }) => new Date(next as number).getUTCHours()), [utcHour])
  }
})

test('a payload that JSON would spoil is refused', { timeout }, async (t) => {
  const { jobs, until } = await simulatedQueue()
  for (const value of [NaN, Infinity, new Set([1]), new Map(), new Date(NaN), new Error('x'), [undefined]]) {
    for (const call of [() => jobs.add(value), () => jobs.add({ value }, { id: 'x' }), () => jobs.schedule('s', '0 0 * * *', { value })]) {
      t.equal(await until(call().then(() => 'resolved', ({ code }) => code)), 'LEVEL_INVALID_JOB')
    }
  }
  await until(jobs.add({ absent: undefined, at: new Date(0) }, { id: 'x' }))
  t.deepEqual((await until(jobs.get('x')))?.payload, { at: '1970-01-01T00:00:00.000Z' })
})
