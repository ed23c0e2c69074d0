/** A script with a client, for `test/interop/client-process.test.ts`. Its arguments: a scenario, and the port of a node. */
import { once } from 'node:events'
import net from 'node:net'
import { Duplex } from 'node:stream'
import { mock } from 'node:test'
import { MessageChannel } from 'node:worker_threads'
import { WebSocket } from 'ws'
import type { ConnectOptions } from '../../lib/add-ons/client/index.ts'
import { messagePortStream } from '../../lib/net/transports/message-port.ts'
import { webSocketTransport } from '../../lib/net/transports/websocket.ts'

const [scenario = '', port, secret = ''] = process.argv.slice(2)
const fake = (): void => { mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] }) }

if (scenario === 'loaded under fake timers') fake()
const { connect } = await import('../../lib/add-ons/client/index.ts')
mock.timers.reset()

const transports: Record<string, ConnectOptions['transport']> = {
  ws: webSocketTransport({ WebSocket }),
  'MessagePort' (port, host) {
    const { port1, port2 } = new MessageChannel()
    const [far, socket] = [messagePortStream(port2), net.connect(port, host).unref()]
    far.pipe(socket).pipe(far)
    port2.unref()
    return messagePortStream(port1)
  },
  'stream without unref()' (port, host) {
    const socket = net.connect(port, host)
    return Duplex.from({ readable: socket, writable: socket } as any)
  }
}

const options = { peers: [`127.0.0.1:${port}`], secret, transport: transports[scenario], timeoutMs: 60_000, failureTimeoutMs: 30_000 }
const db = connect(options)
await db.put(scenario, 'first')

if (scenario.includes('fake timers')) {
  fake()
  for (const each of [db, connect(options)]) await Promise.all([each.increment('n'), each.keys().all(), each.put('a', 'b')])
  const silent = (): Duplex => new Duplex({ read () {}, write () {} })
  console.log(await connect({ secret, transport: silent, timeoutMs: 20, failureTimeoutMs: 20 }).get('a').catch(({ code }) => code))
  mock.timers.reset()
  await db.put('a', 'c')
} else if (scenario in transports) {
  // An open snapshot survives the time after which an idle stream without `unref()` is closed.
  const snapshot = db.snapshot()
  await db.get(scenario, { snapshot })
  if (scenario === 'stream without unref()') {
    const { port1, port2 } = new MessageChannel()
    setTimeout(() => { port2.close() }, 1500).unref()
    await once(port1.on('message', () => {}), 'close')
  }
  console.log(await db.get(scenario, { snapshot }))
  if (scenario === 'stream without unref()') await snapshot.close()
}
