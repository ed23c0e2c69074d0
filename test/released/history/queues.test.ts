/** Producers and workers of a release and of this version on one queue. Needs the git history. */
import { once } from 'node:events'
import test from 'tape'
import { PermanentError } from '../../../lib/add-ons/queue/index.ts'
import { startCluster } from '../../support/mixed-cluster.ts'
import { thisVersion, versionPairs } from '../../support/packages.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 120_000

for (const [first, second] of versionPairs()) {
  test(`a client of ${first.name} shares queues with its node of ${second.name}`, { timeout }, async (t) => {
    const [one, other] = [await first.load(), await second.load()]
    const { b, network, client } = await startCluster(t, [one, other, other])
    network.reachable = ['b']
    const db = client(one)
    const both = (name: string, options = {}) => [one.queue<number>(db, name, options), other.queue<number>(b, name, options)] as const

    const shared = both('shared')
    const busy = new Set<number>()
    const workers = shared.map((jobs, i) => jobs.work(async ({ payload }) => {
      busy.add(i)
      await eventually(() => busy.size === 2)
      return async tx => { tx.put(`done/${payload}`, `${await tx.get(`done/${payload}`) ?? ''}x`) }
    }, { concurrency: 4 }))
    await Promise.all(Array.from({ length: 60 }, (_, i) => shared[i % 2]!.add(i)))
    await eventually(() => shared[0].counts().then(({ waiting, running }) => waiting + running === 0))
    await Promise.all(workers.map(worker => worker.close()))
    t.deepEqual(await db.values({ gt: 'done/', lt: 'done0' }).all(), Array(60).fill('x'), 'both work, and each result commits once')

    await shared[0].add(1, { id: 'later', delayMs: 3_600_000 })
    t.deepEqual([(await shared[1].add(2, { id: 'later' })).added, await shared[1].cancel('later')], [false, true], 'ids are shared')

    const [failing, reviving] = both('failing', { attempts: 2, backoffMs: 1 })
    await reviving.add(7, { id: 'job' })
    const failer = failing.work(() => { throw new Error('bounced') }, { onError () {} })
    const { payload, attempts, error } = await eventually(async () => (await reviving.dead())[0])
    await failer.close()
    t.deepEqual([payload, attempts, error], [7, 2, 'Error: bounced'], 'a dead job of the other version')
    t.deepEqual([await reviving.revive('job'), (await failing.counts()).waiting], [true, 1])

    const timed = both('timed')
    const ticks: number[] = []
    await timed[0].schedule('often', '* * * * * *', 0)
    for (const jobs of timed.slice().reverse()) {
      const before = ticks.length
      const worker = jobs.work(({ tick }) => { ticks.push(Number(tick)) })
      await eventually(() => ticks.length > before)
      await worker.close()
    }
    t.equal(new Set(ticks).size, ticks.length, 'each version continues the schedule, and repeats no tick')
    t.ok(await timed[1].unschedule('often'))

    const [losing, taking] = both('leased', { leaseMs: 500, backoffMs: 1 })
    let isRunning = false
    await taking.add(0)
    const loser = losing.work(async (_, signal) => {
      isRunning = true
      await once(signal, 'abort')
      return tx => { tx.put('ended by', 'loser') }
    }, { onError () {} })
    await eventually(() => isRunning)
    network.reachable = []
    for (const wire of network.wires) wire.client.destroy()
    const taker = taking.work(() => tx => { tx.put('ended by', 'taker') }, { onError () {} })
    await eventually(() => b.db.has('ended by'))
    network.reachable = ['b']
    await Promise.all([loser.close(), taker.close()])
    t.equal(await db.get('ended by'), 'taker', 'the job of a worker that is cut off goes to the other version')
  })

  test(`an id dies under ${first.name}, and then under ${second.name}`, { timeout }, async (t) => {
    const [one, other] = [await first.load(), await second.load()]
    const { b, network, client } = await startCluster(t, [one, other, other])
    network.reachable = ['b']
    const [before, after] = [one.queue<number>(client(one), 'jobs'), other.queue<number>(b, 'jobs')]
    const current = first === thisVersion ? before : after
    for (const [payload, jobs] of [before, before, after].entries()) {
      const worker = jobs.work(() => { throw new PermanentError('no') }, { onError () {} })
      await jobs.add(payload, { id: 'x' })
      await eventually(async () => (await current.dead())[0]?.payload === payload)
      await worker.close()
      if (payload !== 1 || first !== thisVersion) continue
      t.deepEqual((await after.dead()).map(({ id, payload }) => [id, payload]), [['x', 1]], 'the release finds the latest death under its id')
    }
    t.deepEqual([await current.revive('x'), (await current.get('x'))?.payload, await current.dead()], [true, 2, []])
    t.deepEqual((await current.list('dead')).map(({ payload }) => payload), [0, 1], 'no death is overwritten')
  })
}
