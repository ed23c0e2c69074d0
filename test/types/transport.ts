/** The transports take what browsers, Node.js and `ws` have, and give what the option `transport` takes. */
import type { Server } from 'node:http'
import type { Http2SecureServer, Http2Server } from 'node:http2'
import { MessageChannel as NodeMessageChannel } from 'node:worker_threads'
import express from 'express'
import fastify from 'fastify'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { WebSocket as WsWebSocket } from 'ws'
import { Replicator } from '../../index.ts'
import { attach, httpTransport } from '../../lib/net/transports/http.ts'
import { messagePortStream, messagePortTransport } from '../../lib/net/transports/message-port.ts'
import { suite } from '../../lib/tools/transport-suite/index.ts'
import { webSocketStream, webSocketTransport } from '../../lib/net/transports/websocket.ts'

const db = new MemoryLevel()
/** The type that `serve()` of @hono/node-server returns. */
declare const honoServer: Server | Http2Server | Http2SecureServer

export function transports (): void {
  Replicator(db, { transport: webSocketTransport() })
  Replicator(db, { transport: webSocketTransport({ WebSocket: globalThis.WebSocket, url: undefined }) })
  Replicator(db, { transport: webSocketTransport({ WebSocket: WsWebSocket, url: (port, host) => `wss://${host}:${port}` }) })
  Replicator(db, { transport: (port, host) => webSocketStream(new globalThis.WebSocket(`wss://${host}:${port}`, 'protocol')) })
  Replicator(db, { transport: messagePortTransport(() => new globalThis.MessageChannel().port1) })
  Replicator(db, { transport: messagePortTransport(async () => new NodeMessageChannel().port1) })
  messagePortStream(new globalThis.MessageChannel().port2).end()
  const replicator = Replicator(db, { transport: httpTransport({ https: { ca: '' }, path: undefined }) })
  attach(replicator, express().listen(3000))
  attach(replicator, fastify().server)
  attach(replicator, fastify({ https: {} }).server, { path: '/nodes' })
  attach(replicator, honoServer)

  // @ts-expect-error: it needs the server, not the application
  attach(replicator, express())
  // @ts-expect-error: it needs a class, not a socket
  webSocketTransport({ WebSocket: new WsWebSocket('ws://localhost') })
  // @ts-expect-error: a port, not a channel
  messagePortStream(new globalThis.MessageChannel())
  // @ts-expect-error: there is nobody to connect to without listen
  suite({ test, transport: webSocketTransport(), database: () => db })
}
