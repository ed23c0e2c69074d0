/** What the monitor tells during and after an incident agrees with what has happened. */
import { mock } from 'node:test'
import test from 'tape'
import type { Test } from 'tape'
import type { ReplicatorStats, TraceEvent } from '../../../../index.ts'
import { LatencyCounter } from '../../../../lib/base/latency.ts'
import { latencyChart, rateChart } from '../../../../lib/add-ons/monitor/chart.ts'
import { History } from '../../../../lib/add-ons/monitor/history.ts'
import type { Status, Watched } from '../../../../lib/add-ons/monitor/index.ts'
import { page } from '../../../../lib/add-ons/monitor/page.ts'
import { report } from '../../../../lib/add-ons/monitor/report.ts'
import { describeSelf } from '../../../../lib/add-ons/monitor/self.ts'
import { describeEvents } from '../../../../lib/add-ons/monitor/event-log.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'

const timeout = 60_000

async function start (t: Test): Promise<SimCluster> {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  cluster.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  await cluster.run(() => false, 5000)
  return cluster
}

async function lookAt (replicator: Watched, history = new History(() => replicator.stats() as ReplicatorStats)): Promise<Status> {
  return report(replicator, await describeSelf(replicator, history, null), history, [])
}

const inNode = ({ nodes }: Status, name: string) => nodes.find(node => node.name === name)

test('each pause keeps its own times', { timeout }, async (t) => {
  const pause = (at: number, ms: number): TraceEvent[] => [
    { at, event: 'notready', epoch: 1, waitingFor: `reason ${at}` },
    { at: at + ms, event: 'ready', epoch: 2, leads: false },
    { at: at + ms, event: 'resume', ms }
  ]
  t.deepEqual(describeEvents([...pause(1000, 400), ...pause(15_000, 400)], String), [
    { at: 1000, text: 'Writes blocked (reason 1000)' },
    { at: 1400, text: 'Writes resumed, after a pause of 400 ms' },
    { at: 15_000, text: 'Writes blocked (reason 15000)' },
    { at: 15_400, text: 'Writes resumed, after a pause of 400 ms' }
  ])
  const silent: TraceEvent[] = [
    { at: 5900, event: 'lease', state: 'expired' }, ...pause(6000, 200).slice(0, 2), { at: 6200, event: 'resume', ms: 5200 }, { at: 6300, event: 'lease', state: 'valid' }
  ]
  t.deepEqual(describeEvents(silent, String).map(({ at, text }) => `${at} ${text}`), [
    '1000 Writes blocked (reason 6000)',
    '5900 Lease expired: consistent reads waited 400 ms',
    '6200 Writes resumed, after a pause of 5.2 s'
  ])
  t.deepEqual(describeEvents([{ at: 3000, event: 'resume', ms: 2000 }], String)[0], { at: 1000, text: 'Writes blocked' }, 'also if no failover ended it')
  const error = { event: 'error', code: '', message: 'refused' } as const
  t.deepEqual(describeEvents([{ ...error, at: 1000, last: 9000, count: 3 }, { ...error, at: 10_000, last: 10_000, count: 1 }], String), [
    { at: 10_000, text: 'Error: refused (4 times, first at 00:00:01)', count: 4, firstAt: 1000 }
  ])
})

for (const fault of ['kill', 'pause'] as const) {
  test(`a pause is as long as a write has waited: ${fault}`, { timeout }, async (t) => {
    for (const isCoordinator of [true, false]) {
      const cluster = await start(t)
      const victim = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator === isCoordinator)!
      const { db, replicator } = cluster.machines.find(machine => machine !== victim)!
      const pauses = (): number[] => replicator.trace().flatMap(event => event.event === 'resume' ? event.ms : [])
      const before = pauses().length
      victim[fault]()
      const { now } = cluster.world
      await cluster.until(db.put('key', 'value'))
      const waited = cluster.world.now - now
      await cluster.run(() => false, 1000)
      const told = pauses().slice(before).reduce((sum, ms) => sum + ms, 0)
      // Virtual time. Silence shows only after 0.6 s.
      t.ok(told > 0 && Math.abs(told - waited) < (fault === 'kill' ? 100 : 1000), `told ${told} ms of ${waited}`)
    }
  })
}

test('a dead member shows since when', { timeout }, async (t) => {
  const cluster = await start(t)
  const a = cluster.machine('a')
  t.deepEqual((await lookAt(a.replicator)).nodes.map(({ absence }) => absence), [null, null, null])
  cluster.machine('c').kill()
  await cluster.run(() => false, 20_000)
  const lost = a.replicator.trace().filter(({ event }) => event === 'down').at(-1)
  const status = await lookAt(a.replicator)
  t.deepEqual(inNode(status, 'c')?.absence, { since: lost?.at, isExact: true })
  t.match(page({ ...status, at: Number(lost?.at) + 20_000 }), /missing since \d\d:\d\d:\d\d UTC \(20 s\)/)

  mock.timers.enable({ apis: ['setInterval', 'Date'], now: 1000 })
  t.teardown(() => { mock.timers.reset() })
  const history = new History(() => a.replicator.stats())
  history.watch()
  mock.timers.tick(60_000)
  const forgetful = { db: a.db, stats: () => a.replicator.stats(), trace: () => [] } as never
  t.deepEqual(inNode(await lookAt(forgetful, history), 'c')?.absence, { since: 1000, isExact: false }, 'if the trace has dropped it')

  a.kill()
  a.start()
  t.ok(await cluster.run(() => a.replicator.status === 'ready', 60_000))
  t.match(page(await lookAt(a.replicator)), /missing since \S+ UTC or earlier/, 'a node that started later does not know')
  cluster.machine('c').start()
  t.ok(await cluster.run(() => cluster.ready && a.replicator.stats().live.length === 3, 60_000))
  t.equal(inNode(await lookAt(a.replicator), 'c')?.absence, null)
})

test('a node that has lost the others calls nobody live', { timeout }, async (t) => {
  const cluster = await start(t)
  const alone = cluster.machines.find(({ replicator }) => !replicator.stats().isCoordinator)!
  for (const machine of cluster.machines) if (machine !== alone) machine.pause()
  await cluster.run(() => false, 20_000)
  const status = await lookAt(alone.replicator)
  t.deepEqual(status.nodes.map(({ state }) => state).sort(), ['not connected', 'not connected', 'writes there wait'])
  t.equal(status.blockedSince, alone.replicator.stats().statusSince)
  t.doesNotMatch(page(status), />coordinator</)
  t.match(page(status), /Writes on \w are blocked:<\/h1><p>waiting for members/, 'a long reason is no heading')
})

test('a waiting write is counted apart from its bytes', { timeout }, async (t) => {
  const { replicator } = (await start(t)).machine('a')
  for (const [pendingWrites, text] of [[1, '1 write (181 B)'], [1200, '1,200 writes (181 B)']] as const) {
    const watched = { db: {}, trace: () => [], stats: () => ({ ...replicator.stats(), pendingWrites, waitingBytes: 181 }) } as never
    t.ok(page(await lookAt(watched)).includes(`<dd>${text}</dd>`), text)
  }
})

test('charts show neither a catch-up as a burst of writes, nor a bucket as a latency', { timeout }, async (t) => {
  mock.timers.enable({ apis: ['setInterval', 'Date'] })
  t.teardown(() => { mock.timers.reset() })
  const counter = new LatencyCounter()
  const stats = { status: 'ready', sync: null, committed: 1, members: [] }
  const history = new History(() => ({ ...stats, latency: { write: counter.latency, observerWrite: new LatencyCounter().latency } }) as never)
  history.watch()
  for (const [status, writes, ms] of [['ready', 50, 5100], ['notready', 0, 0], ['ready', 9000, 30_000]] as const) {
    Object.assign(stats, { status, committed: stats.committed + writes })
    if (ms > 0) counter.add(ms)
    mock.timers.tick(5000)
  }
  t.deepEqual(history.moments().map(({ writesPerSecond, p99Ms }) => [writesPerSecond, p99Ms]), [[10, 5100], [0, null], [null, 30_000]])
})

test('the axes of charts are labelled', { timeout }, async (t) => {
  const at = Date.parse('2026-12-24T03:01:00Z')
  const history = [{ at, writesPerSecond: 340, medianMs: 2, p99Ms: 5100 }]
  const labels = (markup: string): string[] => [...markup.matchAll(/<text.*?>(.*?)</g)].map(([, text = '']) => text)
  const times = ['02:52', '02:54', '02:56', '02:58', '03:00']
  t.deepEqual(labels(rateChart('a', at, history).markup), ['0/s', '200/s', '400/s', ...times])
  t.deepEqual(labels(latencyChart('a', at, history).markup), ['1 ms', '10 ms', '100 ms', '1 s', '10 s', ...times])
  t.match(rateChart('a', at, history).markup, /d="M100.00 15.0h0"/, 'a single value is a dot at its height')
  t.doesNotMatch(rateChart('a', at, []).markup + latencyChart('a', at, []).markup, /NaN|Infinity/)
})
