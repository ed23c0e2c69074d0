/** Nodes of clusters and of exchanges share one handshake. The cluster id of an identity tells which kind it is. */
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Identity } from './network.ts'

/** The name of the exchange behind `consistency: 'eventual'`. */
export const EVENTUAL_NAME = 'quorum-level/eventual'

/** "qlvl-ex" in hex. A cluster draws its id at random, so it never begins like that. */
const EXCHANGE = '716c766c2d6578'
const EVENTUAL = `${EXCHANGE}01`

/** Returns the cluster id that an exchange presents. `digest` is the hex digest of `name`. */
export function exchangeCluster (name: string, digest: string): string {
  return (name === EVENTUAL_NAME ? EVENTUAL : `${EXCHANGE}00`) + digest.slice(0, 16)
}

/** Returns an error if one side is an exchange, and the other is a cluster node or a different exchange; else null. */
export function mismatchOf (own: Identity, peer: Identity): ReplicatorError | null {
  const isExchange = ({ cluster }: Identity): boolean => cluster.startsWith(EXCHANGE)
  if (own.cluster === peer.cluster || (!isExchange(own) && !isExchange(peer))) return null

  const describe = (node: Identity): string => {
    if (node.cluster.startsWith(EVENTUAL)) return "a replicator with consistency: 'eventual'"
    return isExchange(node) ? 'an exchange' : "a node of a cluster, with consistency: 'strong'"
  }
  const [here, there] = [describe(own), describe(peer)]
  const advice = isExchange(own) === isExchange(peer) || ![own, peer].some(node => node.cluster.startsWith(EVENTUAL))
    ? 'Is the port right?'
    : "The option 'consistency' must be the same on all nodes"
  return new ReplicatorError(
    codes.exchangeMismatch,
    here === there
      ? "the other side is an exchange of another name. The option 'name' must be the same at all sites"
      : `this is ${here}, and the other side is ${there}. ${advice}`
  )
}
