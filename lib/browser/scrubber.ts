import { codes, ReplicatorError } from '../base/errors.ts'
import type { Links } from '../net/links/links.ts'
import type * as host from '../node/scrub-host.ts'
import type { Scrubber as Full } from '../node/scrub/scrubber.ts'

export const createScrubber: typeof host.createScrubber = (_node, { links }) => new Scrubber(links)

/** Takes the place of the scrubber: a page checks nothing, and declines the requests of other members. */
class Scrubber implements Pick<Full, keyof Full> {
  readonly stats = {
    last: null,
    checkedAt: null,
    running: false,
    repairing: false,
    overdue: false,
    repairedKeys: 0,
    repairs: null,
    disputedKeys: 0,
    damage: []
  }

  readonly onMessage: Full['onMessage']

  constructor (links: Links) {
    this.onMessage = (peer, message) => {
      if (message.type === 'compare') links.sendScrub(peer, { type: 'compared', id: message.id, digest: null })
      if (message.type === 'check') links.sendScrub(peer, { type: 'checked', id: message.id, result: null })
    }
  }

  start (): void {}
  observe (): void {}
  async end (): Promise<void> {}
  async acknowledgeRepairs (): Promise<boolean> { return false }
  async confirm (): Promise<void> {}
  comparedReader (): ReturnType<Full['comparedReader']> { return { read: async () => null } }

  async * overwritten (): ReturnType<Full['overwritten']> { return { dropped: 0, unreadable: 0 } }

  async scrub (): Promise<never> {
    throw new ReplicatorError(codes.notSupported, 'A browser has no scrubber: call scrub() on a server')
  }
}
