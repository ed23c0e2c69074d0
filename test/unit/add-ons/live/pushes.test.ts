/** Offline writes behind proxies and middleware, from restored profiles, and from hostile users. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import test from 'tape'
import type { Answer, Call } from '../../../../lib/add-ons/live/format.ts'
import type { MutatorContext, Mutators } from '../../../../lib/add-ons/live/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'
import { backUp, counting, createShop, hurry, json, offline, settled } from './shop.ts'
import type { Fetch } from './support.ts'
import { fetchOf, secret, url } from './support.ts'

const timeout = 60_000
const headers = { 'content-type': 'application/json' }
const registration = { user: 'ann', device: null, mutations: [] }
const noting: Mutators<MutatorContext> = {
  ...counting,
  note (tx, text) { tx.put('note', text) },
  no (tx, reason = 'no', server) { if (server) tx.reject(reason) }
}

/** A proxy that answers a push of more than `bytes` by itself. */
function limited (fetch: Fetch, status: number, bytes = 0): Fetch {
  return async (url, init) => String(init.body ?? '').length > bytes ? new Response(null, { status }) : await fetch(url, init)
}

async function answerTo (fetch: Fetch, push: object): Promise<Answer> {
  const reader = (await fetch(url, { method: 'POST', headers, body: JSON.stringify(push) })).body?.getReader()
  let text = ''
  while (!text.includes('\n')) text += Buffer.from((await reader?.read())?.value as Uint8Array).toString()
  await reader?.cancel()
  return JSON.parse(text.slice('data: '.length))
}

for (const status of [401, 403, 405, 410, 413, 503]) {
  test(`while pushes get ${status}, all tabs read, and learn why their writes wait`, { timeout }, async (t) => {
    const { stock, line, direct, open, synced } = createShop(t)
    const before = await synced()
    await before.mutate('add')
    await settled(before)
    line.fetch = limited(direct, status)
    await before.mutate('add')
    await eventually(() => before.error)
    await before.close()

    const tabs = [await open(), await open()]
    await stock.put('count', 10)
    for (const copy of tabs) {
      await eventually(async () => await copy.db.get('count') === 11 && copy.status === 'live' && copy.error?.status === status)
      t.equal(copy.error?.code, status === 503 ? 'LEVEL_CONNECTION_LOST' : 'LEVEL_PROTOCOL_ERROR')
    }
    line.fetch = direct
    for (const copy of tabs) await copy.sync()
    await eventually(async () => await stock.get('count') === 11 && tabs.every(({ error }) => error === null))
  })
}

test('a page reads beside a push that waits, and takes its late answer', { timeout }, async (t) => {
  const { stock, line, direct, local, synced } = createShop(t)
  const copy = await synced({ timeoutMs: 10 * timeout })
  const held: Array<{ signal: AbortSignal, forward: () => Promise<Response>, answer: (response: Response) => void }> = []
  line.fetch = (url, init) => init.method !== 'POST'
    ? direct(url, init)
    : new Promise(resolve => held.push({ signal: init.signal as AbortSignal, forward: () => direct(url, init), answer: resolve }))
  const shown = new Set<number>()
  local.on('write', () => { void copy.db.get('count').then(count => shown.add(count), t.error) })
  let news = 0
  /** Resolves with the next push, once the page has read beside it. */
  const next = async (): Promise<typeof held[number]> => {
    const push = await eventually(() => held.shift())
    await stock.put('news', ++news)
    await eventually(async () => await copy.db.get('news') === news)
    await copy.sync()
    return push
  }
  await copy.mutate('add')
  let push = await next()
  push.answer(await push.forward())
  push = await next()
  t.deepEqual([copy.status, copy.error, await stock.has('count')], ['live', null, false], 'the late answer has given it a device')

  const response = await push.forward()
  await stock.put('news', ++news)
  t.deepEqual([await settled(copy), copy.status, copy.error], [[], 'live', null], 'the stream tells what the push has done')
  await eventually(async () => await copy.db.get('news') === news)
  push.answer(response)
  await eventually(() => push.signal.aborted)
  await copy.sync()
  t.deepEqual([[...shown], await copy.db.get('news')], [[1], news], 'nothing shows twice')

  const id = await copy.mutate('add')
  ;(await next()).answer(new Response(null, { status: 413 }))
  await eventually(() => copy.error?.status === 413)
  push = await eventually(() => held.shift())
  const cancelled = copy.cancel(id)
  await copy.sync()
  push.answer(new Response(null, { status: 413 }))
  t.deepEqual([await cancelled, await stock.get('count')], [true, 1], 'a late refusal leaves nothing in doubt')

  await copy.mutate('add')
  push = await next()
  await copy.close()
  t.ok(push.signal.aborted, 'close() ends the push')
})

test('pushes shrink to what a proxy takes, and a mutation that it never takes is rejected', { timeout }, async (t) => {
  const { stock, line, direct, open, synced } = createShop(t, noting)
  await (await synced()).close()
  line.fetch = offline
  const writer = await open()
  for (let i = 0; i < 40; i++) await (i === 20 ? writer.mutate('note', 'x'.repeat(1000)) : writer.mutate('add'))
  await writer.close()
  // The clock gains a second with each push.
  const now = Date.now
  let [pushes, bytes] = [0, 600]
  defer(t, () => { Date.now = now })
  Date.now = () => now() + 1000 * pushes
  line.fetch = (url, init) => {
    pushes += Number(init.method === 'POST')
    return limited(direct, 403, bytes)(url, init)
  }
  const copy = await open()
  hurry(copy)
  t.deepEqual([await settled(copy), await stock.iterator().all()], [['refused'], [['count', 39]]])
  t.equal((await copy.outbox()).rejected[0]?.args.length, 1000, 'the application gets its arguments back')

  bytes = 0
  const before = pushes
  await copy.mutate('add')
  await eventually(() => pushes > before + 30)
  line.fetch = direct
  t.deepEqual([await settled(copy), await stock.get('count')], [['refused'], 40], 'a proxy that takes no push at all rejects nothing')
})

test('a request that arrives late is not shown twice by a page that only reads', { timeout }, async (t) => {
  const { stock, line, direct, local, synced } = createShop(t)
  const copy = await synced()
  await copy.mutate('add')
  await settled(copy)
  let late: Parameters<Fetch> | undefined
  line.fetch = (url, { signal, ...init }) => {
    if (init.method !== 'POST') return direct(url, { signal: signal ?? null, ...init })
    late ??= [url, init]
    // The page keeps its GET for as long as it can.
    return Promise.resolve(new Response(null, { status: late[1] === init ? 504 : 429 }))
  }
  await copy.mutate('add')
  await eventually(() => copy.status === 'live' && copy.error?.status === 429)
  const shown = new Set<number>()
  local.on('write', () => { void copy.db.get('count').then(count => shown.add(count), t.error) })
  await (await direct(...late as Parameters<Fetch>)).body?.cancel()
  t.deepEqual([await settled(copy), [...shown], await stock.get('count')], [[], [2], 2])
})

test('cancel() takes a mutation back, or says that it is too late', { timeout }, async (t) => {
  const { stock, line, direct, synced } = createShop(t)
  const [copy, other] = [await synced(), await synced()]
  hurry(copy)
  const applied = await copy.mutate('add')
  await settled(copy)
  t.deepEqual([await copy.cancel(applied), await copy.cancel('no such id')], [false, false])

  line.fetch = limited(direct, 405)
  const ids = [await copy.mutate('add', 'a'), await copy.mutate('add', 'b'), await copy.mutate('add', 'b')] as const
  await eventually(() => copy.error)
  t.deepEqual([await other.cancel(ids[1]), await copy.cancel(ids[1]), await copy.db.get('b')], [true, true, 1], 'later ones run again without it')
  t.deepEqual([await copy.cancel(ids[0]), await copy.cancel(ids[2]), await copy.db.keys().all()], [true, true, ['count']])
  await eventually(() => copy.error === null)

  for (const hasArrived of [false, true]) {
    let isSent = false
    line.fetch = async (url, init) => {
      if (init.method === 'POST' && hasArrived) await (await direct(url, init)).body?.cancel()
      isSent ||= init.method === 'POST'
      if (!isSent) return await direct(url, init)
      throw new Error('Lost')
    }
    const id = await copy.mutate('add', 'doubt')
    await eventually(() => isSent)
    t.equal(await errorCode(other.cancel(id, { signal: AbortSignal.timeout(20) })), 'LEVEL_ABORTED', 'only a server can tell')
    t.deepEqual([await copy.db.has('doubt'), (await copy.outbox()).pending], [false, []])
    line.fetch = direct
    t.deepEqual([await other.cancel(id), await stock.has('doubt'), await copy.db.has('doubt')], [!hasArrived, hasArrived, hasArrived])
  }
  t.deepEqual([await stock.keys().all(), await copy.outbox()], [['count', 'doubt'], { pending: [], rejected: [] }])
})

test('an error that lasts rejects its mutation, and one that passes does not', { timeout }, async (t) => {
  const runs = { lasting: 0, passing: 0 }
  const { db, stock, errors, synced } = createShop(t, {
    ...counting,
    async exhausted (_, __, server) {
      const keys = server?.tx.keys()
      await keys?.all()
      await keys?.next()
    },
    async lasting (_, __, server) { if (server && ++runs.lasting) await server.tx.get('key', { db: closed }) },
    passing (tx, _, server) {
      if (server && ++runs.passing < 5) throw Object.assign(new Error('EIO'), { code: 'LEVEL_IO_ERROR' })
      tx.put('passed', true)
    }
  }, { mutatorRetryMs: 1 })
  const closed = db.sublevel('closed')
  await closed.close()
  const copy = await synced()
  hurry(copy)
  for (const name of ['exhausted', 'lasting', 'passing', 'add']) await copy.mutate(name)
  t.deepEqual([await settled(copy), await stock.keys().all(), runs], [['failed', 'failed'], ['count', 'passed'], { lasting: 5, passing: 5 }])
  t.deepEqual([...new Set(errors.map(error => (error as any).code))], ['LEVEL_ITERATOR_NOT_OPEN', 'LEVEL_DATABASE_NOT_OPEN', 'LEVEL_IO_ERROR'])
})

test('a read of `server.tx` that an outage holds up rejects no mutation', { timeout }, async (t) => {
  const { client, wires } = await servedCluster(t)
  const db = client()
  let runs = 0
  const mutators: Mutators<MutatorContext> = {
    async add (tx, _, server) {
      if (server && ++runs === 1) {
        for (const wire of wires) wire.hold('answers')
        setTimeout(() => { for (const wire of wires) wire.release('answers') }, 600)
        await server.tx.get('buyer')
      }
      tx.put('count', 1)
    }
  }
  const streams = live(db, { secret, devices: db.sublevel('devices'), mutatorTimeoutMs: 400, onError () {} })
  const stock = db.sublevel('stock', json)
  const copy = await createShop(t, mutators).synced({ fetch: fetchOf(streams, { user: 'ann', db: stock, mutators }) })
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count')], [[], 1])
})

test('a body that middleware has consumed is reported, with the remedy', { timeout }, async (t) => {
  const { stock, streams, errors } = createShop(t)
  const options = { user: 'ann', db: stock, mutators: counting }
  const server = createServer(async (request, response) => {
    await text(request)
    streams.serve(request, response, options)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => { server.close().closeAllConnections() })
  const init = { method: 'POST', headers, body: JSON.stringify(registration) }
  const request = new Request(url, init)
  await request.text()
  const responses = [await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, init), await streams.response(request, options)]
  t.deepEqual(responses.map(({ status }) => status), [500, 500])
  t.match(errors.join('\n'), /^TypeError.*consumed.*ctx\.req\.body.*\nTypeError.*consumed.*request\.clone\(\).*$/)
})

test('a restored profile counts nothing twice, and is told only what is known', { timeout }, async (t) => {
  for (const [before, written, wanted] of [[1, 105, 105], [0, 3, 0], [0, 2, 2]] as const) {
    const { stock, line, direct, local, open, synced } = createShop(t, noting)
    let copy = await synced()
    if (before > 0) await copy.mutate('add')
    await settled(copy)
    await copy.close()
    copy = await open({ fetch: offline })
    await copy.mutate('no')
    for (let i = 1; i < written; i++) await copy.mutate('add')
    await copy.close()
    const backups = [await backUp(local), await backUp(local)]
    line.fetch = direct
    await settled(copy = await open())
    if (wanted > 0) await copy.mutate('add')
    await settled(copy)
    const count = await stock.get('count')
    for (const backup of backups) {
      const reasons = await settled(copy = await open({}, backup))
      t.deepEqual([reasons, await stock.get('count')], [wanted === 0 ? ['no'] : Array(wanted).fill('unknown'), count], `${before} and ${written}`)
    }
    await copy.mutate('add')
    await settled(copy)
    t.equal(await stock.get('count'), count + 1, 'it goes on')
  }
})

test('nor does it count twice after the server has dropped its record', { timeout }, async (t) => {
  const { stock, devices, direct, local, open, synced } = createShop(t)
  await (await synced()).close()
  let copy = await open({ fetch: offline })
  await copy.mutate('add')
  await copy.close()
  const backup = await backUp(local)
  await settled(await open())
  const [key] = await devices.keys().all()
  await new Promise(resolve => setTimeout(resolve, 200))
  while (await devices.has(key as string)) await answerTo(direct, registration)
  // The age of the mutation is taken before the request, and that of the records after it.
  const now = Date.now
  defer(t, () => { Date.now = now })
  const frozen = now()
  Date.now = () => frozen
  copy = await open({}, backup)
  t.deepEqual([await settled(copy), await stock.get('count')], [['unknown'], 1])
  Date.now = now
  await copy.mutate('add')
  t.deepEqual([await settled(copy), await stock.get('count')], [['unknown'], 2])
})

test('what a hostile user can make the server write and hold for each byte', { timeout }, async (t) => {
  const mutators: Mutators = { y () {}, s (tx) { tx.reject('x'.repeat(20)) }, l (tx) { tx.reject('x'.repeat(200)) } }
  const { db, devices, direct } = createShop(t, mutators)
  let written = 0
  db.on('write', operations => { for (const { key, value } of operations) written += Buffer.byteLength(key) + Buffer.byteLength(value ?? '') })
  const measure = async (push: object & { device: string | null }): Promise<number[]> => {
    written = 0
    const { receipt } = await answerTo(direct, push)
    const held = Buffer.byteLength(await devices.get(`"ann"${(receipt as { device: string }).device}`) as string)
    return [written, held].map(bytes => Math.ceil(bytes / JSON.stringify(push).length))
  }
  const push = async (device: string, name: (n: number) => string): Promise<number[]> => {
    await answerTo(direct, { ...registration, claim: { device, done: 0, ageMs: 0 } })
    const mutations: Call[] = Array.from({ length: 100 }, (_, i) => ({ n: i + 1, id: 'a', name: name(i + 1) }))
    return await measure({ ...registration, device, mutations } as never)
  }
  // These are the figures of the manual. Each accepted mutation writes the rejections before it again.
  t.deepEqual(await measure(registration), [3, 2], 'a new device')
  t.deepEqual(await push('a', () => ''), [1, 1], 'no mutator')
  t.deepEqual(await push('b', () => 'y'), [3, 1], 'all accepted')
  t.deepEqual(await push('c', n => n <= 50 ? 's' : 'y'), [26, 1], 'the worst with reasons of 20 bytes')
  t.deepEqual([(await push('d', n => n <= 50 ? 'l' : 'y'))[0], (await push('e', () => 'l'))[1]], [179, 8], 'the worst with 200 bytes')

  for (let last = 100; last < 400; last += 98) {
    const numbers = [1, ...Array.from({ length: 99 }, (_, i) => last + i)]
    await answerTo(direct, { ...registration, device: 'a', mutations: numbers.map(n => ({ n, id: 'a', name: '' })) })
  }
  t.equal(JSON.parse(await devices.get('"ann"a') as string).rejected.length, 100, 'a record does not grow with each request')
})

test('only pages of the site itself, or of `origins`, may write', { timeout }, async (t) => {
  const origins = ['https://partner.test']
  const [lenient, strict] = [createShop(t, counting, { origins }), createShop(t, counting, { origins, ownOrigins: ['http://app.site.test'] })]
  const [own, sibling] = ['http://app.site.test', 'http://blog.site.test']
  const cases: Array<[string, Record<string, string>, number, number]> = [
    ['no browser', {}, 200, 200],
    ['a partner', { origin: 'https://partner.test', 'sec-fetch-site': 'cross-site' }, 200, 200],
    ['a sibling', { origin: 'https://blog.site.test', 'sec-fetch-site': 'same-site' }, 403, 403],
    ['another Host', { origin: 'https://www.site.test', 'sec-fetch-site': 'same-origin' }, 200, 200],
    ['HTTP', { origin: own }, 200, 200],
    ['HTTP, a sibling that CORS has let in, or a proxy with a public name', { origin: sibling }, 200, 403],
    ['HTTP, a public name in Host', { origin: own, host: 'node.cloud.test' }, 200, 200],
    ['HTTP, a second proxy repeats it', { origin: own, host: 'node.cloud.test', 'x-forwarded-host': 'node.cloud.test' }, 200, 200],
    ['HTTP, a sandbox', { origin: 'null' }, 403, 403],
    ['HTTP, a port that a proxy may have changed', { origin: `${own}:81`, host: 'app.site.test:82' }, 200, 403],
    ['HTTP, X-Forwarded-Host', { origin: own, host: 'node.cloud.test', 'x-forwarded-host': 'app.site.test, edge.test' }, 200, 200],
    ['HTTP, Forwarded', { origin: own, host: 'node.cloud.test', forwarded: 'for=192.0.2.1;host="app.site.test"' }, 200, 200],
    ['HTTP, a sibling through a proxy', { origin: sibling, host: '127.0.0.1:3000', 'x-forwarded-host': 'app.site.test' }, 403, 403],
    ['HTTP, an upstream in Host', { origin: own, host: '127.0.0.1:3000' }, 200, 200],
    ['HTTP, a proxy that names no host', { origin: own, host: 'node.cloud.test', via: '1.1 edge' }, 200, 200],
    ['HTTP, a sibling that cannot be told', { origin: sibling, host: 'web:3000' }, 200, 403]
  ]
  for (const [name, given, ...wanted] of cases) {
    const init = { method: 'POST', headers: { ...headers, ...given }, body: JSON.stringify(registration) }
    const responses = await Promise.all([lenient, strict].map(({ direct }) => direct(`${own}/live`, init)))
    for (const { body } of responses) await body?.cancel()
    t.deepEqual(responses.map(({ status }) => status), wanted, name)
  }
  const preflight = await lenient.direct(`${own}/live`, { method: 'OPTIONS', headers: { origin: sibling, 'access-control-request-method': 'POST' } })
  t.deepEqual([preflight.status, preflight.headers.has('access-control-allow-origin')], [405, false], 'no preflight is granted')
  for (const type of ['text/plain', 'text/plain; application/json', 'application/x-www-form-urlencoded', 'multipart/form-data']) {
    const init = { method: 'POST', headers: { origin: sibling, 'content-type': type }, body: JSON.stringify(registration) }
    t.equal((await lenient.direct(`${own}/live`, init)).status, 415, `${type} needs no preflight, and is no push`)
  }
})
