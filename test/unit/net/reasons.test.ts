/** What a person reads when a connection fails: who did what, and where to look. */
import { once } from 'node:events'
import http from 'node:http'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'
import tls from 'node:tls'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { eventually } from '../../support/toolkit.ts'
import type { Test } from 'tape'
import { codes, secondsOf } from '../../../lib/base/errors.ts'
import { explainFailure } from '../../../lib/net/diagnosis.ts'
import type { Address } from '../../../lib/net/network.ts'
import { closeAll, Node } from './node.ts'
import type { NodeOptions } from './node.ts'

const timeout = 30_000
const host = '127.0.0.1'

async function listen (t: Test, server: Server): Promise<Address> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => { sockets.add(socket.on('error', () => {})) }).listen(0, host)
  await once(server, 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { host, port: (server.address() as AddressInfo).port }
}

/** Why a node cannot connect to this address, without the address, which each message names once. */
async function reason (t: Test, address: Address, options: NodeOptions = {}): Promise<string> {
  const node = new Node('1', options)
  const failed = once(node, 'failure')
  node.network.start(node)
  node.network.dial(address)
  const [{ message }] = await failed as [Error]
  await closeAll(node)
  const [before, after] = message.split(`${address.host}:${address.port}: `)
  t.equal(before, 'Cannot connect to ', message)
  return after ?? ''
}

test('a node that cannot connect says why', { timeout }, async (t) => {
  const closed = createServer()
  const address = await listen(t, closed)
  await new Promise(resolve => closed.close(resolve))
  t.equal(await reason(t, address), 'ECONNREFUSED, no program listens on that port')

  const silent = await listen(t, createServer())
  t.match(await reason(t, silent, { handshakeTimeoutMs: 100 }), /^connected, but no answer for 0\.1 s\. Is that the port/)
  const never: NodeOptions = { dialTimeoutMs: 50, transport: () => new Promise(() => {}) }
  t.match(await reason(t, address, never), /^no answer for 0\.05 s\. Is the machine up, and does a firewall/)
  const ending = createServer(socket => { socket.end() })
  t.equal(await reason(t, await listen(t, ending)), 'the other side ended the connection')
  t.equal(await reason(t, address, { transport: () => { throw new Error('no way') } }), 'no way')
})

test('a node that dials over TLS says so if the other side does not speak it', { timeout }, async (t) => {
  const plain = createServer(socket => { socket.write('HTTP/1.1 400 Bad Request\r\n\r\n') })
  const transport = (port: number, host: string): Socket => tls.connect({ port, host })
  t.match(await reason(t, await listen(t, plain), { transport }), /^E\w+, [^:]+$/)
})

test('a node says what answers in the place of a node', { timeout }, async (t) => {
  const answering = (bytes: string | Buffer): Server => createServer(socket => { socket.write(bytes) })
  const others = [
    [http.createServer(), 'an HTTP server'],
    [answering('SSH-2.0-OpenSSH_9.2\r\n'), 'an SSH server'],
    [answering('220 mail.example ESMTP\r\n'), 'another kind of program']
  ] as const
  for (const [server, what] of others) {
    t.equal(await reason(t, await listen(t, server)), `the other side is ${what}, not a node. Are port and transport right?`)
  }
  const alert = answering(Buffer.from([0x15, 3, 1, 0, 2, 2, 70]))
  t.match(await reason(t, await listen(t, alert)), /^the other side is a TLS server, not a node in plain text.*'tls'/)
  t.match(await reason(t, await listen(t, answering(Buffer.alloc(8)))), /^the other side sent what the protocol does not allow/)
})

test('a node that refuses another says why, and so does the other', { timeout }, async (t) => {
  const [secret, other] = [Buffer.alloc(16, 1), Buffer.alloc(16, 2)]
  for (const [own, theirs] of [[secret, other], [secret, null], [null, secret]] as const) {
    const server = new Node('2', { secret: theirs })
    const refused = once(server, 'failure')
    const why = /^refused by that node, since their secrets differ.*'secret' must be the same/
    const told = await reason(t, await server.listen(), { secret: own })
    t.match(told, why)
    // A dialler without a secret gets the same refusal from another machine that has none either.
    t.equal(/trustNetwork: true/.test(String(told)), own === null)
    t.match((await refused as [Error])[0].message, /^Cannot accept a connection: the other side .*'secret' must be the same/)
    await closeAll(server)
  }
  const server = new Node('2')
  server.verdict = () => codes.clusterMismatch
  t.equal(await reason(t, await server.listen()), 'refused by that node, since it belongs to another cluster')
  await closeAll(server)
})

test('a node says who has dialled it in vain', { timeout }, async (t) => {
  const node = new Node('1')
  const address = await node.listen()
  const said = async (bytes: string): Promise<string> => {
    const failed = once(node, 'failure')
    const socket = connect(address.port, address.host).on('error', () => {})
    socket.write(bytes)
    return (await failed as [Error])[0].message
  }
  t.match(await said('GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n'), /^Cannot accept a connection: the other side is an HTTP client, not a node/)
  t.match(await said('\x16\x03\x01\x02\x00'), /^Cannot accept a connection: the other side is a TLS client, not a node/)
  await closeAll(node)
})

test("a load balancer's health check is no error", { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel())
  t.teardown(() => replicator.close())
  const errors: Error[] = []
  replicator.on('error', error => { errors.push(error) })
  const { address } = await replicator.listen({ host: '127.0.0.1', port: 0 })
  await replicator.ready()
  const visit = async (act: (socket: Socket) => unknown): Promise<void> => {
    const socket = connect(address.port, address.host).on('error', () => {}).resume()
    await once(socket, 'connect')
    act(socket)
    await new Promise(resolve => socket.on('close', resolve))
  }
  await visit(socket => socket.resetAndDestroy())
  await visit(socket => socket.end())
  for (const method of ['GET', 'HEAD', 'OPTIONS']) await visit(socket => socket.write(`${method} / HTTP/1.0\r\n\r\n`))
  t.deepEqual([errors, replicator.stats().lastError], [[], null])
  await visit(socket => socket.end(Uint8Array.of(0, 0)))
  await eventually(() => errors.length > 0)
  t.equal(errors.length, 1, 'a handshake that breaks off is one')
})

test('what the system says is explained where it is known, and left as it is elsewhere', { timeout }, async (t) => {
  const explain = (fields: object, message = ''): string => explainFailure(Object.assign(new Error(message), fields))
  t.equal(explain({ code: 'ENOTFOUND', syscall: 'getaddrinfo' }), 'ENOTFOUND, there is no such name')
  t.equal(explain({ code: 'ECONNREFUSED', syscall: 'querySrv' }), 'ECONNREFUSED, no DNS server answers')
  t.equal(explain({ code: 'ETIMEOUT', syscall: 'querySrv' }), 'ETIMEOUT, no DNS server answers')
  const openssl = (reason: string): string => `803C:error:0A00045C:SSL routines:ssl3_read_bytes:${reason}:../rec_layer_s3.c:1601:\n`
  t.equal(explain({ code: 'ERR_SSL' }, openssl('tlsv13 alert certificate required')), 'ERR_SSL, the other side says "certificate required"')
  t.equal(explain({ code: 'ERR_SSL' }, openssl('no shared cipher')), 'ERR_SSL, no shared cipher')
  t.equal(explain({ code: 'EOTHER' }, 'something else'), 'something else')
  t.equal(explain({ code: 'EOTHER' }), 'EOTHER')
  t.deepEqual([4.999678947, 125, 4999.678947, 9500, 30_000, 125_400].map(secondsOf), ['0.005 s', '0.13 s', '5 s', '9.5 s', '30 s', '125 s'])
})
