/**
 * Dials nodes in every way, at the address in its argument. Runs in a network namespace that has this address. Prints
 * for each protection and way whether the dialler got the data, or its error code.
 */
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import net from 'node:net'
import type { Duplex } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import tls from 'node:tls'
import { MemoryLevel } from 'memory-level'
import { WebSocket, WebSocketServer } from 'ws'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import { exchange } from '../../../lib/add-ons/exchange/index.ts'
import { webSocketStream, webSocketTransport } from '../../../lib/net/transports/websocket.ts'
import { authority } from '../../interop/certificate.ts'
import { eventually } from '../../support/toolkit.ts'

type Protection = Pick<ReplicatorOptions, 'secret' | 'trustNetwork'>

const host = process.argv[2] as string
const root = authority()
const certificate = { ...root.issue('node', { names: [host] }), ca: root.cert }
const logger = { debug () {}, info () {}, warn () {}, error () {} }

async function holder (options: ReplicatorOptions) {
  const node = Replicator(new MemoryLevel(), { logger, port: 1, ...options }).on('error', () => {})
  await node.db.sublevel('notes').put('pin', '4711')
  return node
}

const join = (node: { createServer (): Duplex }) => (connection: Duplex) => connection.pipe(node.createServer()).pipe(connection)
const listening = async (server: Server | WebSocketServer) => await once(server, 'listening').then(() => (server.address() as AddressInfo).port)

/** Starts the node that dials. `begin` connects it, if its options do not. */
async function outcome (options: ReplicatorOptions, begin?: (node: Replicator<MemoryLevel>) => void): Promise<string> {
  const db = new MemoryLevel<string, string>()
  let refusal: string | undefined
  const node = Replicator(db, { logger, reads: 'local', ...options }).on('error', (error: Error & { code?: string }) => { refusal ??= error.code })
  begin?.(node)
  return await eventually(async () => refusal ?? await Promise.race([db.get('!notes!pin').catch(() => undefined), delay(100, null)]))
}

function waysOf (own: Protection): Record<string, () => Promise<string>> {
  const dialling = (port: number) => ({ peers: [{ host, port }], trustNetwork: true, ...own })
  const observe = (port: number, more?: ReplicatorOptions) => outcome({ role: 'observer', ...dialling(port), ...more })
  const listen = async (options: ReplicatorOptions) => (await (await holder({ ...own, ...options })).listen(0, host)).address.port
  return {
    listen: async () => await observe(await listen({})),
    piped: async () => await observe(await listening(net.createServer(join(await holder(own))).listen(0, host))),
    async WebSocket () {
      const accept = join(await holder(own))
      const server = new WebSocketServer({ host, port: 0 }).on('connection', socket => accept(webSocketStream(socket)))
      return await observe(await listening(server), { transport: webSocketTransport({ WebSocket }) })
    },
    TLS: async () => await observe(await listen({ tls: certificate }), { tls: certificate }),
    'unverified certificate': async () => await observe(
      await listen({ tls: { ...certificate, requestCert: true, rejectUnauthorized: false } }),
      { tls: { ...authority('another').issue('stranger'), ca: root.cert } }
    ),
    'plain text beside TLS': async () => await observe(await listen({ tls: { ...certificate, requestCert: true, mode: 'prefer' } })),
    'mutual TLS': async () => await observe(await listen({ tls: { ...certificate, requestCert: true } }), { tls: certificate }),
    async 'piped mutual TLS' () {
      const server = tls.createServer({ ...certificate, requestCert: true }, join(await holder(own))).listen(0, host)
      return await observe(await listening(server), { tls: certificate })
    },
    eventual: async () => await outcome({ consistency: 'eventual', ...dialling(await listen({ consistency: 'eventual' })) }),
    async exchange () {
      const node = await holder({})
      const { address } = await exchange(node, { db: node.db.sublevel('notes'), ...own }).listen(0, host)
      return await outcome({}, other => exchange(other, { db: other.db.sublevel('notes'), ...dialling(address.port) }))
    }
  }
}

const protections = { none: {}, trustNetwork: { trustNetwork: true }, secret: { secret: 'the secret of the members' } }
const outcomes: Record<string, Record<string, string>> = {}
for (const [name, protection] of Object.entries(protections)) {
  const ways = Object.entries(waysOf(protection))
  outcomes[name] = Object.fromEntries(await Promise.all(ways.map(async ([way, dial]) => [way, await dial()] as const)))
}
process.stdout.write(JSON.stringify(outcomes), () => process.exit())
