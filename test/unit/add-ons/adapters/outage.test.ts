/** All stores on a node that is away, and during a failover, in virtual time. */
import test from 'tape'
import type { Replicator } from '../../../../index.ts'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { fastifyStore, RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import type { StoreOptions } from '../../../../lib/add-ons/adapters/storage.ts'
import { simulatedTrio } from '../../../support/simulated-trio.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 60_000
const AWAY = 'LEVEL_CONSENSUS_UNREACHABLE'
const hasty = { failFastAfterMs: 2000 }

type Calls = Record<string, () => Promise<unknown>>
type Scene = Awaited<ReturnType<typeof simulatedTrio>>

function callsOf (replicator: Replicator, options: StoreOptions = {}): { reads: Calls, writes: Calls } {
  const [cache, sessions] = [new KeyvStore(replicator, options), new SessionStore(replicator, options)]
  const limits = new RateLimitStore(replicator, options)
  limits.init({ windowMs: 3_600_000 })
  const fastify = new (fastifyStore(replicator, options))({})
  let visits = 0
  return {
    reads: {
      'cache.get': () => cache.get('read'),
      'cache.hasMany': () => cache.hasMany(['read']),
      'cache.iterator': () => cache.iterator().next(),
      'sessions.get': () => sessions.get('read'),
      'sessions.touch': () => sessions.touch('read', { cookie: {} }),
      'sessions.length': () => sessions.length(),
      'limits.get': () => limits.get('read')
    },
    writes: {
      'cache.set': () => cache.set('k', 'v'),
      'cache.delete': () => cache.delete('k'),
      'cache.clear': () => cache.clear(),
      'sessions.set': () => sessions.set('id', { cookie: {}, visits: ++visits }),
      'sessions.destroy': () => sessions.destroy('other'),
      'limits.increment': () => limits.increment('k'),
      'limits.decrement': () => limits.decrement('k'),
      'limits.resetKey': () => limits.resetKey('other'),
      'limits.resetAll': () => limits.resetAll(),
      'fastify.incr': () => new Promise((resolve, reject) => {
        fastify.incr('k', error => error === null ? resolve(null) : reject(error), 3_600_000, 10)
      })
    }
  }
}

/** The calls that have another outcome than `wanted`, or take longer than `withinMs`. */
async function exceptions ({ cluster, until }: Scene, calls: Calls, wanted: string, withinMs = 50): Promise<string[]> {
  const found: string[] = []
  for (const [name, call] of Object.entries(calls)) {
    const start = cluster.world.now
    const outcome = await until(errorCode(call))
    const ms = Math.round(cluster.world.now - start)
    if (outcome !== wanted || ms > withinMs) found.push(`${name}: ${outcome} after ${ms} ms`)
  }
  return found
}

test('a node without a quorum rejects at once, also behind calls that wait, and recovers', { timeout }, async (t) => {
  const scene = await simulatedTrio()
  const { cluster, a, b, c, until, pass } = scene
  const { reads, writes } = callsOf(a.replicator, hasty)
  b.kill()
  c.kill()
  await cluster.run(() => a.replicator.status === 'notready')
  const waiting = Promise.all(Object.values(writes).map(errorCode))
  await pass(2000)
  t.deepEqual(await exceptions(scene, writes, AWAY), [])
  await cluster.run(() => !a.replicator.stats().readable)
  t.deepEqual(await exceptions(scene, reads, AWAY), [])
  const error = await until((writes['cache.set'] as () => Promise<any>)().catch(error => error))
  t.match(`${error.outcome}: ${error.message}`, /^aborted: This node has not been ready for .* s: \w/)
  await until(waiting)
  await cluster.start().run(() => cluster.ready)
  t.deepEqual(await exceptions(scene, { ...reads, ...writes }, 'resolved', 5000), [])
})

for (const writeTimeoutMs of [10_000, 30_000]) {
  test(`by default, sessions and Keyv wait out a restart of less than ${writeTimeoutMs} ms`, { timeout }, async (t) => {
    const scene = await simulatedTrio({ replicator: { writeTimeoutMs } })
    const { cluster, a, c, until, pass } = scene
    const writes = Object.entries(callsOf(a.replicator).writes)
    const patient = Object.fromEntries(writes.filter(([name]) => /^(cache|sessions)/.test(name)))
    const limits = Object.fromEntries(writes.filter(([name]) => !(name in patient)))
    const stopFor = async (ms: number): Promise<void> => {
      c.kill()
      await cluster.run(() => a.replicator.status === 'notready')
      await pass(ms)
    }
    await stopFor(writeTimeoutMs - 1000)
    t.deepEqual(await exceptions(scene, limits, AWAY), [], 'rate limits do not')
    const waiting = Promise.all(Object.entries(patient).map(async ([name, call]) => `${name} ${await errorCode(call)}`))
    await pass(2000)
    cluster.start()
    t.deepEqual((await until(waiting)).filter(outcome => !outcome.endsWith('resolved')), [])
    await stopFor(writeTimeoutMs)
    t.deepEqual(await exceptions(scene, patient, AWAY), [], 'a longer outage is refused at once')
  })
}

test('a node that can read but not write serves reads', { timeout }, async (t) => {
  const scene = await simulatedTrio({ replicator: {} })
  const { cluster, a, c, until, pass } = scene
  const { reads, writes } = callsOf(a.replicator, hasty)
  await until(new SessionStore(a.replicator).set('read', { cookie: {} }))
  await pass(100)
  c.kill()
  await cluster.run(() => a.replicator.status === 'notready')
  await pass(2000)
  await cluster.run(() => a.replicator.stats().readable)
  t.deepEqual(await exceptions(scene, reads, 'resolved'), [])
  t.deepEqual(await exceptions(scene, writes, AWAY), [])
})

test('a write that the outage has left undecided holds up no call for long', { timeout }, async (t) => {
  const scene = await simulatedTrio({ replicator: {} })
  const { cluster, a, c, until, pass } = scene
  const [cache, sessions] = [new KeyvStore(a.replicator, hasty), new SessionStore(a.replicator, hasty)]
  await until(cache.set('other', '{"value":1}'))
  await pass(100)
  for (const name of ['a', 'b']) cluster.cut(name, c.name)
  void errorCode(cache.set('undecided', 'v'))
  await cluster.run(() => a.replicator.status === 'notready')
  await pass(2000)
  await cluster.run(() => a.replicator.stats().readable)
  t.deepEqual(await exceptions(scene, { other: () => cache.get('other') }, 'resolved'), [])
  t.deepEqual(await exceptions(scene, { undecided: () => cache.get('undecided') }, AWAY, 1050), [])
  t.deepEqual(await exceptions(scene, { session: () => sessions.get('id') }, AWAY), [])
})

test("reads: 'local' keeps a cache readable, and failFastAfterMs: Infinity waits", { timeout }, async (t) => {
  const scene = await simulatedTrio({ replicator: { minConsensus: 1, reads: 'local' } })
  const { cluster, a, b, c, until, pass } = scene
  await until(new KeyvStore(a.replicator).set('k', 'v'))
  b.kill()
  c.kill()
  await pass(8000)
  t.equal(await until(new KeyvStore(a.replicator, hasty).get('k'), 50), 'v')
  const patient = new KeyvStore(a.replicator, { failFastAfterMs: Infinity }).set('k', 'w')
  cluster.start()
  t.equal(await until(patient), true)
})

for (const fault of ['kill', 'cutPower'] as const) {
  test(`no call on a member or an observer fails fast after ${fault}() of the coordinator`, { timeout }, async (t) => {
    const scene = await simulatedTrio({ names: ['a', 'b', 'c', 'o'], replicators: { o: { role: 'observer' } } })
    const { cluster, until, pass } = scene
    const coordinator = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator)
    const stores = cluster.machines.filter(machine => machine !== coordinator)
      .map(({ name, replicator }) => [name, new KeyvStore(replicator, hasty)] as const)
    coordinator?.[fault]()
    const outcomes: Array<Promise<string>> = []
    for (let i = 0; i < 40; i++) {
      for (const [name, store] of stores) outcomes.push(errorCode(store.set(name + i, 'v')).then(code => `${name} ${code}`))
      await pass(250)
    }
    t.deepEqual((await until(Promise.all(outcomes))).filter(outcome => !outcome.endsWith('resolved')), [])
  })
}
