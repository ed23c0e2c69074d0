import type { Address } from '../wire/identity.ts'
import { sameAddress } from '../wire/identity.ts'
import type { Session } from './network.ts'

/** The redial interval for an address that led to this node, or to a peer connected at another address. */
export const RECHECK_MS = 30_000

const loopbackNames = /^(.+\.)?localhost\.?$/i
const loopbackV4 = /^(0|0\.0\.0\.0|127(\.\d+){1,3})$/
// Matches `::`, `::1`, and local IPv4-mapped addresses in dotted or hex form.
const loopbackV6 = /^[0:]*:(0*1?|ffff:(0\.0\.0\.0|127(\.\d+){3}|0+:0+|7f[\da-f]{2}:[\da-f]+))$/i

/** Whether a host is loopback or unspecified, and so means a different node on each machine. */
export function isLocalHost (host: string): boolean {
  return [loopbackNames, loopbackV4, loopbackV6].some(pattern => pattern.test(host))
}

/** Whether the peer of a session is at this address: it was dialled there, came from there, or says so. */
export function isAt (session: Pick<Session, 'address' | 'peer'>, address: Address): boolean {
  return sameAddress(session.address, address) || sameAddress(session.peer.address, address)
}

/** Picks a node's first non-local address, or else its first address. */
export function bestOf (addresses: ReadonlyArray<Address | null>): Address | null {
  const known = addresses.filter(address => address !== null)
  return known.find(({ host }) => !isLocalHost(host)) ?? known[0] ?? null
}

/** Combines an inbound connection's remote IP with the peer's announced port. Null if either is unknown. */
export function inferredAddress (stream: object, announced: Address | null): Address | null {
  const { remoteAddress } = stream as { remoteAddress?: unknown }
  if (announced === null || typeof remoteAddress !== 'string') return null
  // A dual-stack socket shows IPv4 addresses with this prefix.
  return { host: remoteAddress.replace(/^::ffff:(?=\d+\.)/i, ''), port: announced.port }
}
