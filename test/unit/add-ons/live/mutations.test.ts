/** Offline writes, one rule at a time. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import express from 'express'
import Fastify from 'fastify'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator as EventualReplicator } from '../../../../lib/add-ons/eventual/index.ts'
import type { Copy } from '../../../../lib/add-ons/live/client/index.ts'
import { collection, copyState, mirror, purge } from '../../../../lib/add-ons/live/client/index.ts'
import type { MutatorContext, Mutators, StreamOptions } from '../../../../lib/add-ons/live/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually, manual } from '../../../support/toolkit.ts'
import { counting, createShop, json, offline, settled } from './shop.ts'
import { secret, url } from './support.ts'

const timeout = 60_000
const never = new Promise(() => {})

test('a mutation shows at once in all tabs, survives a reload, and a rejection is rolled back', { timeout }, async (t) => {
  const { stock, line, direct, open, synced } = createShop(t, {
    ...counting,
    async take (tx, { id }) {
      const left = await tx.get(id)
      if (!(left > 0)) tx.reject('sold out')
      if (left === 1) tx.del(id)
      else tx.put(id, left - 1)
    }
  })
  await stock.put('milk', 2)
  await (await synced()).close()
  line.fetch = offline
  const [first, second] = [await open(), await open()]
  const changed = once(first, 'change')
  await second.mutate('take', { id: 'milk' })
  await changed
  const id = await first.mutate('take', { id: 'milk' })
  await first.mutate('add')
  t.equal(await errorCode(first.mutate('take', { id: 'milk' })), 'LEVEL_CONDITION_FAILED', 'the page rejects what it can')
  await Promise.all([first.close(), second.close()])

  const copy = await open()
  t.deepEqual([await copy.db.iterator().all(), (await copy.outbox()).pending.length], [[['count', 1]], 3])
  await copy.dismiss(id)
  await stock.put('milk', 1)
  line.fetch = direct
  await settled(copy)
  t.deepEqual(await copy.outbox(), { pending: [], rejected: [{ id, name: 'take', args: { id: 'milk' }, reason: 'sold out' }] })
  t.deepEqual([await copy.db.iterator().all(), await stock.iterator().all()], [[['count', 1]], [['count', 1]]])
  await copy.dismiss(id)
  t.deepEqual(await copy.outbox(), { pending: [], rejected: [] })
})

test('the server confines mutators to the range, and keeps their errors to itself', { timeout }, async (t) => {
  const mutators: Mutators<MutatorContext> = {
    ...counting,
    put (tx, key) { tx.put(key, 1) },
    del (tx, key) { tx.del(key) },
    async get (tx, key) { await tx.get(key) },
    audit (_, text, server) { void server?.tx.put('audit', `${server.user}: ${text}`) },
    fail (tx, _, server) {
      tx.put('m-failed', 1)
      if (server) throw new Error('a secret')
    },
    invalid (tx, _, server) { tx.put('m-invalid', server ? undefined : 1) },
    async misuse (_, __, server) { await server?.tx.get('m', { valueEncoding: 'no such encoding' }) },
    wordy (tx, _, server) { if (server) tx.reject('x'.repeat(1000)) }
  }
  const { db, stock, errors, synced } = createShop(t, mutators, {}, { gt: 'm', lte: 'n' })
  const copy = await synced({ mutators: { ...mutators, newer () {}, toString () {} } as Mutators })
  for (const [name, key] of [['put', 'm'], ['del', 'n0'], ['get', 'a'], ['put', 'n'], ['audit', 'hi']]) await copy.mutate(name as string, key)
  for (const name of ['fail', 'invalid', 'misuse', 'wordy', 'newer', 'toString']) await copy.mutate(name)
  await copy.mutate('add', 'm1')
  t.deepEqual(await settled(copy), [
    'out of range', 'out of range', 'out of range', 'failed', 'failed', 'failed', 'x'.repeat(200), 'no such mutator', 'no such mutator'
  ])
  t.deepEqual([await stock.keys().all(), await copy.db.keys().all(), await db.get('audit')], [['m1', 'n'], ['m1', 'n'], 'ann: hi'])
  t.deepEqual(errors.map(error => (error as { code?: string }).code ?? error.message), ['a secret', 'LEVEL_INVALID_VALUE', 'LEVEL_ENCODING_NOT_FOUND'])
})

test('a mutator that hangs is rejected and reported, also if the page gives up first', { timeout }, async (t) => {
  let resume = (): void => {}
  const { db, stock, errors, line, direct, synced } = createShop(t, {
    ...counting,
    async hang (tx, _, server) {
      if (server === undefined) return
      await new Promise<void>(resolve => { resume = resolve })
      tx.put('late', 1)
      void server.tx.put('late', '1')
    }
  }, { mutatorTimeoutMs: 300 })
  const copy = await synced()
  line.fetch = (url, init) => direct(url, errors.length === 0 && String(init.body).includes('hang') ? { ...init, signal: AbortSignal.timeout(100) } : init)
  await copy.mutate('hang')
  await copy.mutate('add')
  t.deepEqual(await settled(copy), ['timeout'])
  t.match(errors[0]?.message ?? '', /The mutator 'hang' ran for over 300 ms/)
  resume()
  await copy.sync()
  t.deepEqual([await stock.keys().all(), await db.get('late')], [['count'], undefined], 'what it writes later is dropped')
})

test('a database that fails or stalls rejects no mutation, even if the mutator catches the error', { timeout }, async (t) => {
  const { stock, errors, synced } = createShop(t, {
    async add (tx) { tx.put('count', (await tx.get('count').catch(() => tx.reject('unreadable')) ?? 0) + 1) }
  }, { mutatorTimeoutMs: 300 })
  const copy = await synced()
  const faults = [() => Promise.reject(Object.assign(new Error('EIO'), { code: 'LEVEL_IO_ERROR' })), () => never]
  const get = stock.get.bind(stock) as (...args: unknown[]) => unknown
  Object.assign(stock, { get: (...args: unknown[]) => (faults.shift() ?? get)(...args) })
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count'), faults.length, errors[0]?.message], [[], 1, 0, 'EIO'])
})

test('a sublevel that the application closes with the request rejects no mutation', { timeout }, async (t) => {
  let disconnect: (() => Promise<void>) | undefined
  const mutators: Mutators = {
    async add (tx, _, server) {
      const count = await tx.get('count') ?? 0
      if (server) await disconnect?.()
      tx.put('count', count + 1)
    }
  }
  const { db, stock, streams, line, errors, synced } = createShop(t, mutators)
  const copy = await synced()
  let pushes = 0
  line.fetch = (url, init) => {
    const [own, request] = [db.sublevel('stock', json), new AbortController()]
    const isCut = String(init.body).includes('add') && ++pushes === 1
    disconnect = isCut ? async () => { request.abort(); await own.close() } : undefined
    return streams.response(new Request(url, init), { user: 'ann', db: own, mutators, signal: request.signal })
  }
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count'), pushes, errors], [[], 1, 2, []])
})

test('an expired session keeps the outbox; another user and purge() delete it', { timeout }, async (t) => {
  const { stock, line, direct, local, open, synced } = createShop(t)
  const expire = async (): Promise<Copy<string, any>> => {
    line.fetch = direct
    const copy = await synced()
    line.fetch = async () => new Response(null, { status: 401 })
    await copy.mutate('add')
    await eventually(() => copy.status === 'failed')
    return copy
  }
  const expired = await expire()
  t.deepEqual([(await expired.outbox()).pending.length, await local.sublevel('live').keys().all()], [1, []])
  t.equal(await errorCode(expired.mutate('add')), 'LEVEL_UNAUTHORIZED')
  line.fetch = direct
  const reader = await synced({ mutators: undefined })
  t.deepEqual(await reader.db.keys().all(), [], 'a mirror without mutators shows only the server\'s data')
  const copy = await open()
  t.deepEqual([await settled(copy), await copy.db.get('count'), await stock.get('count')], [[], 1, 1])
  await copy.close()

  await expire()
  const bob = await open({ user: 'bob', fetch: offline })
  t.deepEqual([await bob.outbox(), await local.sublevel('live-outbox').keys().all()], [{ pending: [], rejected: [] }, []])
  await expire()
  await purge(local)
  t.deepEqual(await local.keys().all(), [])
})

test('a forgotten device or a restored profile reports only what is in doubt', { timeout }, async (t) => {
  const { stock, devices, line, direct, local, synced } = createShop(t)
  let copy = await synced()
  await copy.mutate('add')
  await settled(copy)
  await devices.clear()
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count')], [[], 2], 'what was never sent goes on')

  line.fetch = async (url, init) => {
    line.fetch = direct
    await (await direct(url, init)).body?.cancel()
    await devices.clear()
    throw new Error('The reply is lost')
  }
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count'), await copy.db.get('count')], [['unknown'], 3, 3])

  await copy.mutate('add')
  await settled(copy)
  const restored = new MemoryLevel<string, any>(json)
  await restored.batch((await local.iterator().all()).map(([key, value]) => ({ type: 'put', key, value })))
  await copy.mutate('add')
  await settled(copy)
  copy = await synced({}, restored)
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count')], [['unknown', 'unknown'], 5])
  await copy.mutate('add')
  await settled(copy)
  t.equal(await stock.get('count'), 6)
})

test('the server keeps 100 devices of each user, for a year', { timeout }, async (t) => {
  const { replicator, devices, direct } = createShop(t)
  await devices.put('"anna"1', '{}')
  const body = JSON.stringify({ user: 'ann', device: null, mutations: [] })
  for (let i = 0; i < 102; i++) await (await direct(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).body?.cancel()
  const keys = await devices.keys().all()
  t.deepEqual([keys.length, keys.at(-1)], [101, '"anna"1'])
  t.equal(Math.round(await replicator.timeLeft(keys[0] as string, { db: devices }) as number / 86_400_000), 365)
})

test('the limits of the page, and a backlog of several pushes', { timeout }, async (t) => {
  const mutators: Mutators = { ...counting, note (tx, text) { tx.put('note', text) }, no (tx, _, server) { if (server) tx.reject('no') }, hang: () => never }
  const { stock, line, direct, open, synced } = createShop(t, mutators)
  line.fetch = offline
  const empty = await open()
  t.equal(await errorCode(empty.mutate('add')), 'LEVEL_INCOMPLETE')
  await empty.close()
  line.fetch = direct
  await (await synced()).close()
  const hasty = await open({ timeoutMs: 1, fetch: offline })
  t.equal(await errorCode(hasty.mutate('hang')), 'LEVEL_TIMEOUT')
  await hasty.close()

  line.fetch = offline
  const copy = await open()
  t.equal(await errorCode(copy.mutate('note', 'é'.repeat(33_000))), 'LEVEL_TOO_LARGE')
  for (const [name, args] of [['missing'], ['note', 1n], ['note', undefined]]) {
    t.ok(await copy.mutate(name as string, args).catch(error => error) instanceof TypeError)
  }
  for (let i = 0; i < 1000; i++) await (i < 3 ? copy.mutate('note', 'é'.repeat(32_000)) : copy.mutate(i < 150 ? 'no' : 'add'))
  t.equal(await errorCode(copy.mutate('add')), 'LEVEL_QUEUE_FULL')
  line.fetch = direct
  await copy.sync()
  t.deepEqual([(await settled(copy)).length, await stock.get('count'), await copy.db.get('count')], [147, 850, 850])
})

test('a server that takes no pushes leaves the mutation pending, and the copy goes on', { timeout }, async (t) => {
  const { stock, streams, line, direct, synced } = createShop(t)
  const copy = await synced()
  line.fetch = (url, init) => streams.response(new Request(url, init), { user: 'ann', db: stock })
  await copy.mutate('add')
  t.match(await eventually(() => copy.error?.message), /405/)
  await stock.put('count', 10)
  await eventually(async () => await copy.db.get('count') === 11)
  line.fetch = direct
  t.deepEqual([await settled(copy), await stock.get('count')], [[], 11])
})

test('requests that are no push of this user from this site run nothing', { timeout }, async (t) => {
  const { db, direct } = createShop(t, counting, { origins: ['https://partner.test'] })
  const post = async (body: unknown, headers = {}): Promise<number> => {
    const response = await direct(url, {
      method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body: typeof body === 'string' ? body : JSON.stringify(body)
    })
    await response.body?.cancel()
    return response.status
  }
  const call = { n: 1, id: 'a', name: 'add' }
  const [first, push] = [{ user: 'ann', device: null, mutations: [] }, { user: 'ann', device: 'd', mutations: [call] }]
  for (const type of ['text/plain', 'text/plain; application/json', 'application/x-www-form-urlencoded']) {
    t.equal(await post(first, { 'content-type': type }), 415)
  }
  t.equal(await post(first, { 'sec-fetch-site': 'cross-site', origin: 'https://other.test' }), 403)
  t.equal(await post({ ...first, user: 'bob' }), 401)
  t.equal(await post({ ...push, mutations: [{ ...call, args: 'x'.repeat(65_536) }] }), 413)
  const calls = [null, { ...call, n: 0 }, { ...call, n: 1.5 }, { ...call, id: '' }, { ...call, name: 1 }, { ...call, args: {} }]
  const malformed = [
    '', '{', 'null', [], { ...push, device: null }, { ...push, device: '~' }, { ...push, mutations: [call, call] },
    { ...push, mutations: Array.from({ length: 101 }, (_, i) => ({ ...call, n: i + 1 })) }, ...calls.map(each => ({ ...push, mutations: [each] }))
  ]
  t.deepEqual([...new Set(await Promise.all(malformed.map(body => post(body))))], [400])
  t.deepEqual([await post(push), await db.keys().all()], [200, []], 'nor does a device id that the server has not made')
  t.equal(await post(first, { 'sec-fetch-site': 'cross-site', origin: 'https://partner.test' }), 200)
})

test('wrong options, and an eventual node, are refused', { timeout }, async (t) => {
  const { db, replicator, stock, devices, streams, local, synced } = createShop(t)
  const refusal = (options: StreamOptions, by = streams): Promise<string> =>
    by.response(new Request(url, { method: 'HEAD' }), options).then(() => '', error => `${error.name}: ${error.message}`)
  const user = 'ann'
  t.match(await refusal({ user, db: stock, mutators: counting }, live(replicator, { secret })), /TypeError.*'devices'/)
  t.match(await refusal({ user: '', db: stock, mutators: counting }), /TypeError.*needs a user/)
  t.match(await refusal({ user, db: stock, mutators: { add: 1 } as never }), /TypeError.*object of functions/)
  for (const range of [{ db }, { db: devices }, { db, lt: '!e' }, { db, gt: '!devices!' }, { db: devices, gte: '"b', lt: '"c' }]) {
    t.match(await refusal({ user, ...range }), /must not include/)
  }
  for (const range of [{ gte: 'a' }, { lt: '!devices!' }]) t.equal(await refusal({ user, db, ...range }), '')
  t.throws(() => live(replicator, { secret, devices: db }), /must be a sublevel/)
  t.throws(() => live(replicator, { secret, origins: ['https://example.com/'] }), /array of origins/)
  t.ok(await mirror(local, url, { user: '', mutators: counting }).catch(error => error) instanceof TypeError)
  t.match(await (await synced({ mutators: undefined })).mutate('add').catch(String), /needs the option 'mutators'/)

  const alone = new MemoryLevel()
  const eventual = EventualReplicator(alone, { consistency: 'eventual' })
  defer(t, () => alone.close())
  t.equal(await errorCode(() => live(eventual, { secret, devices: alone.sublevel('devices') })), 'LEVEL_NOT_SUPPORTED')
})

async function listen (t: Test, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => { server.close().closeAllConnections() })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('the examples of the manual', { timeout }, async (t) => {
  const page = manual('docs/live.md')
  const { client } = await servedCluster(t)
  const mutators = await page.run('mutators', {}, 'mutators')
  const app = express().use((request, _, next) => { Object.assign(request, { user: { id: 'ann' } }); next() })
  const stock = await page.run<MemoryLevel<string, number>>('offline server', { app, connect: () => client(), live, mutators, process: { env: { LIVE_SECRET: secret } } }, 'stock')
  await stock.put('milk', 1)
  // Somebody else takes the last milk before the page's mutation arrives.
  const origin = await listen(t, createServer(async (request, response) => {
    if (request.method === 'POST') await stock.put('milk', 0)
    app(request, response)
  }))
  const told: string[] = []
  const tell = (text: string) => told.push(text)
  let shown: any
  const { copy, take } = await page.run<{ copy: Copy<string, any>, take: any }>('offline page', {
    BrowserLevel: function (_: string, options: object) { return new MemoryLevel(options) },
    mirror: (db: MemoryLevel, path: string, options: never) => mirror(db, origin + path, options),
    collection,
    copyState,
    me: { id: 'ann' },
    render: (view: object) => { shown = view },
    mutators,
    tell
  }, '{ copy, take }')
  defer(t, () => copy.close())
  await copy.sync()
  await take('eggs')
  t.deepEqual(told.splice(0), ['sold out'], 'the page itself refuses')
  await take('milk')
  await eventually(() => shown.rejected.length > 0)
  t.deepEqual([shown.keys, shown.values, shown.pending, shown.rejected[0].reason], [['milk'], [0], [], 'sold out'])
  const reference = manual('docs/reference/live.md')
  await reference.run('outbox', { copy, tell })
  t.deepEqual([told, await settled(copy)], [['Could not take milk: sold out'], []])
  await reference.run('cancel', { copy, id: 'decided', tell })
  t.equal(told[1], 'Too late to cancel')
})

type Handler = (request: any, response: any) => void

const servers: Record<string, (t: Test, handle: Handler) => Promise<string>> = {
  'node:http': (t, handle) => listen(t, createServer(handle)),
  Express: (t, handle) => listen(t, createServer(express().use(express.urlencoded()).all('/', handle))),
  'express.json()': (t, handle) => listen(t, createServer(express().use(express.json()).all('/', handle))),
  'express.raw()': (t, handle) => listen(t, createServer(express().use(express.raw({ type: '*/*' })).all('/', handle))),
  Fastify (t, handle) {
    const app = Fastify({ forceCloseConnections: true }).route({ method: ['GET', 'POST'], url: '/', handler: handle })
    t.teardown(async () => { await app.close() })
    return app.listen({ host: '127.0.0.1', port: 0 })
  }
}

for (const [name, start] of Object.entries(servers)) {
  test(`${name}: arguments arrive unchanged, and a large body is refused`, { timeout }, async (t) => {
    const mutators: Mutators = { note (tx, args) { tx.put('note', args) } }
    const { stock, streams, local, errors } = createShop(t)
    const url = await start(t, (request, response) => { streams.serve(request, response, { user: 'ann', db: stock, mutators }) })
    const copy = await mirror(local, url, { user: 'ann', mutators })
    defer(t, () => copy.close())
    await copy.sync()
    const text = '{"__proto__":{"a":"😀"}}'
    await copy.mutate('note', JSON.parse(text))
    t.deepEqual([await settled(copy), JSON.stringify(await stock.get('note')), errors], [[], text, []])
    const body = JSON.stringify(['x'.repeat(70_000)])
    t.equal((await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).status, 413)
  })
}

const negotiations: Array<[string, (request: express.Request) => boolean, number]> = [
  ['negotiates Accept', request => request.accepts('json', 'text/event-stream') === 'text/event-stream', 500],
  ...[200, 404, 406].map((status): typeof negotiations[number] =>
    [`answers ${status} unless Accept is exact`, request => request.headers.accept === 'text/event-stream', status])
]

for (const [name, wantsStream, otherwise] of negotiations) {
  test(`a page recovers from a failed push behind a route that ${name}`, { timeout }, async (t) => {
    const mutators: Mutators = { async count (tx) { tx.put('count', (await tx.get('count') ?? 0) + 1) } }
    const { stock, streams, local } = createShop(t)
    const pushStatuses: number[] = []
    const url = await listen(t, createServer(express().all('/', (request, response) => {
      const status = wantsStream(request) ? request.method === 'POST' && pushStatuses.pop() : otherwise
      if (status) response.status(status).json([])
      else streams.serve(request, response, { user: 'ann', db: stock, mutators })
    })))
    const copy = await mirror(local, url, { user: 'ann', mutators })
    defer(t, () => copy.close())
    await copy.sync()
    await copy.mutate('count')
    await settled(copy)
    pushStatuses.push(502)
    await copy.mutate('count')
    t.deepEqual([await settled(copy), await stock.get('count'), pushStatuses], [[], 2, []])
    await stock.put('news', 1)
    await copy.sync()
    t.ok(await copy.db.has('news'))
  })
}
