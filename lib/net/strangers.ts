/** A node without a secret admits only its own machine and verified certificates, unless it trusts its network. */
import { Socket } from 'node:net'
import { assertNoPlaceholder } from '../base/placeholder.ts'
import type { Settings } from '../config/options.ts'
import { isLocalHost } from './peer-address.ts'

const advice = "Give all nodes the same 'secret', or set trustNetwork: true if no stranger can connect"

/** The random `instance` of each open network of this process, unless strangers can connect to it, and so read that. */
export const ownInstances = new Set<string>()

/** A connection, or a stream that wraps one. */
interface Carrier {
  readonly remoteAddress?: unknown
  readonly localAddress?: unknown
  readonly authorized?: unknown
  getPeerCertificate? (): { readonly raw?: unknown } | null
  readonly postMessage?: unknown
  /** Set on a connection to an application's HTTP server, where a proxy can make any stranger look local. */
  readonly mayBeProxied?: boolean
  /** The stream that was piped into `createServer()`. */
  readonly source?: Carrier
  /** The WebSocket of `webSocketStream()`, the port of `messagePortStream()`, or the socket of an HTTP request. */
  readonly socket?: Carrier
  /** The socket of a WebSocket from `ws`. */
  readonly _socket?: Carrier
}

/**
 * Returns why a node without a secret refuses an inbound connection, or null. `instanceOf` reads the dialler's
 * `instance`, which no refused dialler learns.
 */
export function strangerRefusal (stream: object, instanceOf?: () => string | undefined): string | null {
  const { source = stream as Carrier } = stream as Carrier
  const isOwn = (): boolean => ownInstances.has(instanceOf?.() ?? '')
  if (source.mayBeProxied === true) {
    if (isOwn()) return null
    return `came through an HTTP server, perhaps from another machine, and this node has no secret. ${advice}`
  }
  const carriers = [source, source.socket, source.socket?._socket]
  const socket = carriers.find(hasAddress)
  if (socket === undefined) {
    if (carriers.some(isLocalChannel) || isOwn()) return null
    return `may be on another machine, since its stream has no remoteAddress, and this node has no secret. ${advice}`
  }
  if (isLocalHost(String(socket.remoteAddress))) return null
  // A resumed TLS session counts as authorized even if it never had a certificate.
  if (socket.authorized === true && socket.getPeerCertificate?.()?.raw !== undefined) return null
  return `is on another machine, and this node has no secret. ${advice}`
}

/** Whether a carrier without an address is a Unix socket, a pipe or a MessagePort. Any other may wrap a network. */
function isLocalChannel (carrier: Carrier | undefined): boolean {
  return carrier instanceof Socket ? !carrier.destroyed : typeof carrier?.postMessage === 'function'
}

/** A TCP socket that was reset has lost its remote address, but may still deliver data. */
function hasAddress (carrier: Carrier | undefined): boolean {
  return typeof (carrier?.remoteAddress ?? carrier?.localAddress) === 'string'
}

/**
 * Throws if the secret is a placeholder, or if the node would refuse its own TCP peers. Without that check, the first
 * nodes of an upgrade would work by dialling the older ones, and the cluster would stop at the last.
 */
export function assertProtected ({ secrets, trustNetwork, transport, tls, role, peers, discovery }: Settings): void {
  for (const secret of secrets) assertNoPlaceholder(secret, 'secret')
  if (secrets.length > 0 || trustNetwork || transport !== null || role === 'observer' || tls?.mayVerifyPeers) return
  const hosts = [...peers.map(({ host }) => host), ...discovery.map(name => 'dns' in name ? name.dns : name.srv)]
  if (hosts.every(isLocalHost)) return
  throw new TypeError(`The option 'peers' names other machines, but this node has no secret. ${advice}`)
}
