import test from 'tape'
import type { View } from '../../../lib/core/model/view.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { Addresses } from '../../../lib/links/addresses.ts'
import type { Link } from '../../../lib/links/link.ts'
import type { LinkEvents, LinkOwner } from '../../../lib/links/owner.ts'
import type { Network } from '../../../lib/net/network.ts'

const timeout = 30_000

test('addresses: one where nobody answers is dialled for as long as a member is missing', { timeout }, async (t) => {
  const undialled: number[] = []
  const network = { undial: ({ port }) => { undialled.push(port) } } as Network
  const owner = { id: 'a', knownView: null as Pick<View, 'members'> | null }
  const links = new Map<string, Link>()
  const settings = { address: null, discovery: [], role: 'member' } as const
  const addresses = new Addresses(network, settings, realEnvironment, undefined, owner as LinkOwner, links, {} as LinkEvents)
  const old = { host: 'h', port: 1 }
  addresses.remember([old])

  addresses.fail(old)
  t.deepEqual(undialled, [], 'it knows no members')
  owner.knownView = { members: ['a', 'b', 'c'] }
  links.set('b', {} as Link)
  addresses.fail(old)
  t.deepEqual(undialled, [], 'one may be there')
  links.set('c', {} as Link)
  addresses.fail(old)
  t.deepEqual(undialled, [1], 'all are elsewhere')
})
