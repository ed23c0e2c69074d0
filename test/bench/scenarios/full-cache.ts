import { join } from 'node:path'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { Child } from '../child.ts'
import type { FullCacheMethods } from '../processes/full-cache.ts'
import type { MemberConfig } from '../processes/level-shop.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const secret = 'the-members-secret-of-the-full-cache'

async function measure (bench: Bench): Promise<Row[]> {
  const { cachedLists, fullCacheMs } = bench.settings
  const peers = (await freePorts(3)).map(port => ({ host: '127.0.0.1', port }))
  const members = await Promise.all(peers.map(({ host, port }) => Child.start<FullCacheMethods>('full-cache', {
    system: 'member',
    location: join(bench.folder, `member-${port}`),
    port,
    library: undefined,
    blockCacheBytes: undefined,
    replicator: { host, port, peers: peers.filter(peer => peer.port !== port), secret, minConsensus: 1 }
  } satisfies MemberConfig)))
  try {
    bench.note('filling')
    await members[0]!.call('fill', cachedLists)
    for (const member of members) await member.call('fillCache', cachedLists)
    bench.note('lists and writes')
    const watched = await Promise.all(members.map(member => member.call('watch', cachedLists, fullCacheMs)))
    return watched.map((values, i) => ({ name: `member ${i + 1}`, values: { ...values } }))
  } finally {
    await Promise.all(members.map(member => member.kill()))
  }
}

export const fullCache: Scenario = {
  name: 'full-cache',
  title: 'Leases beside a full read cache',
  about: 'Three members with default timeouts and the default cache, which counts of lists of 200 rows fill with spans. ' +
    'Then each reads pages and counts of random lists, and changes a row before one in 20. ' +
    'A lapse is an expired lease or a missing member, checked every 5 ms: there should be none.',
  columns: [
    { key: 'lists', title: 'lists', digits: 0 },
    { key: 'writes', title: 'writes', digits: 0 },
    { key: 'cacheMegabytes', title: 'cache MB', digits: 0 },
    { key: 'pauseMs', title: 'longest pause, ms', digits: 0, range: true },
    { key: 'collectionMs', title: 'longest collection, ms', digits: 0, range: true },
    { key: 'lapses', title: 'lapses', digits: 0, range: true }
  ],
  measure
}
