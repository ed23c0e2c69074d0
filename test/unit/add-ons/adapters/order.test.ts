/** What waiting for earlier calls may cost a caller, in virtual time. `redis.test.ts` checks the order itself. */
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import fastify from 'fastify'
import test from 'tape'
import { KeyOrder } from '../../../../lib/add-ons/adapters/key-order.ts'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import type { Backend } from '../../../../lib/add-ons/adapters/storage.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { simulatedTrio } from '../../../support/simulated-trio.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { cluster, errorCode } from '../../../support/toolkit.ts'
import { simulatedBackends } from './support.ts'

const timeout = 120_000
const sessionOf = (step: unknown): object => ({ cookie: {}, step })

function storesOf (backend: Backend, options: object = {}) {
  const limits = new RateLimitStore(backend, options)
  limits.init({ windowMs: 3_600_000 })
  return { limits, sessions: new SessionStore(backend, options), cache: new KeyvStore(backend, options) }
}

test('in an outage, each call ends within one timeout, and an aborted hit never counts', { timeout }, async (t) => {
  for (const seed of searchSeeds(4, 2)) {
    const { cluster, member, backends, until, pass } = await simulatedBackends({ seed })
    const random = new Random(seed)
    const all = Object.entries(backends).map(([place, backend]) => ({ place, ...storesOf(backend, { failFastAfterMs: Infinity }) }))
    for (const { cache } of all) await until(cache.set('k', 'v'))
    for (const machine of cluster.machines) if (machine !== member && machine.name !== 'o') machine.cutPower()
    const late: string[] = []
    const ends = []
    const hits = { resolved: 0, unknown: 0, aborted: 0 }
    for (let i = 0; i < 200; i++) {
      const { place, limits, sessions, cache } = random.pick(all)
      const call = random.pick<() => Promise<unknown>>([
        () => cache.get('k'), () => cache.set('k', 'w'), () => cache.delete('k'), () => cache.deleteMany(['k', 'l']),
        () => cache.clear(), () => cache.iterator().next(),
        () => sessions.get('id'), () => sessions.set('id', sessionOf(i)), () => sessions.touch('id', sessionOf(i)),
        () => sessions.destroy('id'), () => sessions.length(), () => sessions.clear(), () => limits.get('ip'),
        ...Array(4).fill(() => limits.increment('ip').then(() => hits.resolved++, error => hits[error.outcome as 'unknown']++))
      ])
      const start = cluster.world.now
      ends.push(errorCode(call).then(code => {
        // A client waits a little longer for the answer to a write that it has sent.
        if (cluster.world.now - start > 11_500) late.push(`${place}: ${call}: ${code} after ${cluster.world.now - start} ms`)
      }))
      await pass(random.below(300))
    }
    await cluster.start().run(() => cluster.ready)
    await until(Promise.all(ends))
    await pass(11_000)
    t.deepEqual(late, [], `seed ${seed}: no call is late`)
    const counted = (await until(all[0]!.limits.get('ip')))?.totalHits ?? 0
    t.ok(counted >= hits.resolved && counted <= hits.resolved + hits.unknown, `${counted} of ${JSON.stringify(hits)}`)
  }
})

test('a call keeps its whole timeout in a batch with an older one', { timeout }, async (t) => {
  const { cluster, a, c, until, pass } = await simulatedTrio({ replicator: {} })
  const { sessions } = storesOf(a.replicator, { failFastAfterMs: Infinity })
  c.kill()
  await cluster.run(() => a.replicator.status === 'notready')
  const outcomes = []
  for (const ms of [1000, 7000, 4000]) {
    outcomes.push(errorCode(sessions.set('id', sessionOf(ms))))
    await pass(ms)
  }
  cluster.start()
  t.deepEqual(await until(Promise.all(outcomes)), ['LEVEL_TIMEOUT', 'LEVEL_TIMEOUT', 'resolved'])
  t.equal((await until(sessions.get('id'))).step, 4000)
})

test('a write that cannot commit holds up only its key, and no local read', { timeout }, async (t) => {
  for (const reads of ['consistent', 'local'] as const) {
    const { cluster, a, c, until, pass } = await simulatedTrio({ replicator: { reads } })
    const { cache, sessions } = storesOf(a.replicator, { failFastAfterMs: 2000 })
    const other = Object.assign(new KeyvStore(a.replicator), { namespace: 'other' })
    await until(Promise.all([cache.set('k', 'v'), other.set('k', 'w')]))
    await pass(100)
    c.kill()
    await cluster.run(() => a.replicator.status === 'notready')
    await pass(1000)
    const before = sessions.get('id')
    const writes = [cache.clear(), sessions.set('id', sessionOf(1))].map(errorCode)
    t.deepEqual(await until(Promise.all([before, sessions.get('other'), other.get('k')]), 1000), [null, null, 'w'])
    await pass(1500)
    const away = 'LEVEL_CONSENSUS_UNREACHABLE'
    t.equal(await until(errorCode(sessions.get('id')), 1050), away)
    t.equal(await until(errorCode(cache.get('k')), reads === 'local' ? 50 : 1050), reads === 'local' ? 'resolved' : away)
    await until(Promise.all(writes))
  }
})

test('a thousand parallel saves of one session succeed in few writes, and the last one wins', { timeout }, async (t) => {
  const { a, backends, until, pass } = await simulatedBackends()
  for (const [place, backend] of Object.entries(backends)) {
    const { sessions } = storesOf(backend)
    const before = a.replicator.stats().applied
    const saves = []
    for (let i = 1; i <= 1000; i++) {
      // Together, they are larger than a write of an observer may be.
      saves.push(sessions.set(place, { ...sessionOf(i), text: 'x'.repeat(3000) }))
      if (i % 100 === 0) await pass(0.5)
    }
    await until(Promise.all(saves))
    t.equal((await until(sessions.get(place))).step, 1000, place)
    t.ok(a.replicator.stats().applied - before <= 15)
  }
})

test('a call that is refused fails alone in its batch', { timeout }, async (t) => {
  const { backends, until } = await simulatedBackends({ replicator: { minConsensus: 1, writeBytesMax: 100_000 } })
  for (const [id, backend] of Object.entries(backends)) {
    const { sessions } = storesOf(backend)
    const writes = [
      sessions.set(id, sessionOf(1)), sessions.compareAndSet(id, 'other', sessionOf(2)),
      sessions.compareAndSet(id, id, sessionOf(3)), sessions.set(id, sessionOf('x'.repeat(200_000)))
    ].map(errorCode)
    t.deepEqual(await until(Promise.all([...writes, sessions.get(id)])), ['resolved', 'ENOENT', 'resolved', 'LEVEL_TOO_LARGE', sessionOf(3)], id)
  }
})

test('a burst that outlasts the default timeout fails no call while it is being worked off', { timeout }, async (t) => {
  const { cluster, b, until } = await simulatedTrio({ replicator: { minConsensus: 1, writeTimeoutMs: 300 } })
  const { cache } = storesOf(b.replicator)
  const start = cluster.world.now
  const results = await until(Promise.all(Array.from({ length: 800 }, (_, i) => i % 2 === 0 ? cache.set('k', 'v') : cache.deleteMany(['k', 'k']))))
  t.deepEqual([results.every(Boolean), cluster.world.now - start > 600], [true, true])
})

test('sets and deletes of one key share commits, and each set has its own TTL', { timeout }, async (t) => {
  const { a, backends, until, pass } = await simulatedBackends()
  for (const [key, backend] of Object.entries(backends)) {
    const { cache } = storesOf(backend)
    for (const ttl of [3_600_000, undefined]) {
      const before = a.replicator.stats().applied
      const calls = []
      for (let i = 0; i < 100; i++) {
        if (i % 10 === 0) await pass(0.2)
        calls.push(cache.set(key, 'v', 60_000), cache.delete(key))
      }
      t.ok((await until(Promise.all([...calls, cache.set(key, 'last', ttl)]))).every(Boolean))
      const leftMs = await until(a.replicator.timeLeft(`!keyv!""${key}`))
      t.deepEqual([await until(cache.get(key)), leftMs && Math.round(leftMs / 60_000)], ['last', ttl === undefined ? null : 60], key)
      t.ok(a.replicator.stats().applied - before <= 20)
    }
  }
})

test('an observer that is cut off keeps its timeouts, and serves its cache', { timeout }, async (t) => {
  const { cluster, backends: { observer }, until } = await simulatedBackends({ replicators: { o: { role: 'observer', readTimeoutMs: 1500 } } })
  const cache = new KeyvStore(observer)
  const [sessions, limits] = [new SessionStore(observer, { timeoutMs: 500 }), new RateLimitStore(observer, { timeoutMs: 500 })]
  await until(cache.set('k', '{"value":1}'))
  for (const name of ['a', 'b', 'c']) cluster.cut(name, 'o')
  const outcomes = [sessions.set('id', sessionOf(1)), sessions.get('id'), limits.resetAll()].map(call => call.catch(error => error.outcome))
  t.deepEqual(await until(Promise.all(outcomes), 550), ['aborted', 'aborted', 'aborted'])
  const set = errorCode(cache.set('k', '{"value":2}'))
  t.equal(await until(cache.get('k'), 800), '{"value":1}')
  await until(set)
})

test('closing settles the calls that wait', { timeout }, async (t) => {
  const { b, until } = await simulatedTrio()
  const { cache, sessions, limits } = storesOf(b.replicator)
  const calls = [0, 1, 2].flatMap(i => [
    cache.delete('k'), cache.set('k', 'v'), cache.get('k'), sessions.set('id', sessionOf(i)), sessions.clear(), limits.increment('ip')
  ].map(errorCode))
  await until(b.db.close())
  const outcomes = await until(Promise.all(calls), 100)
  t.deepEqual(outcomes.filter(code => !/^(resolved|LEVEL_(REPLICATOR_CLOSED|DATABASE_NOT_OPEN|ITERATOR_NOT_OPEN))$/.test(code)), [])
})

test('the order forgets a key when its turns are done', { timeout }, async (t) => {
  const order = new KeyOrder(realEnvironment)
  order.add(['busy'], 'write', () => new Promise(() => {}))
  const scopes = [['a1'], ['a1', 'a2'], { prefix: 'a' }, ['a2'], ['c']]
  await Promise.all(scopes.map((scope, i) => order.add(scope, 'write', async () => i % 2 === 0).done))
  t.deepEqual(scopes.map(scope => order.after(scope)), scopes.map(() => null))
})

test('@fastify/session stores a change that was made during a save', { timeout }, async (t) => {
  const { a } = await cluster(t)
  const app = fastify()
  await app.register(fastifyCookie)
  await app.register(fastifySession, { store: new SessionStore(a.replicator), secret: 's'.repeat(32), cookie: { secure: false } })
  app.get('/step', async ({ session }: any) => session.step ?? 0)
  app.get('/work', async ({ session }: any) => {
    session.step = 1
    const saved = session.save()
    session.step = 2
    await saved
    return 'done'
  })
  const headers = { cookie: String((await app.inject('/step')).headers['set-cookie']).split(';')[0]! }
  await app.inject({ url: '/work', headers })
  t.equal((await app.inject({ url: '/step', headers })).body, '2')
})

test('each write on an observer acts on what a member has acknowledged before', { timeout }, async (t) => {
  const { cluster, backends, until, pass } = await simulatedBackends()
  const [member, observer] = [storesOf(backends.member), storesOf(backends.observer)]
  type Stores = typeof member
  const hit = (key: string) => member.limits.increment(key)
  const save = (id: string) => member.sessions.set(id, sessionOf(2))
  const set = (key: string) => member.cache.set(key, 'v')
  const cases: Record<string, [first: (key: string) => Promise<unknown>, second: (stores: Stores, key: string) => Promise<unknown>]> = {
    increment: [hit, async ({ limits }, key) => (await limits.increment(key)).totalHits],
    decrement: [hit, ({ limits }, key) => limits.decrement(key)],
    resetKey: [hit, ({ limits }, key) => limits.resetKey(key)],
    resetAll: [hit, ({ limits }) => limits.resetAll()],
    set: [save, ({ sessions }, id) => sessions.set(id, sessionOf(1))],
    compareAndSet: [save, ({ sessions }, id) => sessions.compareAndSet(id, id, sessionOf(3))],
    touch: [save, ({ sessions }, id) => sessions.touch(id, { cookie: { secure: true } })],
    destroy: [save, ({ sessions }, id) => sessions.destroy(id)],
    'clear of sessions': [save, ({ sessions }) => sessions.clear()],
    delete: [set, ({ cache }, key) => cache.delete(key)],
    deleteMany: [set, ({ cache }, key) => cache.deleteMany([key, key])],
    'clear of a cache': [set, ({ cache }) => cache.clear()]
  }
  for (const [name, [first, second]] of Object.entries(cases)) {
    const states = []
    for (const stores of [member, observer]) {
      const key: string = `${name} ${states.length}`
      if (name === 'set') await until(member.sessions.set(key, sessionOf(1)))
      await until(backends.observer.sync())
      for (const other of ['a', 'b', 'c']) cluster.cut(other, 'o')
      await until(first(key))
      const result = second(stores, key)
      await pass(50)
      cluster.heal()
      states.push([await until(result), ...await until(Promise.all([
        member.limits.get(key).then(hits => hits?.totalHits), member.sessions.get(key), member.cache.get(key)
      ]))])
    }
    t.deepEqual(states[1], states[0], name)
  }
})
