/** The TTLs of observers beside each release. Needs the git history. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { releasedProgram } from '../../support/released.ts'
import { releasesSince } from '../../support/releases.ts'
import { partOf } from '../../support/tier.ts'
import { defer } from '../../support/toolkit.ts'
import { compareKeptTtls, compareTtls, joinLate } from '../../unit/paths/late-observer.ts'

const timeout = 300_000

for (const release of partOf(releasesSince('0.2.0'), 3)) {
  test(`an observer of a sublevel gets its TTLs from a member of ${release.name}`, { timeout }, async t => {
    const cluster = await joinLate({ seed: 1, isPartial: true, large: ['users2'], quietMs: 0, member: await releasedProgram(release) })
    await cluster.run(() => false, 3000)
    await compareTtls(t, cluster, 'after the copy')
    await compareKeptTtls(t, cluster)
  })

  test(`an observer of ${release.name} learns the age of the log from a member of this version`, { timeout }, async t => {
    const cluster = await joinLate({ seed: 1, isPartial: false, large: [], quietMs: 3000, level: release.level, observer: await releasedProgram(release) })
    await compareTtls(t, cluster, 'after the copy')
  })
}

test('an observer copies a sublevel from a member of 0.1.0, which has no expiry records', { timeout }, async t => {
  const { Replicator: Released } = await releasedPackage('0.1.0')
  const [theirs, ours] = [new MemoryLevel(), new MemoryLevel()]
  const address = { host: '127.0.0.1', port: 1 }
  const member = Released(theirs, address)
  defer(t, () => theirs.close())
  for (const key of ['!users!ann', 'x', 'y', 'z']) await theirs.put(key, '.'.repeat(400_000))
  Replicator(ours, { role: 'observer', sublevel: 'users', peers: [address], transport: () => member.createServer() })
  defer(t, () => ours.close())
  t.deepEqual(await ours.keys().all(), ['!users!ann'])
})
