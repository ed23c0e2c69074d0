import { readFileSync } from 'node:fs'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import express from 'express'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Copy } from '../../../../lib/add-ons/live/client/index.ts'
import { collection, copyState, mirror, purge } from '../../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { manual } from '../../../support/toolkit.ts'
import { allReady, createTrio, rejection, Switchboard, written } from '../../replicator/trio.ts'
import type { Fetch } from './support.ts'
import { bytesOf, createSite, eventsOf, fetchOf, fill, open, poll, positionsIn, secret, until, url } from './support.ts'

const timeout = 60_000
const offline: Fetch = async () => { throw new Error('offline') }
const sse = { headers: { 'content-type': 'text/event-stream' } }
const opening = (format = 1): string => `data: {"type":"open","format":${format},"user":"ann","resumed":true,"heartbeatMs":5}\n\n`

/** Each value that `complete` has had. */
function watchComplete (copy: Copy): boolean[] {
  const seen = [copy.complete]
  copy.addEventListener('change', () => { if (seen.at(-1) !== copy.complete) seen.push(copy.complete) })
  return seen
}

test('the examples of the manual', { timeout }, async (t) => {
  const page = readFileSync('docs/live.md', 'utf8')
  const run = async (name: string, scope: object, result: string): Promise<any> => {
    const code = new RegExp(`<!-- runs: ${name} -->\n\`\`\`js\n(.*?)\`\`\``, 's').exec(page)?.[1]?.replaceAll(/^import .*/gm, '')
    const module = `export default async ({ ${Object.keys(scope).join(', ')} }) => {\n${code}\nreturn ${result} }`
    return await (await import(`data:text/javascript,${encodeURIComponent(module)}`)).default(scope)
  }
  const { client } = await servedCluster(t)
  const app = express().use((request, _, next) => { Object.assign(request, { user: { id: 'ann' } }); next() })
  const todosOf = await run('server', { app, connect: () => client(), live, process: { env: { LIVE_SECRET: secret } } }, 'todosOf')
  app.put('/todos/milk', async (_, response) => { await todosOf('ann').put('milk', { litres: 2 }); response.end() })
  const server = app.listen(0, '127.0.0.1')
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  let shown = ''
  const copy = await run('page', {
    BrowserLevel: function (name: string, options: object) {
      t.equal(name, 'todos-ann', 'each user has a database')
      return new MemoryLevel(options)
    },
    mirror: (db: MemoryLevel, path: string, options: never) => mirror(db, origin + path, options),
    collection,
    copyState,
    me: { id: 'ann' },
    render: (...args: unknown[]) => { shown = JSON.stringify(args) }
  }, 'copy') as Copy
  t.deepEqual(await run('write', { copy, fetch: (path: string, init: object) => fetch(origin + path, init) }, 'milk'), { litres: 2 })
  await poll(() => shown === '[["milk"],[{"litres":2}],"live"]')
  await copy.close()
})

test('a reload shows the copy offline, but not to another user or for another path', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  await db.put('a', '1')
  const local = new MemoryLevel()
  await local.put('own', 'key')
  for (const [user, at, keys] of [['ann', 'http://localhost:1/live', ['a']], ['bob', url, []], ['ann', url + '?room=2', []]] as const) {
    const first = await open(t, local, 'ann', fetchOf(streams, { user: 'ann', db }))
    await first.sync()
    await first.close()
    const copy = await mirror(local, at, { user, fetch: offline })
    t.deepEqual([copy.status, copy.complete, await copy.db.keys().all()], ['syncing', keys.length > 0, keys])
    await copy.close()
  }
  await purge(local)
  t.deepEqual(await local.keys().all(), ['own'])
})

test('sync() waits for a write outside the range too, and concurrent calls share requests', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const fetch = fetchOf(streams, { user: 'ann', db, lt: 'm' })
  let requests = 0
  const copy = await open(t, new MemoryLevel(), 'ann', (url, init) => { requests++; return fetch(url, init) })
  await until(copy, () => copy.status === 'live')
  let changes = 0
  copy.addEventListener('change', () => { changes++ })
  await db.put('x', '1')
  await Promise.all(Array.from({ length: 100 }, () => copy.sync()))
  t.deepEqual([requests, changes, copy.status], [2, 0, 'live'])

  const away = await open(t, new MemoryLevel(), 'ann', offline)
  t.equal((await rejection(away.sync({ signal: AbortSignal.abort() })))?.code, 'LEVEL_ABORTED')
  const waiting = rejection(away.sync())
  await away.close()
  t.deepEqual([(await waiting)?.code, (await rejection(away.sync()))?.code], ['LEVEL_REPLICATOR_CLOSED', 'LEVEL_REPLICATOR_CLOSED'])
})

test('which answers are retried, and which empty the copy', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  await db.put('a', '1')
  const [lost, refused, broken] = [['syncing', 'LEVEL_CONNECTION_LOST', 1], ['failed', 'LEVEL_UNAUTHORIZED', 0], ['syncing', 'LEVEL_PROTOCOL_ERROR', 1]]
  const status = (status: number): Fetch => async () => new Response(null, { status })
  const silent = (text: string): Fetch => async () => new Response(new ReadableStream({ start (controller) { controller.enqueue(Buffer.from(text)) } }), sse)
  const cases: Record<string, [Fetch, unknown]> = {
    ...Object.fromEntries([408, 429, 500, 503].map(code => [code, [status(code), lost]])),
    ...Object.fromEntries([401, 403].map(code => [code, [status(code), refused]])),
    404: [status(404), broken],
    410: [status(410), ['failed', 'LEVEL_PROTOCOL_ERROR', 1]],
    offline: [offline, lost],
    'no answer': [() => new Promise(() => {}), lost],
    silence: [silent(opening()), lost],
    'another user': [fetchOf(streams, { user: 'bob', db }), refused],
    'a login page': [async () => new Response('<html>'), broken],
    'another format': [silent(opening(2)), broken],
    'another stream': [silent('data: hello\n\n'), broken]
  }
  for (const [name, [fetch, wanted]] of Object.entries(cases)) {
    const local = new MemoryLevel()
    const first = await open(t, local, 'ann', fetchOf(streams, { user: 'ann', db }))
    await first.sync()
    await first.close()
    const copy = await open(t, local, 'ann', fetch, /silence|no answer/.test(name) ? { timeoutMs: 5 } : {})
    await until(copy, () => copy.error !== null)
    t.deepEqual([copy.status, copy.error?.code, (await bytesOf(local.sublevel('live'))).length], wanted, name)
    await copy.close()
  }
})

test('a copy that has never had a stream fails once each URL has given a wrong answer', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const good = fetchOf(streams, { user: '', db })
  let asked: string[] = []
  const fetch: Fetch = async (url, init) => {
    asked.push(url)
    return url.endsWith('good') && asked.length > 1 ? await good(url, init) : new Response(null, { status: 404 })
  }
  for (const [names, wanted] of [[['a'], 'failed'], [['a', 'b'], 'failed'], [['good', 'also-good'], 'live']] as const) {
    asked = []
    const copy = await mirror(new MemoryLevel(), names.map(name => `${url}/${name}`), { user: '', fetch })
    await until(copy, () => copy.status !== 'syncing')
    t.deepEqual([copy.status, asked.length], [wanted, names.length], names.join())
    await copy.close()
  }
})

test('a URL that answers 410 is not asked again, and the copy fails with the last one', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const good = fetchOf(streams, { user: 'ann', db })
  const gone = new Set<string>()
  const refused: string[] = []
  let current = ''
  const fetch: Fetch = async (url, init) => {
    current = url
    if (!gone.has(url)) return await good(url, init)
    refused.push(url)
    return new Response(null, { status: 410 })
  }
  const copy = await mirror(new MemoryLevel(), [`${url}/a`, `${url}/b`], { user: 'ann', fetch })
  t.teardown(() => copy.close())
  await copy.sync()
  gone.add(current)
  await copy.sync()
  t.equal(copy.status, 'live', 'the other URL serves it')
  streams.end('ann')
  await until(copy, () => copy.status === 'syncing')
  await copy.sync()
  gone.add(current)
  await rejection(copy.sync())
  t.deepEqual([copy.status, copy.error?.code, refused], ['failed', 'LEVEL_PROTOCOL_ERROR', [...gone]])
})

test('the recipe for a token keeps the copy through an expiry, and empties it at a logout', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  await db.put('a', '1')
  const local = new MemoryLevel()
  const tokenAnswers = [503, 200, 401]
  let valid = 'first'
  const fetch = async (path: string, init: RequestInit): Promise<Response> => {
    if (path === '/token') return Response.json({ token: valid }, { status: tokenAnswers.shift() as number })
    const request = new Request(path, init)
    if (request.headers.get('authorization') !== `Bearer ${valid}`) return new Response(null, { status: 401 })
    return await streams.response(request, { user: 'ann', db })
  }
  const copy = await manual('docs/live.md').run<Copy>('token', {
    mirror: (db: MemoryLevel, _: string, options: never) => mirror(db, url, options),
    local,
    me: { id: 'ann' },
    token: valid,
    fetch
  }, 'copy')
  await copy.sync()
  const seen = watchComplete(copy)
  valid = 'second'
  await copy.sync()
  t.deepEqual([seen, await copy.db.get('a'), tokenAnswers], [[true], '1', [401]], 'also while no token can be had')
  valid = 'none'
  t.equal((await rejection(copy.sync()))?.code, 'LEVEL_UNAUTHORIZED')
  t.deepEqual(await bytesOf(local.sublevel('live')), [])
})

test('every tab learns that a proxy buffers, with the code of the error', { timeout }, async (t) => {
  const cases: Array<[Fetch, RegExp]> = [
    [async () => new Response(new ReadableStream(), sse), /after the headers: a proxy buffers the stream$/],
    [() => new Promise(() => {}), /the server is away, or a proxy buffers the stream$/]
  ]
  for (const [fetch, message] of cases) {
    const local = new MemoryLevel()
    const tabs = [await open(t, local, 'ann', fetch, { timeoutMs: 20 }), await open(t, local, 'ann', fetch)]
    for (const copy of tabs) {
      await until(copy, () => message.test(String(copy.error?.message)))
      t.equal(copy.error?.code, 'LEVEL_CONNECTION_LOST')
    }
  }
})

test('a request that is turned away is told when to come back', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const answer = async (method: string): Promise<unknown> => {
    const { status, headers } = await fetchOf(streams, { user: '', db })(url, { method, headers: {} })
    return [status, headers.get('retry-after') ?? headers.get('allow')]
  }
  t.deepEqual([await answer('HEAD'), await answer('POST'), streams.size], [[200, null], [405, 'GET, HEAD'], 0])
  streams.close()
  t.deepEqual(await answer('GET'), [503, '5'])
})

test('pauses are random and grow to a limit, and each failure takes the next URL', { timeout }, async (t) => {
  const [pauses, asked] = [[] as number[], [] as string[]]
  const original = setTimeout
  const restore = (): void => { globalThis.setTimeout = original }
  t.teardown(restore)
  const timeoutMs = 1e6
  globalThis.setTimeout = ((fn: () => void, ms: number) => ms === timeoutMs ? original(fn, ms) : original(fn, 0, pauses.push(ms))) as never
  const copy = await mirror(new MemoryLevel(), [url + '1', url + '2'], { user: '', timeoutMs, fetch: (url, init) => { asked.push(url); return offline(url, init) } })
  await until(copy, () => pauses.length >= 40)
  await copy.close()
  restore()
  t.ok(pauses.every((ms, i) => ms <= Math.min(15_000, 500 * 2 ** i)) && pauses.some(ms => ms > 5000))
  t.equal(new Set(pauses).size, pauses.length)
  t.ok(asked.every((each, i) => each !== asked[i - 1]))
})

test('mirrors of one database share a connection, take over, and give way', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const local = new MemoryLevel()
  const fetch = fetchOf(streams, { user: 'ann', db })
  const [a, b, c] = await Promise.all([open(t, local, 'ann', fetch), open(t, local, 'ann', fetch), open(t, local, 'ann', fetch)])
  await db.put('k', '1')
  await c.sync()
  t.deepEqual([await c.db.get('k'), c.status], ['1', 'live'])
  await poll(() => streams.size === 1)
  const synced = c.sync()
  await a.close()
  await synced
  await db.put('k', '2')
  await until(c, async () => await c.db.get('k') === '2')

  const bob = await open(t, local, 'bob', offline)
  t.deepEqual([b.status, c.status, c.error?.code, await bob.db.keys().all()], ['failed', 'failed', 'LEVEL_REPLICATOR_CLOSED', []])
  t.equal((await rejection(c.db.get('k')))?.code, 'LEVEL_DATABASE_NOT_OPEN', 'they cannot read what comes next')
  const other = await open(t, local.sublevel('other'), 'ann', fetch)
  await purge(local)
  await other.sync()
  t.deepEqual([bob.status, other.status], ['failed', 'live'], 'a sublevel is a database of its own')
  await local.close()
  t.deepEqual([other.status, other.error], ['closed', null])
  await poll(() => streams.size === 0)
})

test('a follower does not stay live when the leader is frozen', { timeout }, async (t) => {
  const { db, streams } = createSite(t, { heartbeatMs: 20 })
  const local = new MemoryLevel()
  const fetch = fetchOf(streams, { user: 'ann', db })
  await open(t, local, 'ann', fetch, { timeoutMs: 100 })
  const follower = await open(t, local, 'ann', fetch)
  await follower.sync()
  const [insides, batch] = [local as any, (local as any)._batch.bind(local)]
  const thawed = until(follower, () => follower.status === 'syncing' && isFrozen)
  let isFrozen = false
  insides._batch = async (...args: unknown[]) => { isFrozen = true; await thawed; await batch(...args) }
  await db.put('k', '1')
  await until(follower, () => follower.db.has('k'))
  t.ok(isFrozen)
})

test('a client that the log leaves behind, while it is connected or away, gets a new copy', { timeout }, async (t) => {
  const { db, replicator, streams } = createSite(t, {}, { logBytesMax: 65_536 })
  const ann = db.sublevel('ann')
  await fill(ann, 'old', 10)
  const fetch = fetchOf(streams, { user: 'ann', db: ann })
  let held = Promise.resolve()
  let requests = 0
  const slow: Fetch = async (url, init) => {
    requests++
    const response = await fetch(url, init)
    return new Response(response.body?.pipeThrough(new TransformStream({ async transform (chunk, to) { await held; to.enqueue(chunk) } })), response)
  }
  const local = new MemoryLevel()
  const [connected, away] = [await open(t, new MemoryLevel(), 'ann', slow), await open(t, local, 'ann', fetch)]
  await Promise.all([connected, away].map(copy => until(copy, () => copy.status === 'live')))
  await away.close()
  const seen = watchComplete(connected)
  let release = (): void => {}
  held = new Promise(resolve => { release = resolve })
  for (let i = 0; i < 20; i++) await ann.put('old000', String(i))
  await ann.clear()
  await fill(ann, 'new', 10)
  for (const { applied } = replicator.stats(); replicator.stats().logStart <= applied + 1;) await db.put('other', 'x'.repeat(10_000))
  release()
  await until(connected, () => seen.length === 3)
  t.deepEqual([await bytesOf(connected.db), connected.status, requests], [await bytesOf(ann), 'live', 1])
  const back = await open(t, local, 'ann', fetch)
  await back.sync()
  t.deepEqual(await bytesOf(back.db), await bytesOf(ann))
})

test('a write that recover() has lost leaves the copy', { timeout }, async (t) => {
  const board = new Switchboard()
  const trio = createTrio(t, { minConsensus: 1, failureTimeoutMs: 400 }, board)
  await allReady(trio)
  const [a, b, c] = trio
  await written(a.db, 'kept', '1')
  await c.replicator.sync()
  board.unplug(3)
  await written(a.db, 'lost', '1')
  let fetch = fetchOf(live(a.replicator, { secret }), { user: '', db: a.db })
  const copy = await open(t, new MemoryLevel(), '', (url, init) => fetch(url, init))
  await copy.sync()
  const seen = watchComplete(copy)
  t.deepEqual(await copy.db.keys().all(), ['kept', 'lost'])
  await Promise.all([a.db.close(), b.db.close()])
  await c.replicator.recover([c.replicator.stats().id as string])
  fetch = fetchOf(live(c.replicator, { secret }), { user: '', db: c.db })
  await copy.sync()
  t.deepEqual([await copy.db.keys().all(), seen], [['kept'], [true, false, true]])
})

test('keys too long for a position, a store that fails, and wrong arguments', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  await fill(db, 'k'.repeat(20_000), 3)
  const positions = positionsIn(await eventsOf(fetchOf(streams, { user: '', db })))
  t.deepEqual(positions.map(position => position !== ''), [false, false, true], 'it would not fit into a header')
  const local = new MemoryLevel()
  const copy = await open(t, local, '', fetchOf(streams, { user: '', db }))
  await copy.sync()
  t.equal((await copy.db.keys().all()).length, 3)
  const full = new Error('over the quota')
  Object.assign(local, { _batch: async () => { throw full } })
  await db.put('a', '1')
  await until(copy, () => copy.status === 'failed')
  t.equal(copy.error, full)
  t.equal(await rejection(mirror(local, url, { user: 'bob', fetch: offline })), full)

  const user = ''
  for (const args of [
    [{}, url, { user }], [local, [], { user }], [local, undefined, { user }], [local, '/relative', { user }], [local, url],
    [local, url, { user: 1 }], [local, url, { user, headers: {} }], [local, url, { user, fetch: 1 }], [local, url, { user, renew: 1 }], [local, url, { user, timeoutMs: 0 }]
  ]) t.match(String(await rejection(mirror(...args as Parameters<typeof mirror>))), /^(Type|Range)Error/)
})

test("a stream is read while earlier changes are stored, and a browser's error gets a code", { timeout: 30_000 }, async (t) => {
  const { db, streams } = createSite(t)
  const local = new MemoryLevel<string, string>()
  let chunks = 0
  const copy = await open(t, local, 'ann', async (...args) => {
    const response = await fetchOf(streams, { user: 'ann', db })(...args)
    const reader = response.body!.getReader()
    // Like WebKit's, this body gives a chunk only to a reader that waits.
    const body = new ReadableStream({
      async pull (controller) {
        const { done, value } = await reader.read()
        chunks++
        done ? controller.close() : controller.enqueue(value)
      },
      cancel: () => reader.cancel()
    }, { highWaterMark: 0 })
    return new Response(body, response)
  })
  await copy.sync()
  let fail: ((error: unknown) => void) | undefined
  local.batch = (() => new Promise((_resolve, reject) => { fail = reject })) as any
  for (let i = 0; i < 4; i++) {
    const before = chunks
    await db.put(`key ${i}`, 'v')
    await poll(() => chunks > before && fail !== undefined)
  }
  const full = new DOMException('', 'QuotaExceededError')
  fail!(full)
  await until(copy, () => copy.status === 'failed')
  t.deepEqual([copy.error?.code, copy.error?.name], ['LEVEL_STORE_FAILED', 'QuotaExceededError'])
  t.equal(copy.error, full)
  t.match(full.message, /storage quota: free some space/)
})

test('sync() is not answered by a response that predates it', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const fetch = fetchOf(streams, { user: 'ann', db })
  await db.put('key', 'old')
  const stale = (await eventsOf(fetch)).map(event => `data: ${JSON.stringify(event)}\n\n`).join('')
  const held: Array<(response: Response) => void> = []
  const copy = await open(t, new MemoryLevel(), 'ann', async (...args) => {
    if (held.length === 0) return await new Promise(resolve => { held.push(resolve) })
    await delay(20)
    return await fetch(...args)
  })
  await poll(() => held.length > 0)
  await db.put('key', 'new')
  const synced = copy.sync()
  await delay(20)
  held[0]?.(new Response(stale, sse))
  await synced
  t.equal(await copy.db.get('key'), 'new')
})

test('copy.db refuses writes', { timeout }, async t => {
  const { db, streams } = createSite(t)
  await db.put('a', '1')
  const copy = await open(t, new MemoryLevel(), '', fetchOf(streams, { user: '', db }))
  await copy.sync()
  for (const level of [copy.db, copy.db.sublevel('nested')]) {
    const writes = [
      () => level.put('b', '2'), () => level.del('a'), () => copy.db.clear(),
      () => level.batch([{ type: 'del', key: 'a' }]), () => level.batch().del('a').write()
    ]
    await level.open()
    for (const write of writes) t.equal(await write().catch((error: { code: string }) => error.code), 'LEVEL_NOT_SUPPORTED', String(write))
  }
  t.deepEqual(await copy.db.iterator().all(), [['a', '1']])
})
