/** The TTLs of observers beside each release. Needs the git history. */
import test from 'tape'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { releasedProgram } from '../../support/released.ts'
import { releaseNamed, releasesSince } from '../../support/releases.ts'
import { partOf } from '../../support/tier.ts'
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
    const cluster = await joinLate({ seed: 1, isPartial: false, large: [], quietMs: 3000, observer: await releasedProgram(release) })
    await compareTtls(t, cluster, 'after the copy')
  })
}

test('an observer copies a sublevel from a member of 0.1.0, which has no expiry records', { timeout }, async t => {
  const cluster = new SimCluster({ seed: 1, names: ['a'] })
  const [member, observer] = [cluster.machine('a'), cluster.addMachine('o', ['a'], { role: 'observer', sublevel: 'users' })]
  member.program = await releasedProgram(releaseNamed('0.1.0'))
  member.start()
  for (const key of ['!users!ann', 'x', 'y', 'z']) await cluster.until(member.db.put(key, '.'.repeat(400_000)))
  observer.start()
  t.deepEqual(await cluster.until(observer.db.keys().all()), ['!users!ann'])
})
