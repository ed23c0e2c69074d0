/** An uncaught exception ends this process, and so fails the file. `interop/transports` runs the transport suite. */
import { once } from 'node:events'
import http from 'node:http'
import https from 'node:https'
import net from 'node:net'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import express from 'express'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { WebSocket, WebSocketServer } from 'ws'
import { Replicator } from '../../../../index.ts'
import type { Address } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { strangerRefusal } from '../../../../lib/net/strangers.ts'
import { serverStream } from '../../../../lib/net/server-stream.ts'
import { attach, httpTransport } from '../../../../lib/net/transports/http.ts'
import { authority } from '../../../interop/certificate.ts'
import { assertAllRoles, clientSecret, host, listen, startNode } from '../../../support/http-nodes.ts'
import { defer } from '../../../support/toolkit.ts'

const timeout = 60_000
const { cert: ca, issue } = authority()
const identity = issue('localhost', { names: [host] })
const upgrade = (path = '/', protocol = 'quorum-level'): string =>
  `GET ${path} HTTP/1.1\r\nHost: ${host}\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`
const switching = 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: quorum-level\r\n\r\n'
const application: http.RequestListener = (_request, response) => { response.writeHead(404).end() }

/** Answers with this name, and ends. */
const named = (name: string) => ({
  createServer (): Duplex {
    const { outer, inner } = serverStream()
    inner.end(name).resume()
    return outer
  }
})

/** The first line of the answer; empty if the server hangs up. */
async function statusOf ({ port }: Address, request: string): Promise<string> {
  const socket = net.connect(port, host)
  socket.write(request)
  const [chunk = ''] = await socket.take(1).toArray()
  socket.destroy()
  return String(chunk).split('\r\n')[0] as string
}

/** A server that calls `answer` when a request has arrived. */
function answering (t: Test, answer: (socket: net.Socket) => void): Promise<Address> {
  return listen(t, net.createServer(socket => {
    socket.on('error', () => {}).once('data', () => { answer(socket) })
  }))
}

/** Resolves with the error of a dial, if any, when its stream has closed. */
async function dialError ({ port }: Address, transport = httpTransport()): Promise<any> {
  const stream = await transport(port, host)
  stream.on('error', () => {}).write('hello')
  await new Promise(resolve => stream.resume().once('close', resolve))
  return stream.errored
}

test('members, an observer and a client replicate over HTTP and HTTPS', { timeout }, async t => {
  const plain = [0, 1, 2].map(() => http.createServer(express()))
  await assertAllRoles(t, plain, await Promise.all(plain.map(server => listen(t, server))))
  const secure = [0, 1].map(() => https.createServer(identity))
  const peers = await Promise.all(secure.map(server => listen(t, server)))
  await assertAllRoles(t, secure, peers, httpTransport({ https: { ca } }))

  const error = await dialError(peers[0] as Address, httpTransport({ https: true }))
  t.match(error.code, /UNABLE_TO_VERIFY|SELF_SIGNED/, 'a certificate of an unknown authority is refused')
})

test('a WebSocket server keeps its upgrades, and never sees ours', { timeout }, async t => {
  for (const isFirst of [true, false]) {
    const server = http.createServer(application)
    if (!isFirst) attach(named('node'), server)
    new WebSocketServer({ server }).on('connection', socket => { socket.close(1000, 'chat') })
    if (isFirst) attach(named('node'), server)
    const { port } = await listen(t, server)
    t.equal(await text(await httpTransport()(port, host)), 'node')
    const [, reason] = await once(new WebSocket(`ws://${host}:${port}`), 'close')
    t.equal(String(reason), 'chat')
  }
})

test('any other request gets the answer that it gets without attach()', { timeout }, async t => {
  const refuse = (_request: unknown, socket: Duplex): void => { socket.end('HTTP/1.1 403 Forbidden\r\n\r\n') }
  const servers = {
    plain: () => http.createServer(application),
    'with a listener': () => http.createServer(application).on('upgrade', refuse),
    'never upgrades': () => http.createServer({ shouldUpgradeCallback: () => false }, application).on('upgrade', refuse),
    'always upgrades': () => http.createServer({ shouldUpgradeCallback: () => true }, application)
  }
  const requests = [
    upgrade('/', 'h2c'),
    upgrade('/nodes', 'websocket'),
    upgrade('/elsewhere'),
    upgrade('/nodes').replace('GET', 'POST'),
    upgrade('/nodes').replace('Connection: Upgrade\r\n', ''),
    upgrade('/nodes').replace('\r\n\r\n', '\r\nno header\r\n\r\n'),
    'CONNECT quorum-level:80 HTTP/1.1\r\n\r\n'
  ]
  for (const [name, create] of Object.entries(servers)) {
    const server = create()
    attach(named('node'), server, { path: '/nodes' })
    const attached = await listen(t, server)
    const control = await listen(t, create())
    for (const request of requests) {
      t.match(await statusOf(attached, upgrade('/nodes')), / 101 /)
      t.equal(await statusOf(attached, request), await statusOf(control, request), `${name}: ${JSON.stringify(request)}`)
    }
    t.equal(server.listenerCount('upgrade'), create().listenerCount('upgrade'))
  }
})

test('paths choose among the replicators of a server, until an attachment is closed', { timeout }, async t => {
  const server = http.createServer(application)
  const address = await listen(t, server)
  const nameAt = async (path?: string) => await text(await httpTransport({ path })(address.port, host))
  const any = attach(named('any'), server)
  const first = attach(named('first'), server, { path: '/a' })
  t.deepEqual([await nameAt('/a'), await nameAt('/b'), await nameAt()], ['first', 'any', 'any'])
  t.throws(() => attach(named('second'), server, { path: '/a' }), /has a replicator already/)

  await first.close()
  attach(named('second'), server, { path: '/a' })
  await first.close()
  t.equal(await nameAt('/a'), 'second', 'a second close() leaves the successor')
  await any.close()
  t.equal((await dialError(address)).statusCode, 404)
})

test('bytes that arrive with the request or the answer are kept', { timeout }, async t => {
  const { port } = await answering(t, socket => socket.end(`${switching}early`))
  t.equal(await text(await httpTransport()(port, host)), 'early')

  const server = http.createServer()
  const { outer, inner } = serverStream()
  attach({ createServer: () => outer }, server)
  net.connect(await listen(t, server)).end(`${upgrade()}early`).resume()
  t.equal(await text(inner), 'early')
})

test('server.close() neither waits for the connections of nodes nor ends them', { timeout }, async t => {
  for (const isSecure of [false, true]) {
    const server = isSecure ? https.createServer(identity) : http.createServer()
    const member = startNode(t)
    attach(member, server)
    const transport = httpTransport({ https: isSecure && { ca } })
    const observer = startNode(t, { role: 'observer', peers: [await listen(t, server)], transport })
    await observer.ready()
    await once(server.close(), 'close')
    server.closeAllConnections()
    await observer.db.put('key', 'value')
    t.equal(await member.db.get('key'), 'value')
    await observer.db.close()
    t.equal(await new Promise(resolve => server.getConnections((_, count) => { resolve(count) })), 0)
  }
})

test('a node without a secret does not take a loopback address for its own machine', { timeout }, async t => {
  const server = http.createServer()
  const { outer, inner } = serverStream()
  attach({ createServer: () => outer }, server)
  const stream = await httpTransport()((await listen(t, server)).port, host)
  await once(stream, 'connect')
  t.match(strangerRefusal(inner, () => 'another process') ?? '', /through an HTTP server.*'secret'/)
  stream.destroy()
})

test("a proxy's status reaches a node and a client", { timeout }, async t => {
  for (const status of [200, 301, 404, 502]) {
    const peers = [await answering(t, socket => socket.write(`HTTP/1.1 ${status} Any\r\n\r\nunfinished`))]
    const db = new MemoryLevel()
    defer(t, () => db.close())
    const [error] = await once(Replicator(db, { peers, transport: httpTransport() }).on('error', () => {}), 'error')
    t.match(error.message, new RegExp(`HTTP status ${status}`))
    t.deepEqual([error.code, error.cause.statusCode], ['LEVEL_CONNECTION_LOST', status])
  }
  const peers = [await answering(t, socket => socket.end('HTTP/1.1 502 Bad Gateway\r\n\r\n'))]
  const client = connect({ peers, secret: clientSecret, transport: httpTransport(), timeoutMs: 300 })
  defer(t, () => client.close())
  // Under load, a call may time out before the first answer.
  const messageOf = (): Promise<string> => client.ready().then(() => 'ready', error => error.message)
  let message = await messageOf()
  while (message.includes('no node has answered yet')) message = await messageOf()
  t.match(message, /HTTP status 502/)
})

test('an answer that is malformed, cut or reset fails only its dial', { timeout }, async t => {
  const answers = [
    ...Array.from(switching, (_, length) => switching.slice(0, length)),
    'SSH-2.0-OpenSSH\r\n',
    'HTTP/1.1 101 Switching Protocols\r\n\r\n',
    switching.replace('quorum-level', 'websocket'),
    'HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nlonger',
    'HTTP/1.1 502 Bad Gateway\r\nTransfer-Encoding: chunked\r\n\r\nno chunk\r\n',
    `HTTP/1.1 200 OK\r\nLong: ${'x'.repeat(100_000)}\r\n\r\n`
  ]
  let answer: (socket: net.Socket) => void
  const address = await answering(t, socket => { answer(socket) })
  const unnoticed: string[] = []
  for (const bytes of answers) {
    for (const ending of ['end', 'resetAndDestroy'] as const) {
      answer = socket => socket.write(bytes, () => socket[ending]())
      if (!(await dialError(address) instanceof Error)) unnoticed.push(`${ending}: ${bytes}`)
    }
  }
  t.deepEqual(unnoticed, [])
  answer = socket => socket.once('data', () => socket.resetAndDestroy()).write(switching)
  t.equal((await dialError(address)).code, 'ECONNRESET', 'a reset after the upgrade')
})

test('a request that is cut or reset leaves the node serving', { timeout }, async t => {
  const server = http.createServer(application)
  const member = startNode(t)
  attach(member, server)
  const address = await listen(t, server)
  const request = `${upgrade()}no frame`
  const withBody = upgrade().replace('\r\n\r\n', '\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\nno chunk')
  for (const bytes of [...Array.from(request, (_, i) => request.slice(0, i + 1)), withBody, withBody.slice(0, -12)]) {
    for (const ending of ['end', 'resetAndDestroy'] as const) {
      const socket = net.connect(address).on('error', () => {}).resume()
      socket.write(bytes, () => socket[ending]())
      await new Promise(resolve => socket.once('close', resolve))
    }
  }
  await startNode(t, { role: 'observer', peers: [address] }).db.put('key', 'value')
  t.equal(await member.db.get('key'), 'value')
})

test('closing a node cancels a dial that gets no answer', { timeout }, async t => {
  const asked = Promise.withResolvers<net.Socket>()
  const node = startNode(t, { peers: [await answering(t, asked.resolve)] })
  const socket = await asked.promise
  await node.close()
  if (!socket.closed) await new Promise(resolve => socket.once('close', resolve))
  t.pass('the connection is closed')
})

test('wrong arguments are refused', { timeout }, async t => {
  for (const server of [express(), net.createServer(), 3000, undefined]) {
    t.throws(() => attach(named('node'), server as any), /'server' must be an http.Server/)
  }
  t.throws(() => attach(http.createServer() as any, named('node') as any), /'replicator' must be/)
  for (const path of ['nodes', '/a b', '/a?b', 'http://db1/nodes', '/a\r\n', '']) {
    t.throws(() => httpTransport({ path }), /'path' must be/)
  }
  for (const value of ['true', 1, [], null, undefined]) {
    t.throws(() => httpTransport({ https: value as any }), /'https'/)
  }
})
