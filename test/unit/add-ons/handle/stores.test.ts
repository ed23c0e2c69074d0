import fastifyRateLimit from '@fastify/rate-limit'
import { build } from 'esbuild'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import test from 'tape'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { fastifyStore, RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { secrets, servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'
import { eventsOf, fetchOf, keysIn, positionsIn, secret } from '../live/support.ts'
import { simulatedClients } from './support.ts'

const timeout = 120_000

test('the stores of clients and of nodes share their data', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const db = client()

  const [sessions, onNode] = [new SessionStore(db), new SessionStore(a.replicator)]
  const session = { user: 'ann', cookie: {} }
  await sessions.set('id', session)
  t.deepEqual(await onNode.get('id'), session)
  const reading = new SessionStore(client({ secret: secrets.reading }))
  t.deepEqual([await reading.get('id'), await reading.length()], [session, 1])
  t.equal(await errorCode(reading.destroy('id')), 'LEVEL_UNAUTHORIZED')
  t.equal(await new SessionStore(client({ secret: secrets.sublevel })).get('id'), null)
  await onNode.destroy('id')
  await sessions.set('id', session)
  t.equal(await sessions.get('id'), null, 'a logout holds')

  const limits = [db, client(), a.replicator].map(each => new RateLimitStore(each))
  for (const store of limits) store.init({ windowMs: 600_000 })
  const hits = await Promise.all([...limits, ...limits, ...limits].map(store => store.increment('ip')))
  t.deepEqual(hits.map(({ totalHits }) => totalHits).sort(), [1, 2, 3, 4, 5, 6, 7, 8, 9])
  await limits[0]?.resetAll()
  t.equal(await limits[2]?.get('ip'), undefined)

  const statuses: number[] = []
  for (const each of [db, a.replicator, db]) {
    const app = fastify()
    defer(t, () => app.close())
    await app.register(fastifyRateLimit, { max: 2, timeWindow: 600_000, store: fastifyStore(each, { name: 'shared' }) as never })
    statuses.push((await app.get('/', async () => '').inject('/')).statusCode)
  }
  t.deepEqual(statuses, [200, 200, 429])

  const [cache, other] = [new Keyv(new KeyvStore(db)), new Keyv(new KeyvStore(a.replicator))]
  await cache.set('price', 5, 600_000)
  await other.set('tax', 1)
  t.deepEqual([await other.get('price'), await cache.get('tax'), await cache.delete('tax')], [5, 1, true])
  await cache.clear()
  t.equal(await other.has('price'), false)
})

test('a store on a client fails fast in an outage, and notices its end', { timeout }, async (t) => {
  const { cluster, connect, sockets, until, pass } = await simulatedClients()
  const store = new RateLimitStore(connect('web').db)
  store.init({ windowMs: 600_000 })
  const hit = (): Promise<unknown> => store.increment('ip').then(({ totalHits }) => totalHits, ({ code }) => code)
  t.equal(await until(hit()), 1)

  sockets.faults.reset = 1
  t.equal(await until(hit()), 'LEVEL_TIMEOUT')
  for (let i = 0; i < 8; i++) {
    t.equal(await until(hit(), 1), 'LEVEL_CONSENSUS_UNREACHABLE')
    await pass(500)
  }
  sockets.heal()
  await pass(2000)
  t.equal(await until(hit()), 2, 'although no call has waited')

  sockets.faults.reset = 1
  t.equal(await until(hit()), 'LEVEL_TIMEOUT')
  await pass(5000)
  sockets.heal()
  t.equal(await until(hit()), 3, 'an outage that nobody has checked lately refuses nothing')

  for (const machine of cluster.machines.slice(0, 2)) {
    machine.kill()
    t.equal(typeof await until(hit()), 'number', 'a failover is no outage')
    machine.start()
    await cluster.run(() => cluster.ready)
  }
})

test('live() streams from a client, and its positions resume on a node', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const [db, errors] = [client(), [] as Error[]]
  const streams = live(db, { secret, onError: error => errors.push(error) })
  const todos = db.sublevel('todos')
  await todos.put('a', '1')
  const fetch = fetchOf(streams, { user: 'ann', db: todos })
  const events = await eventsOf(fetch)
  t.deepEqual(keysIn(events), ['a'])
  await todos.put('b', '2')
  const onNode = fetchOf(live(a.replicator, { secret }), { user: 'ann', db: a.db.sublevel('todos') })
  for (const each of [fetch, onNode]) t.deepEqual(keysIn(await eventsOf(each, positionsIn(events).at(-1))), ['b'])

  const response = await streams.response(new Request('http://localhost/'), { user: 'ann', db: todos })
  const text = response.text().catch(() => '')
  await db.close()
  await text
  await eventually(() => streams.size === 0)
  t.deepEqual(errors, [], 'close() ends the streams quietly')
})

test('a bundle of a client and its add-ons has no replicator and no native module', { timeout }, async (t) => {
  const inputsOf = async (...names: string[]): Promise<string[]> => {
    const entryPoints = names.map(name => `lib/add-ons/${name}.ts`)
    const { metafile } = await build({ entryPoints, bundle: true, platform: 'node', write: false, outdir: '.tmp', metafile: true })
    return Object.keys(metafile.inputs)
  }
  const addOns = ['lock/index', 'adapters/session', 'adapters/rate-limit', 'adapters/keyv', 'live/index']
  const heavy = /replicator\/(replicator|runner)\.ts|node\/node\.ts|core\/core\.ts|store\/store\.ts|classic-level|node-gyp/
  t.deepEqual((await inputsOf('client/index', ...addOns)).filter(path => heavy.test(path)), [])
  t.deepEqual((await inputsOf(...addOns)).filter(path => path.includes('add-ons/client/')), [], 'nor has a node a client')
  t.ok((await inputsOf('eventual/index')).some(path => heavy.test(path)), 'the pattern finds a replicator')
})
