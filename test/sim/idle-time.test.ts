import assert from 'node:assert/strict'
import test from 'tape'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import { queue, RetryLater } from '../../lib/add-ons/queue/index.ts'
import type { SimClusterOptions } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { simulatedTrio } from '../support/simulated-trio.ts'
import { manual } from '../support/toolkit.ts'

const timeout = 120_000
const MINUTE = 60_000

test('the reminder of the manual passes, in a hundredth of the events of a day', { timeout }, async (t) => {
  const clusters: SimCluster[] = []
  class Counted extends SimCluster {
    constructor (options: SimClusterOptions) {
      super(options)
      clusters.push(this)
    }
  }
  let running: unknown
  await manual('docs/testing.md').run('reminder', { assert, queue, SimCluster: Counted, test (_: string, fn: () => unknown) { running = fn() } })
  await running
  const { now, events } = clusters[0]!.world
  t.ok(now > 24 * 60 * MINUTE && events < 54_000, `${events} events`)
})

test('the rate for each tenant of the manual holds across workers, and no tenant waits for another', { timeout }, async (t) => {
  const { cluster, a, b, until, pass } = await simulatedTrio()
  const sent: Record<string, Array<{ to: number, at: number }>> = { busy: [], quiet: [] }
  const send = ({ tenant, to }: any) => sent[tenant]!.push({ to, at: cluster.world.now })
  const [call] = await Promise.all([a, b].map(({ replicator: db }) =>
    manual('docs/queues.md').run<any>('tenant rate', { db, queue, RetryLater, send }, 'call')))
  for (const [tenant, count] of [['busy', 6], ['quiet', 2]] as const) for (let to = 0; to < count; to++) await until(call(tenant, to))
  await pass(8000)
  t.deepEqual([sent.busy!.map(({ to }) => to), sent.quiet!.map(({ to }) => to)], [[0, 1, 2, 3, 4, 5], [0, 1]])
  for (const calls of Object.values(sent)) {
    const gaps = calls.slice(1).map(({ at }, i) => Math.round(at - calls[i]!.at))
    t.ok(gaps.every(ms => ms > 980 && ms < 1300), String(gaps))
  }
  t.ok(sent.quiet![1]!.at < sent.busy![2]!.at)
})

const shapes: Record<string, Partial<SimClusterOptions>> = {
  'one node': { names: ['a'], replicator: {} },
  'three nodes without leases': { replicator: { minConsensus: 2 } },
  'three nodes with leases': {},
  'distant nodes and an observer': { names: ['a', 'b', 'c', 'o'], replicators: { o: { role: 'observer' } }, network: { delayMinMs: 20, delayMaxMs: 30 } }
}

for (const [seed, [shape, options]] of Object.entries(shapes).entries()) {
  test(`skipped time keeps timers, TTLs, locks and the view: ${shape}`, { timeout }, async (t) => {
    const cluster = new SimCluster({ seed, replicator: { minConsensus: 1 }, ...options, skipIdleTime: true }).start()
    await cluster.run(() => cluster.ready)
    await cluster.run(() => false, 5000)
    const { world } = cluster
    const { replicator, db } = cluster.machines.at(-1)!
    const lines: string[] = []
    world.onLine = line => lines.push(line)
    for (const machine of cluster.machines) machine.onView = () => lines.push('a new view')
    const began = world.now
    const seen: Record<string, number> = {}
    const note = (what: string): void => { seen[what] ??= world.now - began }

    const jobs = queue(replicator, 'jobs')
    jobs.work(({ payload }) => {
      const isFirst = seen[payload] === undefined
      note(isFirst ? payload : `${payload} again`)
      if (payload === 'delayed' && isFirst) throw new RetryLater(95_000)
    })
    void jobs.add('delayed', { delayMs: 200_000 })
    void jobs.schedule('tick', '7 * * * *', 'tick')
    void db.put('brief', '', { ttlMs: 137_000 } as never)
    void (async () => {
      for await (const { changes } of replicator.changes({ gte: 'brief', lte: 'brief' })) if (changes?.[0]?.type === 'del') note('expiry')
    })()
    world.schedule(333_333, 'reads', () => { void db.get('brief').then(() => { note('read') }) })
    await cluster.run(() => false, 10 * MINUTE)
    const expected = { expiry: 137_000, delayed: 200_000, 'delayed again': 295_000, read: 333_333, tick: 7 * MINUTE - began }
    t.deepEqual(Object.keys(seen), Object.keys(expected))
    for (const [what, ms] of Object.entries(expected)) t.ok(seen[what]! >= ms && seen[what]! < ms + 1500, `${what}: ${seen[what]}`)
    t.ok(world.events < 8000, `${world.events} events`)

    // Locks need a cluster that can lose a member.
    const lock = options.replicator?.minConsensus === 2 ? undefined : await cluster.until(acquire(replicator, 'lock'))
    await cluster.run(() => false, 5 * MINUTE)
    t.deepEqual([lock?.held ?? true, lock?.signal.aborted ?? false, lines], [true, false, []])
  })
}

test('no time is skipped while a member is silent or absent, and a seed gives one run', { timeout }, async (t) => {
  async function run (skipIdleTime: boolean) {
    const { cluster, a, c, pass } = await simulatedTrio({ skipIdleTime })
    const { world } = cluster
    await pass(20_000)
    world.schedule(0, 'cuts', () => { cluster.cut(c, a) })
    world.schedule(2000, 'heals', () => { cluster.heal() })
    await pass(20_000)
    const { epoch } = a.replicator.stats()
    c.cutPower()
    const began = world.now
    await cluster.run(() => a.replicator.stats().live.length === 2)
    const [failoverMs, before] = [world.now - began, world.events]
    await pass(20_000)
    return { epoch, failoverMs, events: world.events - before, hash: world.traceHash }
  }
  const [plain, skipping] = [await run(false), await run(true)]
  t.equal(skipping.epoch, plain.epoch, 'a short cut ends no connection')
  t.ok(Math.abs(skipping.failoverMs - plain.failoverMs) < 1500, `${skipping.failoverMs} and ${plain.failoverMs}`)
  t.ok(skipping.events > 0.8 * plain.events, `${skipping.events} and ${plain.events}`)
  t.deepEqual(await run(true), skipping)
})
