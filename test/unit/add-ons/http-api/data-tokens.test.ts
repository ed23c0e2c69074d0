import { once } from 'node:events'
import { request } from 'node:http'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { adminLimits, TOKEN_HEADER } from '../../../../lib/add-ons/http-api/protocol.ts'
import { routes } from '../../../../lib/add-ons/http-api/routes.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { serve, TOKEN } from '../../../support/admin.ts'
import { defer, eventually } from '../../../support/toolkit.ts'

const timeout = 60_000
const [all, reader, shop] = ['the-token-of-all-data', 'the-token-of-a-reader', 'the-token-of-the-shop']
const dataTokens = [{ token: all }, { token: reader, readOnly: true }, { token: shop, sublevel: 'shop' }]

async function start (t: Test) {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db, { logger: { debug () {}, info () {}, warn () {}, error () {} } })
  defer(t, () => db.close())
  const node = await serve(t, monitor(replicator, { adminToken: TOKEN, dataTokens }))
  await replicator.ready()
  const open = (token: string, route: string, body: object): Promise<Response> =>
    fetch(`http://${node}/admin/${route}`, { method: 'POST', headers: { [TOKEN_HEADER]: token }, body: JSON.stringify(body) })
  async function call (token: string, route: string, body: object): Promise<[number, any]> {
    const response = await open(token, `${route}?reply=json`, body)
    return [response.status, await response.json()]
  }
  return { db, replicator, node, open, call }
}

test('a data token is refused on each route but those named here', { timeout }, async (t) => {
  const { call, replicator } = await start(t)
  const [reads, writes] = [['get', 'scan', 'watch', 'token', 'tables', 'row', 'find', 'counts', 'job', 'jobs', 'schedules', 'snapshot'], ['put', 'del', 'clear', 'write']]
  // A route that is added without a thought of tokens.
  Object.assign(routes, { future: routes.members })
  defer(t, () => { delete (routes as Record<string, unknown>).future })
  for (const [token, allowed] of [[all, [...reads, ...writes]], [shop, [...reads, ...writes]], [reader, reads], [TOKEN, Object.keys(routes)]] as const) {
    // No route knows this field, so one that admits the token answers 400, and has no effect.
    const statuses = await Promise.all(Object.keys(routes).map(async route => [route, (await call(token, route, { unknown: 1 }))[0]]))
    t.deepEqual(statuses, Object.keys(routes).map(route => [route, allowed.includes(route) ? 400 : 403]), token)
  }
  for (const wrong of [null, [null], [{ token: 'short' }], [{ token: TOKEN }], [{ token: all }, { token: all }], [{ token: all, sublevel: '' }], [{ token: all, sublevel: [] }], [{ token: all, readonly: true }]]) {
    t.throws(() => monitor(replicator, { adminToken: TOKEN, dataTokens: wrong as never }), TypeError, JSON.stringify(wrong))
  }
})

test('no range or key leaves the sublevel of a token', { timeout }, async (t) => {
  const { db, call, open } = await start(t)
  const outside = ['', '!', '!shop', '!shop"', '!shops!a', 'a', 'ÿ'].map(key => [key, 'outside'] as const)
  const inside = ['', '!sub!a', 'a', 'ab', 'b']
  await db.batch(outside.map(([key, value]) => ({ type: 'put', key, value })))
  const watch = (await open(shop, 'watch', {})).body!.pipeThrough(new TextDecoderStream()).getReader()
  let watched = (await watch.read()).value!
  await db.put('a', 'outside')
  t.deepEqual(await call(shop, 'put', { entries: inside.map(key => ({ key, value: 'inside' })) }), [200, { written: 5 }])
  while (!watched.includes('"b"') || !watched.endsWith('\n')) watched += (await watch.read()).value!
  await watch.cancel()
  t.deepEqual(watched.split('\n').filter(Boolean).flatMap(line => JSON.parse(line).changes.map(({ key }: any) => key)), inside)

  const holds: Record<string, (key: string, bound: string) => boolean> = {
    prefix: (key, bound) => key.startsWith(bound), gt: (a, b) => a > b, gte: (a, b) => a >= b, lt: (a, b) => a < b, lte: (a, b) => a <= b
  }
  const bounds = Object.keys(holds).flatMap(name => ['', 'a', 'ÿ'].map(key => [name, key] as const))
  for (const [i, one] of bounds.entries()) {
    const other = bounds[(i * 7 + 4) % bounds.length]!
    for (const range of [Object.fromEntries([one]), Object.fromEntries([one, other])]) {
      const wanted = inside.filter(key => Object.entries(range).every(([name, bound]) => holds[name]!(key, bound)))
      t.deepEqual((await call(shop, 'scan', range))[1].entries, wanted.map(key => ({ key, value: 'inside' })), JSON.stringify(range))
    }
  }
  t.deepEqual(await call(shop, 'get', { keys: ['a', 'ÿ'] }), [200, { values: ['inside', null] }])
  t.deepEqual(await call(shop, 'scan', { sublevel: 'sub' }), await call(all, 'scan', { sublevel: ['shop', 'sub'] }))
  const [status, { error }] = await call(shop, 'del', { key: 'a', ifValue: 'outside' })
  t.deepEqual([status, error.key, error.outcome], [409, 'a', 'aborted'])
  for (const token of [all, shop]) await call(token, 'put', { idempotencyKey: 'same', entries: [{ key: 'a', value: token === all ? 'outside' : 'again' }] })
  t.equal(await db.get('!shop!a'), 'again', 'each sublevel has idempotency keys of its own')
  t.deepEqual(await call(shop, 'del', { key: 'a' }), [200, {}])
  for (const range of [{}, { prefix: '' }, { gt: '' }, { sublevel: 'sub' }]) t.equal((await call(shop, 'clear', range))[0], 400)
  t.deepEqual(await call(shop, 'clear', { all: true }), [200, { deleted: 4 }])
  t.deepEqual(await db.iterator().all(), outside)
})

test('the status of a whole reply, and the limits of each token', { timeout }, async (t) => {
  const { db, call, open, replicator } = await start(t)
  const put = (entry: object, more = {}) => call(all, 'put', { entries: [{ key: 'k', value: 'v', ...entry }], ...more })
  t.equal((await put({}, { idempotencyKey: 'one' }))[0], 200)
  t.equal((await put({ value: 'other' }, { idempotencyKey: 'one' }))[0], 409)
  t.equal((await put({ ifValue: 'v' }, { ifAbsent: true }))[0], 400)
  t.equal((await put({ key: { base64: '///////////+' } }))[0], 400)
  t.equal((await call(all, 'watch', {}))[0], 400)
  t.equal(await db.get('k'), 'v')

  const before = { ...adminLimits }
  defer(t, () => { Object.assign(adminLimits, before) })
  Object.assign(adminLimits, { wholeReplyLength: 20, dataRequests: 1 })
  t.equal((await call(all, 'scan', {}))[0], 413)
  const watch = await open(reader, 'watch', {})
  const statuses = await Promise.all([reader, all, TOKEN].map(async token => (await call(token, 'get', { keys: [] }))[0]))
  t.deepEqual(statuses, [429, 200, 200], 'a greedy token harms only itself')
  await watch.body!.cancel()
  await eventually(async () => (await call(reader, 'get', { keys: [] }))[0] === 200)
  await replicator.close()
  t.equal((await call(all, 'get', { keys: ['k'] }))[0], 503)
})

test('unread replies and unfinished bodies count against the memory of their token alone', { timeout }, async (t) => {
  const { db, node, call, open } = await start(t)
  const before = { ...adminLimits }
  defer(t, () => { Object.assign(adminLimits, before) })
  Object.assign(adminLimits, { dataTokenBytes: 1000, smallRequestBytes: 1000 })
  // The first is more than the buffers of a socket take.
  await db.batch([{ type: 'put', key: 'large', value: 'x'.repeat(15e6) }, { type: 'put', key: 'medium', value: 'x'.repeat(2000) }])
  const statusOf = async (token: string, key: string) => (await call(token, 'get', { keys: [key] }))[0]
  function begin (route: string) {
    return request(`http://${node}/admin/${route}`, { method: 'POST', agent: false, headers: { [TOKEN_HEADER]: all } }).on('error', () => {})
  }
  const unread = (route: string) => begin(route).on('response', () => {}).end('{"keys":["large"]}')
  const unfinished = () => { const sent = begin('put'); sent.write(' '.repeat(2000)); return sent }
  for (const hold of [() => unread('get'), () => unread('get?reply=json'), unfinished]) {
    const held = hold()
    if (hold !== unfinished) await once(held, 'response')
    await eventually(async () => await statusOf(all, 'x'.repeat(2000)) === 429)
    t.deepEqual([await statusOf(all, 'medium'), await statusOf(all, 'none'), await statusOf(reader, 'medium')], [429, 200, 200])
    t.match(await (await open(all, 'scan', { prefix: 'm' })).text(), /^\s*\{"error":\{"code":"LEVEL_QUEUE_FULL"/)
    held.destroy()
    await eventually(async () => await statusOf(all, 'medium') === 200)
  }

  const [response] = await once(unread('get?reply=json'), 'response')
  t.equal(await statusOf(all, 'medium'), 429)
  await once(response.resume(), 'end')
  await eventually(async () => await statusOf(all, 'medium') === 200)
  Object.assign(adminLimits, { stallMs: 1000 })
  await once(unread('get?reply=json'), 'response')
  // Nobody reads this reply, so the node closes it.
  await eventually(async () => await statusOf(all, 'medium').catch(() => null) === 200)
})

test('the reads of one token take turns, and hold up no other token', { timeout }, async (t) => {
  const { db, call } = await start(t)
  const [get, snapshot] = [db.get.bind(db), db.snapshot.bind(db)]
  let [requests, reads, proceed] = [0, 0, () => {}]
  const blocked = new Promise<void>(resolve => { proceed = resolve })
  Object.assign(db, {
    snapshot () { requests++; return snapshot() },
    async get (key: Buffer, options: object) {
      if (String(key) !== 'slow') return await get(key as never, options)
      reads++
      await blocked
      throw new Error('EIO')
    }
  })
  const burst = Array.from({ length: 6 }, () => call(reader, 'get', { keys: ['slow'] }))
  await eventually(() => requests >= burst.length)
  t.equal((await call(all, 'get', { keys: ['other'] }))[0], 200)
  t.equal(reads, adminLimits.dataTokenReads)
  proceed()
  t.deepEqual((await Promise.all(burst)).map(([status]) => status), burst.map(() => 503), 'a failed read ends its turn')
})

test('the idempotency keys of the route write belong to the sublevel of a token', { timeout }, async (t) => {
  const { call } = await start(t)
  const request = { operations: [{ type: 'add', queue: 'mails', payload: 'hello' }], idempotencyKey: 'same' }
  for (const token of [all, shop]) {
    t.equal((await call(token, 'write', request))[1].results?.length, 1, token)
    t.deepEqual(await call(token, 'write', request), [200, { repeated: true }])
  }
})
