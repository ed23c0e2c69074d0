import { networkInterfaces } from 'node:os'
import { isLocalHost } from '../../net/peer-address.ts'

/** This machine's IP addresses, except those for loopback or for one link. */
export function ownAddresses (): string[] {
  try {
    return Object.values(networkInterfaces()).flat()
      .flatMap(one => one === undefined || isLocalHost(one.address) || one.scopeid ? [] : [one.address])
  } catch {
    // systemd's RestrictAddressFamilies can forbid the list. The address at which a caller arrives still works.
    return []
  }
}
