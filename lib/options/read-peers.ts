import { fixedLimits } from '../limits.ts'
import type { Address, PeerName } from '../net/network.ts'
import { isSameHost, readHost } from '../net/tcp.ts'
import { integer } from './option-values.ts'

/** Called with each setting that is no error, but has no effect. */
export type Warn = (warning: string) => void

/** Checks the option `peers`: those that are given by their addresses, and those that are given by name. */
export function readPeers (
  options: ReadonlyArray<Address | PeerName>,
  own: Address | null,
  isTcp: boolean,
  warn: Warn
): { peers: Address[], discovery: PeerName[] } {
  if (!Array.isArray(options)) throw new TypeError("The option 'peers' must be an array")
  const peers: Address[] = []
  const discovery: PeerName[] = []
  const isSame = (a: Address, b: Address): boolean =>
    a.port === b.port && (isTcp ? isSameHost(a.host, b.host) : a.host === b.host)
  for (const [i, peer] of options.entries()) {
    const name = readPeerName(peer, `peers[${i}]`, warn)
    if (name !== null) {
      discovery.push(name)
      continue
    }
    const address = readAddress(peer, `peers[${i}].`, isTcp, warn)
    // A node among its own peers, or one peer twice, would count for what it is not.
    if (![own, ...peers].some(other => other !== null && isSame(other, address))) peers.push(address)
  }
  if (peers.length + discovery.length > fixedLimits.peers.value) {
    throw new TypeError(`The option 'peers' must have at most ${fixedLimits.peers.value} entries`)
  }
  return { peers, discovery }
}

/**
 * Checks an address that a caller gave. `what` names it in errors: `'peers[0].'`, for example. Only a transport of the
 * caller's (not `isTcp`) knows what its hosts are.
 */
export function readAddress (address: unknown, what: string, isTcp: boolean, warn: Warn): Address {
  if (typeof address !== 'object' || address === null) {
    throw new TypeError(`A peer must be an object with host and port (${what}host, ${what}port)`)
  }
  const { host, port } = address as { host?: unknown, port?: unknown }
  if (typeof host !== 'string' || host === '' || host.length > fixedLimits.hostChars.value) {
    throw new TypeError(
      `The option '${what}host' must be a non-empty string of at most ${fixedLimits.hostChars.value} characters`
    )
  }
  warnOfOthers(address, ['host', 'port'], what, warn)
  return { host: isTcp ? readHost(host, `${what}host`) : host, port: integer(`${what}port`, port as number, 1, 65535) }
}

/** Null if it is not given by name. */
function readPeerName (peer: unknown, what: string, warn: Warn): PeerName | null {
  if (typeof peer !== 'object' || peer === null) return null
  const { dns, srv, host, port } = peer as { dns?: unknown, srv?: unknown, host?: unknown, port?: unknown }
  if (dns === undefined && srv === undefined) return null
  const kind = dns === undefined ? 'srv' : 'dns'
  const name = kind === 'dns' ? dns : srv
  if (typeof name !== 'string' || name === '' || name.length > fixedLimits.dnsChars.value) {
    throw new TypeError(
      `The option '${what}.${kind}' must be a name of at most ${fixedLimits.dnsChars.value} characters`
    )
  }
  if (host !== undefined || (kind === 'dns' && srv !== undefined)) {
    throw new TypeError(`The option '${what}' must have one of host, dns and srv, not several`)
  }
  warnOfOthers(peer, ['dns', 'srv', 'port'], `${what}.`, warn)
  if (kind === 'dns') {
    return { dns: readHost(name, `${what}.dns`), port: integer(`${what}.port`, port as number, 1, 65535) }
  }
  if (port !== undefined) throw new TypeError(`The option '${what}' takes no port: SRV records tell it`)
  return { srv: readHost(name, `${what}.srv`) }
}

/** Programs that pass unknown properties must go on working, but they may rely on them. */
function warnOfOthers (peer: object, known: readonly string[], what: string, warn: Warn): void {
  const others = Object.entries(peer)
    .filter(([name, value]) => value !== undefined && !known.includes(name))
    .map(([name]) => `'${what}${name}'`)
  if (others.length === 0) return
  warn(
    `${others.join(', ')} has no effect: of a peer, only ${known.join(' and ')} count. ` +
      "How it is connected, such as over TLS, is up to the option 'transport'"
  )
}
