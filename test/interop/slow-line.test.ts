import { once } from 'node:events'
import net from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { WebSocket, WebSocketServer } from 'ws'
import { Replicator } from '../../index.ts'
import { webSocketStream, webSocketTransport } from '../../lib/net/transports/websocket.ts'

const host = '127.0.0.1'
/** 32 kbit/s: a whole WebSocket message of 16 KiB would take twice the failure timeout. */
const BYTES_PER_MS = 4
const failureTimeoutMs = 2000

async function * throttled (source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const chunk of source) {
    for (let at = 0; at < chunk.length; at += 400) {
      const part = chunk.subarray(at, at + 400)
      await sleep(part.length / BYTES_PER_MS)
      yield part
    }
  }
}

test('an observer copies a large value over a slow WebSocket, in one session', { timeout: 60_000 }, async (t) => {
  const [memberDb, observerDb] = [new MemoryLevel(), new MemoryLevel()]
  const member = Replicator(memberDb, { failureTimeoutMs })
  const value = 'v'.repeat(24 * 1024)
  await memberDb.put('key', value)

  let connections = 0
  const server = new WebSocketServer({ port: 0, host }).on('connection', socket => {
    connections++
    const stream = member.createServer()
    stream.pipe(webSocketStream(socket)).pipe(stream)
  })
  await once(server, 'listening')
  const proxy = net.createServer(near => {
    const far = net.connect((server.address() as net.AddressInfo).port, host)
    // It ends with an error when either side hangs up; `connections` tells whether that was too early.
    pipeline(near, far, throttled, near, () => {})
  }).listen(0, host)
  await once(proxy, 'listening')

  const peers = [{ host, port: (proxy.address() as net.AddressInfo).port }]
  const observer = Replicator(observerDb, { role: 'observer', peers, failureTimeoutMs, transport: webSocketTransport({ WebSocket }) })
  t.teardown(async () => {
    await Promise.all([observer.close(), member.close()])
    server.close()
    proxy.close()
  })
  await observer.ready()
  t.equal(await observerDb.get('key'), value)
  t.equal(connections, 1)
})
