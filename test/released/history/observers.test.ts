/** The TTLs of observers beside each release. Needs the git history. */
import test from 'tape'
import { releasedProgram } from '../../support/released.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { compareKeptTtls, compareTtls, joinLate } from '../../unit/paths/late-observer.ts'

const timeout = 300_000

for (const release of mixedReleases) {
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
