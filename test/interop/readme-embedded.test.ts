/** The manual's transports inside an application. An uncaught exception ends this process, and so fails the file. */
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import http from 'node:http'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { WebSocket, WebSocketServer } from 'ws'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Replicator } from '../../index.ts'
import type { Transport } from '../../index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { Replicator as Eventual } from '../../lib/add-ons/eventual/index.ts'
import { authority } from './certificate.ts'
import { load, runBlock } from './readme-blocks.ts'

const timeout = 30_000
const host = '127.0.0.1'
const secret = 'a secret that is long enough for these tests'
const { cert: ca, issue } = authority()
const credentials = { ca, ...issue('localhost') }
const folder = mkdtempSync(join(tmpdir(), 'quorum-level-'))
test.onFinish(() => { rmSync(folder, { recursive: true }) })

/** What each HTTP recipe sends. Nodes that are deployed with the recipes of 0.9.0 send the same. */
const requests = {
  'HTTP upgrade': 'GET / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: quorum-level',
  'HTTP CONNECT': 'CONNECT quorum-level:80 HTTP/1.1',
  'One HTTP request, both ways': 'POST / HTTP/1.1\r\nTransfer-Encoding: chunked'
}
const overHttp = [...Object.keys(requests), 'WebSocket']
const kinds = {
  member: (db: MemoryLevel) => Replicator(db, { secret }),
  'eventual node': (db: MemoryLevel) => Eventual(db, { name: 'a', secret })
}

interface Recipe { port: number, server: http.Server, transport: Transport }

/** Runs a recipe whose connections go to `createServer`, so that the test decides when the node behind it is made. */
async function start (t: Test, name: string, createServer: () => Duplex): Promise<Recipe> {
  const [port = 0] = await freePorts(1)
  // In place of the main thread or the parent process, this sends every dial back to the same node.
  const parent = new EventEmitter()
  const echo = (message: unknown): void => { queueMicrotask(() => parent.emit('message', message)) }
  Object.assign(parent, { connected: true, send: echo, postMessage: echo })
  const scope = {
    ...credentials,
    Replicator: (_db: unknown, options: object) => ({ ...options, createServer }),
    db: new MemoryLevel(),
    opts: {},
    process: parent,
    load: async (module: string) => ({ ...await load(module), parentPort: parent })
  }
  const listens = name !== 'worker' && name !== 'child'
  const change = (code: string): string => code.replace('(3000)', `(3000, '${host}')`).replace('port: 3000', `host: '${host}', $&`)
    .replaceAll('3000', String(port)).replaceAll('/run/db', folder)
  const { r, server } = await runBlock(name, scope, listens ? ['r', 'server'] : ['r'], change) as { r: Recipe, server: http.Server }
  if (listens) {
    t.teardown(() => { server.close() })
    if (server.address() === null) await once(server, 'listening')
  }
  return { port, server, transport: r.transport }
}

async function openNode (t: Test): Promise<() => Duplex> {
  const db = new MemoryLevel()
  const r = kinds.member(db)
  t.teardown(async () => { await db.close() })
  await r.ready()
  await db.put('key', 'value')
  return () => r.createServer()
}

/** Adds no listener for errors, unlike `once()`. */
async function closed (stream: Duplex): Promise<void> {
  if (!stream.closed) await new Promise((resolve) => stream.once('close', resolve))
}

function send (port: number, request: string): net.Socket {
  const socket = net.connect(port, host)
  socket.write(`${request}\r\nHost: ${host}\r\n\r\n`)
  return socket
}

for (const name of [...overHttp, 'TLS', 'Unix socket', 'worker', 'child']) {
  test(`${name}: no connection ends the process, whatever the state of the database`, { timeout }, async (t) => {
    let accept: () => Duplex
    const { port, transport } = await start(t, name, () => accept())
    // Dials pass through here, so that any protocol on TCP can be reset.
    let line: net.Socket | undefined
    const relay = net.createServer((near) => {
      line = net.connect(port, host).on('error', () => {}).on('close', () => near.destroy())
      near.on('error', () => {}).pipe(line).pipe(near)
    }).listen(0, host)
    t.teardown(() => { relay.close() })
    await once(relay, 'listening')
    const isTcp = name === 'TLS' || overHttp.includes(name)
    const target = isTcp ? (relay.address() as net.AddressInfo).port : port

    for (const [kind, make] of Object.entries(kinds)) {
      for (const state of ['opening', 'open', 'closing', 'closed']) {
        for (const resets of isTcp ? [false, true] : [false]) {
          let r = state === 'opening' ? undefined : make(new MemoryLevel())
          await r?.ready()
          if (state === 'closed') await r?.db.close()
          const piped = new Promise<Duplex>((resolve) => {
            accept = () => {
              r ??= make(new MemoryLevel())
              if (state === 'closing') r.db.close().catch(t.error)
              if (resets) line?.resetAndDestroy()
              return r.createServer().once('pipe', resolve)
            }
          })
          // A dial may fail here.
          const dialled = Promise.resolve(transport(target, 'localhost')).then((stream) => stream.on('error', () => {}).resume(), () => null)
          const con = await piped
          const stream = await dialled
          await r?.db.close()
          await closed(con)
          stream?.destroy()
          t.ok(con.destroyed, `${kind}, ${state}${resets ? ', reset' : ''}: the connection is dropped`)
        }
      }
    }
  })
}

for (const [name, request] of Object.entries(requests)) {
  test(`${name}: the server has routes and a WebSocket of its own`, { timeout }, async (t) => {
    const { port, server, transport } = await start(t, name, await openNode(t))
    if (server.listenerCount('request') === 0) server.on('request', (_req, res) => res.writeHead(404).end())
    const chat = new WebSocketServer({ server, path: '/chat' })
    chat.on('connection', (ws) => { ws.send('hello') })
    const page = new WebSocket(`ws://${host}:${port}/chat`)
    t.equal(String((await once(page, 'message'))[0]), 'hello')
    page.close()
    for (const route of ['GET /', 'POST /orders']) {
      t.match(await text(send(port, `${route} HTTP/1.1\r\nConnection: close`)), /^HTTP\/1.1 404/, `the application answers ${route}`)
    }
    const peer = Replicator(new MemoryLevel(), { peers: [{ host, port }], secret, transport })
    await peer.ready()
    t.equal(await peer.db.get('key'), 'value')
    await peer.db.close()
    const older = send(port, request)
    t.match(String((await once(older, 'data'))[0]), /^HTTP\/1.1 (101|200)/, 'the request of 0.9.0 is accepted')
    older.resetAndDestroy()
  })

  test(`${name}: a dial succeeds after the dialler has closed`, { timeout }, async (t) => {
    const { port, transport } = await start(t, name, await openNode(t))
    for (const kind of ['node', 'client']) {
      const stream = await transport(port, host)
      const dials = new EventEmitter()
      const dialling = once(dials, 'dial')
      const options = { peers: [{ host, port }], secret, transport: () => new Promise<Duplex>((resolve) => dials.emit('dial', resolve)) }
      const db = kind === 'node' ? Replicator(new MemoryLevel(), options).db : connect({ ...options, timeoutMs: 200 })
      const read = Promise.allSettled(kind === 'client' ? [db.get('key')] : [])
      const [succeed] = await dialling
      await Promise.all([db.close(), read])
      succeed(stream)
      await setImmediate()
      t.ok(stream.destroyed, kind)
    }
  })
}

test('HTTP CONNECT: a request that no listener wants', { timeout }, async (t) => {
  const { port, server } = await start(t, 'HTTP CONNECT', await openNode(t))
  const request = requests['HTTP CONNECT'].replace('quorum-level', 'other')
  t.equal(await text(send(port, request)), '', 'is dropped if there is no other listener')
  const socket = send(port, request)
  const [, con] = await once(server, 'connect') as [unknown, Duplex]
  t.notOk(con.destroyed, 'is left to another listener')
  socket.resetAndDestroy()
  await closed(con.resume())
})

for (const name of overHttp) {
  test(`${name}: a node reports the status of a proxy`, { timeout }, async (t) => {
    const { transport } = await start(t, name, await openNode(t))
    for (const rest of ['Content-Length: 0\r\n\r\n', 'Content-Length: 4\r\n\r\nbusy', 'Connection: close\r\n\r\nunfinished']) {
      const proxy = net.createServer((con) => con.on('error', () => {}).once('data', () => con.write(`HTTP/1.1 503 Busy\r\n${rest}`)))
      await once(proxy.listen(0, host), 'listening')
      const r = Replicator(new MemoryLevel(), { peers: [{ host, port: (proxy.address() as net.AddressInfo).port }], transport, failAfter: 1 })
      const [error] = await once(r, 'error')
      t.match(error.message, /\b503\b/)
      await r.db.close()
      await once(proxy.close(), 'close')
    }
  })
}

for (const name of overHttp) {
  test(`${name}: a malformed answer fails only its dial`, { timeout }, async (t) => {
    const { transport } = await start(t, name, await openNode(t))
    for (const status of ['200 OK', '502 Bad Gateway']) {
      for (const rest of ['Content-Length: 3\r\n\r\nlonger', 'Transfer-Encoding: chunked\r\n\r\nno chunk\r\n', 'no header\r\n\r\n']) {
        const proxy = net.createServer((con) => con.on('error', () => {}).once('data', () => con.end(`HTTP/1.1 ${status}\r\n${rest}`)))
        await once(proxy.listen(0, host), 'listening')
        const r = Replicator(new MemoryLevel(), { peers: [{ host, port: (proxy.address() as net.AddressInfo).port }], transport, failAfter: 1 })
        const [error] = await once(r.on('error', () => {}), 'error')
        t.ok(error instanceof Error, `${status}, ${JSON.stringify(rest)}: ${error.message}`)
        await r.db.close()
        await once(proxy.close(), 'close')
      }
    }
  })
}
