/** Real sites, connected by streams. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer } from 'node:net'
import type { Duplex } from 'node:stream'
import tls from 'node:tls'
import { promisify } from 'node:util'
import { MessageChannel } from 'node:worker_threads'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { WebSocket, WebSocketServer } from 'ws'
import { Replicator } from '../../../../index.ts'
import { codes } from '../../../../lib/base/errors.ts'
import type { Exchange, ExchangeOptions } from '../../../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import type { Address } from '../../../../lib/net/network.ts'
import type { ReplicatorOptions, Transport } from '../../../../lib/config/options.ts'
import { messagePortStream, messagePortTransport } from '../../../../lib/net/transports/message-port.ts'
import { webSocketStream, webSocketTransport } from '../../../../lib/net/transports/websocket.ts'
import { authority } from '../../../interop/certificate.ts'
import { compileText } from '../../../support/cluster/compile.ts'

const timeout = 60_000
const secret = 'sixteen bytes or more'

interface Site {
  readonly db: MemoryLevel
  readonly sync: Exchange
  readonly errors: string[]
  readonly address: Address
}

/** It listens, and has one key: its name. */
async function start (t: Test, site: string, options: ExchangeOptions = {}, own: ReplicatorOptions = {}): Promise<Site> {
  const db = new MemoryLevel()
  const errors: string[] = []
  const sync = exchange(new Replicator(db, own), { db, site, ...options, onError: error => { errors.push(codeOf(error)) } })
  t.teardown(async () => {
    await sync.close()
    await db.close()
  })
  await db.put(site, '')
  const { address } = await sync.listen({ host: '127.0.0.1', port: 0 })
  return { db, sync, errors, address }
}

function codeOf (error: Error): string { return (error as Error & { code: string }).code }

async function keysOf (...sites: Site[]): Promise<string[]> {
  return await Promise.all(sites.map(async ({ db }) => (await db.keys().all()).join('')))
}

async function flush (...sites: Site[]): Promise<void> {
  for (const { sync } of sites) await sync.flush()
}

async function until (condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const end = Date.now() + timeout / 2; !await condition();) {
    if (Date.now() > end) throw new Error(`Never true: ${String(condition)}`)
    await new Promise(resolve => setTimeout(resolve, 5))
  }
}

test('stream sites: over TCP, with the right secret only', { timeout }, async (t) => {
  const a = await start(t, 'a', { secret })
  const b = await start(t, 'b', { secret, peers: [a.address] })
  await flush(b)
  t.deepEqual(await keysOf(a, b), ['ab', 'ab'])
  t.deepEqual(b.sync.stats().links.map(({ site, connected, unsent, error }) => [site, connected, unsent, error]), [['a', true, 0, null]])

  await a.db.del('b')
  await until(async () => await b.db.get('b') === undefined)
  for (const options of [{ secret: `not ${secret}` }, {}]) {
    const c = await start(t, 'c', { ...options, peers: [a.address] })
    t.equal(await c.sync.flush().catch(codeOf), codes.unauthorized)
    t.deepEqual([await keysOf(a, c), c.errors], [['a', 'c'], [codes.unauthorized]])
    await c.sync.close()
  }
  t.deepEqual([a.errors, b.errors], [[codes.unauthorized, codes.unauthorized], []])
})

test('stream sites: a site accepts all of its secrets, and shows which are in use', { timeout }, async (t) => {
  const a = await start(t, 'a', { secret: [`new ${secret}`, secret] })
  const b = await start(t, 'b', { secret, peers: [a.address] })
  const c = await start(t, 'c', { secret: [`new ${secret}`, secret], peers: [a.address] })
  await flush(b, c, b)
  t.deepEqual(await keysOf(a, b, c), ['abc', 'abc', 'abc'])
  const connections = (): string => a.sync.stats().secrets.map(({ connections }) => connections).join()
  t.equal(connections(), '1,1')
  await b.sync.close()
  await until(() => connections() === '1,0')
  t.deepEqual([a.errors, b.errors, c.errors], [[], [], []])
})

test('stream sites: over WebSocket, with a value larger than the window', { timeout }, async (t) => {
  const a = await start(t, 'a')
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 }).on('connection', socket => {
    const [stream, inner] = [webSocketStream(socket), a.sync.createServer()]
    inner.pipe(stream).pipe(inner)
  })
  t.teardown(() => { server.close() })
  await once(server, 'listening')
  const peers = [{ host: '127.0.0.1', port: (server.address() as AddressInfo).port }]
  const large = 'x'.repeat(5 * 2 ** 20)
  await a.db.put('c', large)
  const b = await start(t, 'b', { peers, transport: webSocketTransport({ WebSocket }) })
  await flush(b)
  t.deepEqual([await keysOf(a, b), await b.db.get('c') === large, a.errors, b.errors], [['abc', 'abc'], true, [], []])
})

test('stream sites: a middle site relays, and a mesh converges', { timeout }, async (t) => {
  const b = await start(t, 'b')
  const [a, c] = [await start(t, 'a', { peers: [b.address] }), await start(t, 'c', { peers: [b.address] })]
  await until(async () => (await keysOf(a, b, c)).every(keys => keys === 'abc'))

  const sites = [a, b, c]
  for (const { sync } of sites) for (const { address } of sites) sync.addPeer(address)
  await Promise.all(sites.map(async ({ db }, n) => { for (let i = 0; i < 30; i++) await db.put(`key ${i % 7}`, `${n} ${i}`) }))
  await flush(a, b, c)
  const [first, ...others] = await Promise.all(sites.map(async ({ db }) => await db.iterator().all()))
  t.deepEqual([first?.length, others], [10, [first, first]])
  t.deepEqual(sites.map(({ sync, errors }) => [sync.stats().links.length, errors]), [[2, []], [2, []], [2, []]])
})

test('stream sites: push-only and pull-only', { timeout }, async (t) => {
  const hub = await start(t, 'h')
  const sensor = await start(t, 's', { direction: 'push', peers: [hub.address] })
  const display = await start(t, 'd', { direction: 'pull', peers: [hub.address] })
  await flush(sensor, display, hub)
  t.deepEqual(await keysOf(hub, sensor, display), ['hs', 's', 'dhs'])
})

test('stream sites: a peer is found by name', { timeout }, async (t) => {
  const a = await start(t, 'a')
  const dialled: string[] = []
  // The name may also lead to ::1.
  const transport: Transport = (port, host) => {
    dialled.push(host)
    return connect(port, '127.0.0.1')
  }
  const b = await start(t, 'b', { transport, peers: [{ dns: 'localhost', port: a.address.port }] })
  await flush(b)
  t.deepEqual([await keysOf(a, b), dialled.includes('127.0.0.1')], [['ab', 'ab'], true])
})

test('stream sites: a first copy gets through connections that each carry a third of it', { timeout }, async (t) => {
  const a = await start(t, 'a')
  const value = 'x'.repeat(100_000)
  await a.db.batch(Array.from({ length: 90 }, (_, i) => ({ type: 'put', key: `key ${i}`, value })))
  let connections = 0
  const transport: Transport = (port, host) => {
    const socket = connect(port, host)
    connections++
    return socket.on('data', () => { if (socket.bytesRead > 3_000_000) socket.destroy() })
  }
  const b = await start(t, 'b', { transport, peers: [a.address] })
  await b.sync.flush({ timeoutMs: timeout / 2 })
  t.deepEqual([(await b.db.keys().all()).length, await b.db.get('key 89') === value], [92, true])
  t.ok(connections > 3 && connections <= 12, `${connections} connections`)
})

test('stream sites: a site that refuses deltas still sends its own', { timeout }, async (t) => {
  for (const [code, own, other] of [
    [codes.upgrade, {}, { schema: 2 }],
    [codes.tooLarge, { valueBytesMax: 10 }, {}]
  ] as const) {
    const a = await start(t, 'a', {}, other)
    await a.db.put('a', 'more than ten bytes')
    const b = await start(t, 'b', { peers: [a.address] }, own)
    t.equal(await b.sync.flush().catch(codeOf), code)
    await until(async () => await a.db.get('b') !== undefined && a.errors.length > 0)
    t.deepEqual([await keysOf(a, b), a.errors, b.errors], [['ab', 'b'], [code], [code]])
    t.deepEqual([a, b].map(({ sync }) => sync.stats().links[0]?.error?.code), [code, code])
  }
})

test('stream sites: a piece that is damaged on the way changes nothing, and is sent again', { timeout }, async (t) => {
  const a = await start(t, 'a')
  await a.db.put('a', 'intact')
  let isDamaged = false
  const transport: Transport = (port, host) => connect(port, host).on('data', (chunk: Buffer) => {
    const at = isDamaged ? -1 : chunk.indexOf('intact')
    if (at !== -1) isDamaged = chunk.write('broken', at) > 0
  })
  const b = await start(t, 'b', { transport, peers: [a.address] })
  await flush(b)
  t.deepEqual([await b.db.get('a'), a.errors, b.errors], ['intact', [codes.exchangeDamaged], [codes.exchangeDamaged]])
})

test('stream sites: a wrong option throws at once', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = new Replicator(db)
  t.throws(() => exchange(replicator, { db: replicator.db, secret: 'short' }), /'secret' must be/)
  t.throws(() => exchange(replicator, { db: replicator.db, peers: [{ host: 'oslo:4000', port: 1 }] }), /'peers\[0\]\.host' must be/)
  await db.close()
})

test('stream sites: after close(), the process ends by itself', { timeout }, async (t) => {
  const program = `
    import { MemoryLevel } from 'memory-level'
    import { Replicator } from './index.ts'
    import { exchange } from './lib/add-ons/exchange/index.ts'
    const [a, b] = [new MemoryLevel(), new MemoryLevel()]
    const first = exchange(new Replicator(a), { db: a })
    const { address } = await first.listen({ host: '127.0.0.1', port: 0 })
    const second = exchange(new Replicator(b), { db: b, peers: [address], onError () {} })
    await a.put('key', 'value')
    await second.flush()
    await first.close()
    await second.close()
    console.log(await b.get('key'))`
  const args = [compileText(program)]
  t.equal((await promisify(execFile)(process.execPath, args, { timeout: timeout / 2 })).stdout, 'value\n')
})

/** Each gives its incoming connections to `accept`, and returns how to dial it. */
const listeners: Record<string, (t: Test, accept: (con: Duplex) => void) => Promise<ExchangeOptions>> = {
  async TLS (t, accept) {
    const { cert: ca, issue } = authority()
    const server = tls.createServer({ ...issue('localhost'), ca, requestCert: true }, accept).listen(0, '127.0.0.1')
    t.teardown(() => { server.close() })
    await once(server, 'listening')
    const client = { ...issue('client'), ca, servername: 'localhost' }
    return {
      peers: [{ host: '127.0.0.1', port: (server.address() as AddressInfo).port }],
      transport: (port, host) => tls.connect({ ...client, port, host })
    }
  },
  async MessagePort (_, accept) {
    const transport = messagePortTransport(() => {
      const { port1, port2 } = new MessageChannel()
      accept(messagePortStream(port2))
      return port1
    })
    return { peers: [{ host: 'a', port: 1 }], transport }
  }
}

for (const [name, listen] of Object.entries(listeners)) {
  test(`stream sites: over ${name}, with a secret, large deltas both ways, and a broken connection`, { timeout }, async (t) => {
    const a = await start(t, 'a', { secret })
    const accepted: Duplex[] = []
    const dialling = await listen(t, con => {
      accepted.push(con)
      con.pipe(a.sync.createServer()).pipe(con)
    })
    const b = await start(t, 'b', { ...dialling, secret })
    const large = (): string => randomBytes(400_000).toString('hex')
    for (const [{ db }, keys] of [[a, 'ghi'], [b, 'jkl']] as const) {
      await db.batch([...keys].map(key => ({ type: 'put', key, value: large() })))
    }
    await flush(b)
    t.deepEqual(await keysOf(a, b), ['abghijkl', 'abghijkl'])
    t.ok(String(await a.db.values().all()) === String(await b.db.values().all()), 'the same values')

    for (const con of accepted.splice(0)) con.destroy()
    await a.db.del('b')
    await until(async () => await b.db.get('b') === undefined)
    t.equal(accepted.length, 1, 'it has dialled again')
    t.deepEqual(b.sync.stats().links.map(({ site, connected, error }) => [site, connected, error]), [['a', true, null]])

    const c = await start(t, 'c', { ...dialling, secret: `not ${secret}` })
    t.equal(await c.sync.flush().catch(codeOf), codes.unauthorized)
    t.deepEqual(await keysOf(a, c), ['aghijkl', 'c'])
  })
}

test('stream sites: a backlog arrives although its sender restarts and writes after each third of it', { timeout: 2 * timeout }, async (t) => {
  const server = await start(t, 'server')
  const db = new MemoryLevel()
  const replicator = new Replicator(db)
  t.teardown(() => db.close())
  await db.batch(Array.from({ length: 60 }, (_, i) => ({ type: 'put', key: `key ${i}`, value: 'x'.repeat(100_000) })))
  let starts = 0
  while (await server.db.get('key 59') === undefined && ++starts <= 10) {
    await db.put('draft', `${starts}`)
    let [bytes, isCut] = [0, false]
    const line = createServer(near => {
      if (isCut) return near.destroy()
      const far = connect(server.address.port, '127.0.0.1').on('error', () => {}).on('close', () => near.destroy())
      far.pipe(near).on('error', () => {}).on('data', chunk => { if ((bytes += chunk.length) <= 2_500_000) far.write(chunk) })
      near.on('close', () => far.destroy())
    }).listen(0, '127.0.0.1')
    await once(line, 'listening')
    const phone = exchange(replicator, { db: replicator.db, peers: [{ host: '127.0.0.1', port: (line.address() as AddressInfo).port }], onError () {} })
    await until(async () => bytes > 2_500_000 || await server.db.get('key 59') !== undefined)
    isCut = true
    await phone.close()
    line.close()
  }
  t.ok(starts > 2 && starts <= 10, `${starts} starts`)
  t.deepEqual([(await server.db.keys().all()).length, await server.db.get('draft') !== '1'], [62, true])
})
