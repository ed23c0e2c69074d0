import fastifyRateLimit from '@fastify/rate-limit'
import fastify from 'fastify'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { fastifyStore, RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import type { RateLimitStoreOptions } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { simulatedTrio } from '../../../support/simulated-trio.ts'
import { cluster } from '../../../support/toolkit.ts'

const timeout = 60_000

function storeOf ({ replicator }: { replicator: Replicator }, options?: RateLimitStoreOptions): RateLimitStore {
  const store = new RateLimitStore(replicator, options)
  store.init({ windowMs: 60_000 })
  return store
}

test('600 overlapping hits of one key on three nodes get the counts 1 to 600, in few writes', { timeout }, async (t) => {
  const { cluster, a, until, pass } = await simulatedTrio()
  const stores = cluster.machines.map(machine => storeOf(machine))
  const before = a.replicator.stats().applied
  const calls = []
  for (let i = 0; i < 600; i++) {
    calls.push(stores[i % 3]!.increment('hot'))
    if (i % 10 === 0) await pass(0.5)
  }
  const hits = await until(Promise.all(calls))
  t.deepEqual(hits.map(({ totalHits }) => totalHits).sort((x, y) => x - y), hits.map((_, i) => i + 1))
  const writes = a.replicator.stats().applied - before
  t.ok(writes > 3 && writes < 60, `${writes} writes`)
})

test('the first hit starts the window, and no other call moves it', { timeout }, async (t) => {
  const { a, b, until, pass } = await simulatedTrio()
  const [here, there] = [storeOf(a), storeOf(b)]
  await until(here.decrement('ann'))
  t.equal(await until(here.get('ann')), undefined, 'a decrement starts none')
  await until(here.increment('ann'))
  await pass(40_000)
  const { totalHits, resetTime } = await until(there.increment('ann'))
  t.equal(totalHits, 2)
  t.ok(resetTime.getTime() <= Date.now() + 21_000, 'the reset time is that of the first hit')
  for (let i = 0; i < 3; i++) await until(there.decrement('ann'))
  t.equal((await until(here.increment('ann'))).totalHits, 1, 'never below 0')
  await pass(19_000)
  t.equal((await until(there.get('ann')))?.totalHits, 1)
  await pass(2000)
  t.deepEqual(await until(a.db.keys().all()), [], 'the counter is gone')
})

test('names are apart, and counts can be reset', { timeout }, async (t) => {
  const { a, b, until } = await simulatedTrio()
  const [all, logins] = [storeOf(a), storeOf(b, { name: 'logins' })]
  const counts = (): Promise<unknown> =>
    until(Promise.all([all.get('ann'), all.get('bob'), logins.get('ann')]).then(hits => hits.map(hit => hit?.totalHits)))
  await until(Promise.all([all.increment('ann'), all.increment('bob'), logins.increment('ann')]))
  await until(all.resetKey('ann'))
  t.deepEqual(await counts(), [undefined, 1, 1])
  await until(all.resetAll())
  t.deepEqual(await counts(), [undefined, undefined, 1])
  t.notEqual(all.prefix, logins.prefix)
})

test('without a quorum, a hit rejects within timeoutMs, and the count goes on afterwards', { timeout }, async (t) => {
  const { cluster, a, b, c, until, pass } = await simulatedTrio()
  const store = storeOf(a, { timeoutMs: 500 })
  await until(store.increment('ann'))
  b.cutPower()
  c.cutPower()
  let unknown = 0
  for (let i = 0; i < 3; i++) {
    const error = await until(store.increment('ann').catch(error => error), 600)
    t.match(error.code, /^LEVEL_(TIMEOUT|CONSENSUS_UNREACHABLE)$/)
    if (error.outcome === 'unknown') unknown++
    await pass(4000)
  }
  await cluster.start().run(() => cluster.ready)
  const { totalHits } = await until(storeOf(b).increment('ann'))
  t.ok(totalHits >= 2 && totalHits <= 2 + unknown, 'only hits with an unknown outcome may have counted')
})

test('wrong arguments', { timeout }, async (t) => {
  const [replicator, eventual] = [Replicator(new MemoryLevel()), Replicator(new MemoryLevel(), { consistency: 'eventual' })]
  t.teardown(async () => { await Promise.all([replicator.close(), eventual.close()]) })
  t.throws(() => new RateLimitStore(eventual), { code: 'LEVEL_NOT_SUPPORTED' })
  t.throws(() => new RateLimitStore(replicator, { timeoutMs: '1' as never }), /TypeError.*'timeoutMs'/)
  t.throws(() => { new RateLimitStore(replicator).init({ windowMs: NaN }) }, /TypeError.*'windowMs'/)
  t.match(await new RateLimitStore(replicator, { name: 'other' }).increment('x').catch(error => error.message), /windowMs/)
})

test('@fastify/rate-limit counts on all nodes, for each route apart, with its backoff', { timeout }, async (t) => {
  const { a, b } = await cluster(t)
  const apps = await Promise.all([a, b].map(async ({ replicator }) => {
    const app = fastify()
    await app.register(fastifyRateLimit, { max: 2, timeWindow: '1 hour', store: fastifyStore(replicator) })
    return app
      .get('/', async () => 'ok')
      .get('/login', { config: { rateLimit: { max: 1, exponentialBackoff: true } } }, async () => 'ok')
  }))
  const answers: string[] = []
  for (const [i, url] of ['/', '/', '/', '/login', '/login', '/login', '/login'].entries()) {
    const { statusCode, headers } = await apps[i % 2]!.inject(url)
    answers.push(`${statusCode} ${Math.round(Number(headers['x-ratelimit-reset']) / 3600)} h`)
  }
  t.deepEqual(answers, ['200 1 h', '200 1 h', '429 1 h', '200 1 h', '429 1 h', '429 2 h', '429 4 h'])
  const leftMs = await a.replicator.timeLeft('!rate-limit!["GET /login",0]127.0.0.1') ?? 0
  t.equal(Math.round(leftMs / 3_600_000), 4, 'the counter lasts as long as the answer says')
})

test('the Fastify store finds window and limit in the arguments of each version of the plugin', { timeout }, async (t) => {
  const { a, until, pass } = await simulatedTrio()
  const Store = fastifyStore(a.replicator)
  const cases: Array<[name: string, limiter: object, third: number, fourth: number, restarts: boolean]> = [
    ['9', { max: 1 }, 1, -1, true],
    ['9, with a ban', { max: 5 }, 5, 0, false],
    ['9, with a function for max', { max: () => 1 }, 1, 3, true],
    ['9, where max equals the window', { max: 60_000 }, 60_000, 0, false],
    ['9, where a function returns that', { max: () => 60_000 }, 60_000, -1, false],
    ['10', { max: 1 }, 60_000, 1, true],
    ['10, with a function for max', { max: () => 5 }, 60_000, 5, false],
    ['10, with a function for the window', { max: 1, timeWindow: () => 60_000 }, 60_000, 1, true]
  ]
  for (const [name, limiter, third, fourth, restarts] of cases) {
    const store = new Store({ timeWindow: 60_000, continueExceeding: true, ...limiter })
    const hit = (): Promise<unknown> => until(new Promise((resolve, reject) => {
      store.incr(name, (error, count) => {
        if (count === undefined) reject(error)
        else resolve([count.current, Math.round(count.ttl / 10_000)])
      }, third, fourth)
    }))
    await hit()
    await pass(10_000)
    t.deepEqual(await hit(), [2, restarts ? 6 : 5], name)
  }
})

test('a count that has lost its TTL gets a window at its next use', { timeout }, async (t) => {
  const { a, until, pass } = await simulatedTrio()
  const [store, ofFastify] = [storeOf(a), new (fastifyStore(a.replicator))({})]
  for (const key of ['hit', 'read', 'refund', '[]incr', '[]read', '[]decr']) await until(a.db.put(`!rate-limit!${key}`, '5'))
  const [hit, read] = await until(Promise.all([store.increment('hit'), store.get('read'), store.decrement('refund')]))
  t.deepEqual([hit, read!].map(({ totalHits, resetTime }) => [totalHits, Number.isFinite(resetTime.getTime())]), [[6, true], [5, true]])
  for (const [name, current] of [['incr', 6], ['read', 5], ['decr', 4]] as const) {
    const answer = new Promise(resolve => { ofFastify[name](name, (error, count) => { resolve(error ?? count) }, 60_000, 10) })
    t.deepEqual(await until(answer), { current, ttl: 60_000 }, name)
  }
  await pass(62_000)
  t.deepEqual(await until(a.db.keys().all()), [])
})

test('only one store of a kind may lack a name', { timeout }, async t => {
  const { a, b } = await cluster(t)
  for (const make of [fastifyStore, (...args: Parameters<typeof fastifyStore>) => new RateLimitStore(...args)]) {
    t.throws(() => make(a.replicator, { timeoutMs: -1 }), /'timeoutMs'/)
    for (const { replicator } of [a, b]) make(replicator)
    t.throws(() => make(a.replicator), /^TypeError: A second rate-limit store needs the option 'name'/)
    t.doesNotThrow(() => make(a.replicator, { name: 'logins' }))
  }
})
