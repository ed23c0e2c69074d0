/** `clear()` on a node whose reads may be stale. */
import test from 'tape'
import type { ReplicatorOptions } from '../../../index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'

const timeout = 60_000
const kinds: Record<string, ReplicatorOptions> = {
  'an observer': { role: 'observer' },
  'an observer of a sublevel': { role: 'observer', sublevel: 'tokens' },
  'a member with local reads': { reads: 'local' }
}

for (const [kind, options] of Object.entries(kinds)) {
  test(`${kind} clears each key that was acknowledged before the call`, { timeout }, async t => {
    const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } }).start()
    await cluster.run(() => cluster.ready)
    const stale = cluster.addMachine('d', ['a', 'b', 'c'], options)
    stale.start()
    await cluster.until(stale.replicator.ready())
    const tokens = stale.db.sublevel('tokens')
    const left: string[] = []
    for (const name of [...'abcabcabc']) {
      const written = cluster.machine(name).db.sublevel('tokens')
      await cluster.until(written.put(name, 'valid').then(() => tokens.clear()))
      left.push(...await cluster.until(written.keys().all()))
    }
    t.deepEqual(left, [])

    for (const name of 'abc') cluster.machine(name).kill()
    await cluster.run(() => false, 20_000)
    const error = await cluster.until(tokens.clear().catch(error => error))
    t.deepEqual([error?.code, error?.outcome], ['LEVEL_TIMEOUT', 'aborted'], 'alone, it cannot know the keys')
  })
}
