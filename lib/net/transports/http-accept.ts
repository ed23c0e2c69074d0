/**
 * Takes the upgrades of `httpTransport()` from an application's server. A listener for 'upgrade' is not enough:
 *
 * - All listeners get each upgrade, and some refuse those that they do not know, as `ws` does.
 * - While a server has such a listener, Node.js no longer serves requests with `Upgrade: h2c` as plain requests.
 * - `server.close()` waits for upgraded connections, so a program that closes its database afterwards would hang.
 */
import type { IncomingMessage, Server as PlainServer } from 'node:http'
import type { Http2SecureServer, Http2Server } from 'node:http2'
import type { Server as SecureServer } from 'node:https'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { PROTOCOL } from './http-dial.ts'

/** An HTTP/2 server works only with TLS and `allowHTTP1`. Frameworks such as Hono have one type for all four. */
export type HttpServer =
  | PlainServer<any, any>
  | SecureServer<any, any>
  | Http2Server<any, any, any, any>
  | Http2SecureServer<any, any, any, any>

/** A replicator, or an exchange. */
export interface Acceptor {
  createServer (): Duplex
}

/** A server's acceptors by path. The one under null gets all other paths. */
type Routes = Map<string | null, { readonly acceptor: Acceptor }>

/** A server keeps its option `shouldUpgradeCallback` as a property. */
interface UpgradingServer extends NodeJS.EventEmitter {
  shouldUpgradeCallback (request: IncomingMessage): boolean
}

/** The private fields by which Node.js counts a server's connections. Under TLS, it counts the parent. */
interface CountedSocket {
  readonly _parent?: CountedSocket | null
  _server?: { _connections: number, _emitCloseIfDrained (): void } | null
}

const SWITCHING = `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${PROTOCOL}\r\n\r\n`

const routesByServer = new WeakMap<UpgradingServer, Routes>()

/** Returns the routes of a server. The first call begins to intercept its upgrades. */
export function routesOf (server: unknown): Routes {
  if (isHttpServer(server)) return routesByServer.getOrInsertComputed(server, intercept)
  if (isHttp2Server(server)) {
    throw new TypeError(
      "The second argument 'server' speaks only HTTP/2, which has no upgrades. Give it TLS and the option " +
        "'allowHTTP1', in Fastify as https: { allowHTTP1: true }"
    )
  }
  throw new TypeError(
    "The second argument 'server' must be an http.Server or an https.Server, " +
      "such as the result of Express's app.listen(), or Fastify's app.server"
  )
}

function isHttp2Server (server: any): boolean {
  return typeof server?.updateSettings === 'function'
}

function isHttpServer (server: any): server is UpgradingServer {
  return typeof server?.shouldUpgradeCallback === 'function'
}

function intercept (server: UpgradingServer): Routes {
  const routes: Routes = new Map()
  const { emit, shouldUpgradeCallback } = server
  // Node.js emits 'upgrade' only if there is a listener. This one exists only from our request to its event.
  const placeholder = (): void => {}

  server.shouldUpgradeCallback = request => {
    server.off('upgrade', placeholder)
    if (acceptorFor(request, routes) === undefined) return shouldUpgradeCallback.call(server, request)
    server.on('upgrade', placeholder)
    return true
  }

  server.emit = (event: string | symbol, ...args: any[]) => {
    const acceptor = event === 'upgrade' ? acceptorFor(args[0], routes) : undefined
    if (acceptor === undefined) return emit.call(server, event, ...args)
    server.off('upgrade', placeholder)
    accept(acceptor, args[1], args[2])
    return true
  }

  return routes
}

function acceptorFor ({ method, headers, url = '' }: IncomingMessage, routes: Routes): Acceptor | undefined {
  if (method !== 'GET' || headers.upgrade?.toLowerCase() !== PROTOCOL) return undefined
  const route = routes.get(url.replace(/\?.*/, '')) ?? routes.get(null)
  return route?.acceptor
}

function accept (acceptor: Acceptor, socket: Socket, head: Buffer): void {
  // The server has removed its own listener, and a reset must not end the process.
  socket.on('error', () => {})
  stopCounting(socket as CountedSocket)
  // See `strangerRefusal()`.
  Object.assign(socket, { mayBeProxied: true })
  socket.write(SWITCHING)
  socket.unshift(head)
  const stream = acceptor.createServer()
  stream.pipe(socket).pipe(stream)
}

/** Hands a connection over to the replicator, which needs it until the server's last request has been answered. */
function stopCounting (socket: CountedSocket): void {
  const counted = socket._parent ?? socket
  const server = counted._server
  if (server == null) return
  counted._server = null
  server._connections--
  server._emitCloseIfDrained()
}
