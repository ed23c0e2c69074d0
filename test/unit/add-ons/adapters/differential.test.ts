/** Each store beside its library's own memory store: the same random calls must give the same results. */
import { createRequire } from 'node:module'
import { mock } from 'node:test'
import { inspect, isDeepStrictEqual, promisify } from 'node:util'
import { MemoryStore as MemoryLimits } from 'express-rate-limit'
import session from 'express-session'
import { Keyv } from 'keyv5'
import test from 'tape'
import type { Replicator } from '../../../../index.ts'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { fastifyStore, RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { simulatedTrio } from '../../../support/simulated-trio.ts'
import { searchSeeds } from '../../../support/tier.ts'

const timeout = 120_000
const LocalStore = createRequire(import.meta.url)('@fastify/rate-limit/store/LocalStore.js')

/**
 * Time passes in steps of this length, and each lifetime ends halfway through a step. The calls themselves take a few
 * milliseconds in the cluster and none in memory, which so never decides a result.
 */
const STEP_MS = 4000
const [SHORT_MS, LONG_MS] = [1.5 * STEP_MS, 4.5 * STEP_MS]
const stepsOf = (ms: number): number => Math.floor(ms / STEP_MS)

/** One call, to be made on both stores. */
type Call = [title: string, run: (store: any) => Promise<unknown>]

interface Library {
  theirs (): unknown
  ours (replicator: Replicator): unknown
  /** Returns the generator of the calls of one run. */
  calls (random: Random): () => Call
}

const method = (name: string, ...args: unknown[]): Call => [`${name} ${inspect(args)}`, store => store[name](...args)]
const ask = (store: any, name: string, ...args: unknown[]): Promise<any> => promisify(store[name]).call(store, ...args)

const keyv: Library = {
  theirs: () => new Keyv(),
  ours: replicator => new Keyv(new KeyvStore(replicator), { throwOnErrors: true }),
  calls: random => () => {
    const key = (): string => random.pick(['a', 'b', 'a:b', 'ä!', ''])
    const entry = () => ({
      key: key(),
      value: random.pick([1, '', null, false, { expires: 1 }, '"expires":1}', Buffer.from([255]), undefined]),
      ttl: random.pick([undefined, 0, SHORT_MS, LONG_MS])
    })
    const [keys, set] = [[...new Set([key(), key()])], entry()]
    return random.pick<Call>([
      ...Array(3).fill(method('set', set.key, set.value, set.ttl)),
      method('setMany', [entry(), entry()]),
      method('get', key()),
      method('getMany', keys),
      method('has', key()),
      method('hasMany', keys),
      // A Map reports an expired key as deleted, unless a read has removed it before.
      [`delete ${keys[0]}`, async store => [await store.get(keys[0]), await store.delete(keys[0])]],
      [`deleteMany ${keys}`, async store => [await store.getMany(keys), await store.deleteMany(keys)]],
      ['iterator', async store => {
        const entries = []
        for await (const entry of store.iterator()) entries.push(inspect(entry))
        return entries.sort()
      }],
      random.chance(0.2) ? method('clear') : method('get', key())
    ])
  }
}

const sessions: Library = {
  theirs: () => new session.MemoryStore(),
  ours: replicator => new SessionStore(replicator, { session, touchAfterMs: 0 }),
  calls (random) {
    // As in the library, the id of a session that was destroyed is never used again.
    const ids = ['s0', 's1', 's2']
    let count = ids.length
    const summary = (found: any): unknown => found && {
      ...found,
      cookie: { ...found.cookie, expires: Boolean(found.cookie.expires), originalMaxAge: stepsOf(found.cookie.originalMaxAge) }
    }
    return () => {
      const slot = random.below(ids.length)
      const id = ids[slot]
      const [name, value] = random.pick<[string, unknown]>([
        ['maxAge', SHORT_MS], ['maxAge', LONG_MS], ['maxAge', false], ['maxAge', null], ['expires', false],
        ['expires', null], ['secure', true], ['path', '/'], ['path', '/']
      ])
      const data = random.pick([{}, {}, { user: random.below(3) }])
      /** What express-session does with its store in one request. */
      const request: Call = [`request ${id} ${name}=${value} ${inspect(data)}`, async store => {
        const found = await ask(store, 'get', id)
        const request = { sessionID: id }
        const own = store.createSession(request, found ?? { cookie: new (session.Cookie as any)({ maxAge: SHORT_MS }).toJSON() })
        const seen = summary(JSON.parse(JSON.stringify(own)))
        own.cookie[name] = value
        Object.assign(own, data).touch()
        await ask(store, found == null || 'user' in data ? 'set' : 'touch', id, own)
        return [found == null, seen]
      }]
      if (random.chance(0.08)) {
        ids[slot] = `s${count++}`
        return [`destroy ${id}`, async store => [await ask(store, 'destroy', id), await ask(store, 'get', id) ?? null]]
      }
      return random.pick<Call>([
        request,
        request,
        [`get ${id}`, async store => summary(await ask(store, 'get', id) ?? null)],
        ['length', store => ask(store, 'length')],
        ['all', async store => Object.entries(await ask(store, 'all')).map(([id, one]) => inspect([id, summary(one)], { depth: 3 })).sort()]
      ])
    }
  }
}

const withWindow = (store: any): unknown => {
  store.init({ windowMs: LONG_MS })
  // The memory store's timer for old entries runs in real time.
  clearInterval(store.interval)
  return store
}

const limits: Library = {
  theirs: () => withWindow(new MemoryLimits()),
  ours: replicator => withWindow(new RateLimitStore(replicator)),
  calls: random => () => {
    const key = random.pick<unknown>(['a', 'b', '::1', '', undefined, 7])
    const summary = (hits: any): unknown => hits && [hits.totalHits, stepsOf(hits.resetTime - Date.now())]
    const increment: Call = [`increment ${key}`, async store => summary(await store.increment(key))]
    return random.pick<Call>([
      increment,
      increment,
      [`three increments ${key}`, store => Promise.all([1, 2, 3].map(() => increment[1](store)))],
      [`get ${key}`, async store => summary(await store.get(key))],
      // The library decrements only within the window of an increment.
      [`decrement ${key}`, async store => [await increment[1](store), await store.decrement(key), await store.decrement(key)]],
      random.chance(0.2) ? method('resetAll') : method('resetKey', key)
    ])
  }
}

/** The global limiter, two of routes, and two without a route. */
const withChildren = (root: any): unknown[] => [root, ...[
  { routeInfo: { method: 'GET', url: '/a' } },
  { routeInfo: { method: 'POST', url: '/a' }, continueExceeding: true },
  { routeInfo: {}, timeWindow: LONG_MS },
  { routeInfo: {}, timeWindow: LONG_MS }
].map(options => root.child(options))]

const fastifyLimits: Library = {
  theirs: () => withChildren(new LocalStore(false, false)),
  ours: replicator => withChildren(new (fastifyStore(replicator))({})),
  calls: random => () => {
    const [limiter, key] = [random.below(5), random.pick<unknown>(['a', undefined])]
    const names = random.pick([['incr'], ['incr', 'incr', 'incr'], ['read'], ['decr']])
    return [`${names} ${limiter} ${key}`, stores => Promise.all(names.map(name => new Promise((resolve, reject) => {
      stores[limiter][name](key, (error: Error | null, result: any) => {
        if (error === null) resolve([result.current, stepsOf(result.ttl)])
        else reject(error)
      }, LONG_MS, 2)
    })))]
  }
}

for (const [name, library] of Object.entries({ keyv, sessions, limits, fastifyLimits })) {
  test(`${name}: the same results as the library's memory store`, { timeout }, async (t) => {
    for (const seed of searchSeeds(4, 2)) {
      const { cluster, until, pass } = await simulatedTrio({ seed })
      const start = Date.now()
      const now = mock.method(Date, 'now', () => start + Math.round(cluster.world.now))
      t.teardown(() => { now.mock.restore() })
      const random = new Random(seed)
      const [theirs, ours] = [library.theirs(), cluster.machines.map(({ replicator }) => library.ours(replicator))]
      const next = library.calls(random)
      const history: string[] = []
      let difference = ''
      while (history.length < 100 && difference === '') {
        if (random.chance(0.15)) await pass(STEP_MS)
        const [title, run] = next()
        history.push(`${Math.round(cluster.world.now)} ms: ${title}`)
        const wanted = await run(theirs)
        const got = await until(run(random.pick(ours)).catch(error => error))
        if (!isDeepStrictEqual(got, wanted)) difference = inspect({ got, wanted, last: history.slice(-8) }, { depth: 5 })
      }
      now.mock.restore()
      t.equal(difference, '', `seed ${seed}`)
    }
  })
}
