import dns from 'node:dns'
import { EventEmitter, once } from 'node:events'
import { createServer, Socket } from 'node:net'
import type { AddressInfo, NetConnectOpts, TcpNetConnectOpts } from 'node:net'
import test from 'tape'
import { realEnvironment } from '../../../lib/base/env.ts'
import { fixedLimits } from '../../../lib/config/limits.ts'
import { StreamNetwork } from '../../../lib/net/stream-network.ts'
import { tcpTransport } from '../../../lib/net/tcp.ts'

const timeout = 30_000

/** Never answers. */
const silent = Infinity

/**
 * How many dials it takes until one connects, where the addresses of the name answer after so many milliseconds each; the last one refuses.
 * As Node.js does it: one address after the other, and each but the last has only so much time.
 */
function dialsTo (...answersMs: number[]): number {
  let isConnected = false
  const transport = tcpTransport((options: NetConnectOpts) => {
    const { autoSelectFamilyAttemptTimeout: attemptMs = NaN } = options as TcpNetConnectOpts
    const socket = new EventEmitter()
    attempts.push(() => {
      let passedMs = 0
      for (const answerMs of answersMs) {
        isConnected = answerMs < attemptMs && passedMs + answerMs < fixedLimits.dialMs.value
        if (isConnected) return socket.emit('connect')
        passedMs += attemptMs
        if (passedMs < fixedLimits.dialMs.value) socket.emit('connectionAttemptTimeout')
      }
    })
    return socket as Socket
  })
  const attempts: Array<() => void> = []
  for (let dials = 1; dials <= 20; dials++) {
    transport(3000, 'db')
    attempts.shift()?.()
    if (isConnected) return dials
  }
  return Infinity
}

test('tcp: a name is reached at whichever of its addresses answers, however far away and however many there are', { timeout }, async (t) => {
  t.equal(dialsTo(100), 1)
  t.equal(dialsTo(300), 2, 'an address that answers after 300 ms, before one that refuses')
  t.equal(dialsTo(1500), 4)
  t.equal(dialsTo(silent, silent, 300), 2)
  t.equal(dialsTo(...Array<number>(15).fill(silent), 100), 1, 'the last of many')
  t.ok(dialsTo(...Array<number>(7).fill(silent), 300) < 10, 'that, and far away')
})

test('tcp: connects, and fails as the system does', { timeout }, async (t) => {
  const server = createServer(socket => { socket.end('a') }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const transport = tcpTransport()
  const stream = await transport(port, 'localhost')
  t.equal(String((await once(stream, 'data'))[0]), 'a')
  await once(stream, 'close')
  server.close()
  await once(server, 'close')
  const [error] = await once(await transport(port, '127.0.0.1'), 'error') as [NodeJS.ErrnoException]
  t.equal(error.code, 'ECONNREFUSED')
})

test('tcp: while no DNS server answers, each name waits for one answer only', { timeout }, async (t) => {
  const server = createServer(socket => { socket.end() }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const { lookup } = dns
  t.teardown(() => {
    dns.lookup = lookup
    server.close()
  })
  const answers: Array<() => void> = []
  dns.lookup = ((...[, options, callback]: [string, object, () => void]) => {
    answers.push(() => { lookup('127.0.0.1', options, callback) })
  }) as typeof lookup

  const transport = tcpTransport()
  for (let dials = 0; dials < 10; dials++) (await transport(port, 'db')).destroy()
  const stream = await transport(port, 'db')
  t.equal(answers.length, 1, 'the system goes on with what nobody waits for, and others have to wait')
  for (const answer of answers) answer()
  await once(stream, 'connect')
  stream.destroy()
  const slow = await transport(port, 'db')
  t.equal(answers.length, 2, 'then it is looked up again')

  slow.destroy()
  answers[1]?.()
  await new Promise(resolve => { lookup('127.0.0.1', resolve) })
  await once(await transport(port, 'db'), 'connect')
  t.equal(answers.length, 2, 'an answer that comes too late for a dial is for the next one')
  await transport(port, 'db')
  t.equal(answers.length, 3, 'and for no other')
})

test('tcp: listens where a host is written as in a URL, and says what is no host', { timeout }, async (t) => {
  const network = new StreamNetwork({ env: realEnvironment })
  const listener = await network.listen({ port: 0, host: '[127.0.0.1]' })
  t.equal(listener.address.host, '127.0.0.1')
  const error = await network.listen({ port: 0, host: 'localhost:3000' }).catch((error: unknown) => error)
  t.match(String(error), /^TypeError: The option 'host' must be .*: write host: 'localhost', port: 3000$/)
  await network.close()
})
