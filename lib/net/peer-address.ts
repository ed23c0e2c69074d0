import type { Address } from '../wire/identity.ts'
import { sameAddress } from '../wire/identity.ts'
import type { Session } from './network.ts'

/** How often an address is dialled again that last led to this node itself, or to one that is connected elsewhere. */
export const RECHECK_MS = 30_000

const loopbackNames = /^(.+\.)?localhost\.?$/i
const loopbackV4 = /^(0|0\.0\.0\.0|127(\.\d+){1,3})$/
// All zeros, or with a one at the end; or an IPv4 address in one of its two spellings.
const loopbackV6 = /^[0:]*:(0*1?|ffff:(0\.0\.0\.0|127(\.\d+){3}|0+:0+|7f[\da-f]{2}:[\da-f]+))$/i

/** Whether a host leads each machine that dials it to itself, so that on each it stands for another node. */
export function isLocalHost (host: string): boolean {
  return [loopbackNames, loopbackV4, loopbackV6].some(pattern => pattern.test(host))
}

/** Whether the peer of a session is at this address: it was dialled there, came from there, or says so. */
export function isAt (session: Pick<Session, 'address' | 'peer'>, address: Address): boolean {
  return sameAddress(session.address, address) || sameAddress(session.peer.address, address)
}

/** Of the addresses of one node, the first that leads others to it, too; if there is none, just the first. */
export function bestOf (addresses: ReadonlyArray<Address | null>): Address | null {
  const known = addresses.filter(address => address !== null)
  return known.find(({ host }) => !isLocalHost(host)) ?? known[0] ?? null
}

/**
 * Where a node that has dialled can be dialled, by where it came from; it tells the port. Null if that is not known.
 */
export function inferredAddress (stream: object, announced: Address | null): Address | null {
  const { remoteAddress } = stream as { remoteAddress?: unknown }
  if (announced === null || typeof remoteAddress !== 'string') return null
  // An IPv4 address, as a socket for both kinds shows it.
  return { host: remoteAddress.replace(/^::ffff:(?=\d+\.)/i, ''), port: announced.port }
}
