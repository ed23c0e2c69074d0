/**
 * Replication on an application's HTTP port. The dialler asks for the upgrade `quorum-level`. After the answer 101,
 * the connection carries the same bytes as TCP does.
 */
import type { ConnectionOptions } from 'node:tls'
import { checked, optional, optionsOf, protective } from '../../base/options.ts'
import { checkListenOrder } from '../../replicator/listen-order.ts'
import type { Transport } from '../transport.ts'
import type { Acceptor, HttpServer } from './http-accept.ts'
import { routesOf } from './http-accept.ts'
import { UpgradeStream } from './http-dial.ts'

export type { Acceptor, HttpServer, Transport }

export interface HttpTransportOptions {
  /**
   * Dials over HTTPS. An object has options for `tls.connect()` of Node.js, such as `ca`.
   * @defaultValue false
   */
  https?: boolean | ConnectionOptions
  /**
   * The path of the request, by which a proxy can route it.
   * @defaultValue `/quorum-level`
   */
  path?: string | undefined
}

export interface AttachOptions {
  /**
   * Accepts only upgrades of this path, so that several replicators can share a server.
   * @defaultValue any path
   */
  path?: string | undefined
}

/** The result of `attach()`. */
export interface Attachment extends AsyncDisposable {
  /** Stops accepting connections. Existing ones stay open. */
  close (): Promise<void>
}

const pathOption = checked(
  "a URL's path, like '/replication', without a query",
  value => typeof value === 'string' && /^\/[\w.~%!$&'()*+,;=:@/-]*$/.test(value)
)

const httpsOption = checked(
  'a boolean, or an object with options for tls.connect()',
  value => typeof value === 'boolean' || (typeof value === 'object' && !Array.isArray(value))
)

const readTransportOptions = optionsOf<HttpTransportOptions>()({
  https: protective(optional(httpsOption, false)),
  path: optional(pathOption, '/quorum-level')
})

const readAttachOptions = optionsOf<AttachOptions>()({
  path: optional(pathOption, null)
})

/**
 * For the option `transport`: dials by HTTP upgrade. The other side calls `attach()`.
 *
 * @example
 * const replicator = Replicator(db, { ...options, transport: httpTransport({ https: true }) })
 */
export function httpTransport (options: HttpTransportOptions = {}): Transport {
  const { https, path } = readTransportOptions(options)
  const tls = https === true ? {} : https || null
  return (port, host) => new UpgradeStream({ host, port, path }, tls)
}

/**
 * Passes the connections of `httpTransport()` from a server to a replicator, or to an exchange. The server handles all
 * other requests and upgrades as before. It must listen before the program waits for the replicator.
 *
 * @example
 * attach(replicator, app.listen(3000))
 */
export function attach (replicator: Acceptor, server: HttpServer, options: AttachOptions = {}): Attachment {
  if (typeof replicator?.createServer !== 'function') {
    throw new TypeError("The first argument 'replicator' must be a replicator or an exchange")
  }
  const { path } = readAttachOptions(options)
  const routes = routesOf(server)
  if (routes.has(path)) {
    throw new TypeError("This server has a replicator already: close that attachment, or give this one another 'path'")
  }
  const route = { acceptor: replicator }
  routes.set(path, route)
  const stopChecking = checkListenOrder(replicator, server)
  const close = async (): Promise<void> => {
    if (routes.get(path) === route) routes.delete(path)
    stopChecking()
  }
  return { close, [Symbol.asyncDispose]: close }
}
