// In a browser, `lib/browser/scrubber.ts` takes the place of this file.
import type { ReplicatorError } from '../base/errors.ts'
import type { Input } from '../core/model/effects.ts'
import type { Links } from '../net/links/links.ts'
import type { ScrubHost } from './scrub/host.ts'
import { Scrubber } from './scrub/scrubber.ts'
import type { Disk } from './disk.ts'
import type { IntegrityChecker } from './integrity.ts'
import type { NodeEvents } from './node-events.ts'
import type { NodeInfo } from './node-info.ts'

interface ScrubbedNode {
  readonly info: NodeInfo
  readonly integrity: IntegrityChecker
  input (input: Input): void
  fail (error: ReplicatorError): void
}

type Parts =
  Pick<ScrubHost, 'env' | 'store' | 'room' | 'settings'> & { readonly links: Links, readonly events: NodeEvents }

export function createScrubber (node: ScrubbedNode, parts: Parts): Pick<Scrubber, keyof Scrubber> {
  return new Scrubber(scrubHostOf(node, parts))
}

function scrubHostOf (node: ScrubbedNode, { links, events, ...parts }: Parts): ScrubHost {
  const { info } = node
  const isDamaged = (): boolean => info.core?.isDamaged === true
  return {
    ...parts,
    core: () => info.core,
    self: () => info,
    peers: () => links.traffic.map(({ session }) => session.peer),
    setAsides: () => events.setAsides?.() ?? [],
    send: (to, message) => { links.sendScrub(to, message) },
    checkTables: options => node.integrity.checkTables(options),
    repair: operations => (info.disk as Disk).repair(operations),
    hasExpiringKeys: () => info.disk?.hasExpiringKeys === true,
    onIndexed: () => { info.disk?.onIndexed() },
    isDamaged,
    setDamaged (isOn) {
      if (isOn === isDamaged()) return
      info.repairedAt = info.core?.end ?? 0
      node.input({ type: 'damaged', isOn })
    },
    confirm: mark => { node.input({ type: 'confirmed', mark }) },
    report: error => { events.onError(error) },
    fail: error => { node.fail(error) }
  }
}
