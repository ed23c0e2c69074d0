import { toBytes } from '../../base/text.ts'
import type { Settings } from '../../config/options.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { Address } from '../network.ts'
import { keyOf } from './dial-set.ts'

/** Hex digits of each of the two checksums. */
const DIGITS = 8

/** A fingerprint of where a node is configured to run: its address's checksum, then its peer list's checksum. */
export function placementOf (own: Address | null, peers: readonly Address[], names: Settings['discovery']): string {
  const listed = [...peers.map(keyOf), ...names.map(name => JSON.stringify(name, Object.keys(name).sort()))]
  return checksumOf(own === null ? '' : keyOf(own)) + checksumOf(listed.sort().join(' '))
}

/**
 * Compares two fingerprints: true if the peers have changed, and the node's address has changed or is unset. The node
 * may then be a clone.
 */
export function isElsewhere (now: string, before: string): boolean {
  const [address, peers] = [now.slice(0, DIGITS), now.slice(DIGITS)]
  const none = checksumOf('')
  return peers !== none && !before.endsWith(peers) && (address === none || !before.startsWith(address))
}

export function checksumOf (text: string): string {
  return crc32c(toBytes(text)).toString(16).padStart(DIGITS, '0')
}
