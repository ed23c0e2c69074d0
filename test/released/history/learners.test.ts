/** Learners and observers in simulated clusters in which some machines run release 0.4.0. Needs the git history. */
import test from 'tape'
import type { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Load, startCluster } from '../../sim/harness/slow-load.ts'
import { hasSlowLinks } from '../../sim/harness/slowdowns.ts'
import { releasedProgram } from '../../support/released.ts'
import { releaseNamed } from '../../support/releases.ts'

const timeout = 300_000
const program = await releasedProgram(releaseNamed('0.4.0'))

const downgrade = (names: string) => (cluster: SimCluster): void => {
  for (const name of names) cluster.machine(name).program = program
}

test('with 0.4.0: a member behind a slow link is demoted, and promoted when the link is fast', { timeout }, async (t) => {
  for (const old of 'abc') {
    const { cluster, coordinator, followers: [victim, other] } = await startCluster({ prepare: downgrade(old) })
    const load = new Load(cluster, [coordinator], 140)
    const endSlowdown = hasSlowLinks(201)(victim, cluster)
    await cluster.run(() => false, 9000)
    const { live, slowMembers: [slow] } = coordinator.replicator.stats()
    t.same([live.length, slow?.demotions], [2, old === other.name ? 1 : 2], `${old} is older`)
    endSlowdown()
    t.ok(await cluster.run(() => coordinator.replicator.stats().live.length === 3, 12_000))
    t.same(load.errors, [])
  }
})

test('with 0.4.0: observers keep their sessions, and their source shows their position', { timeout }, async (t) => {
  for (const old of ['abc', 'o']) {
    const { cluster, coordinator, followers } = await startCluster({
      prepare: cluster => {
        cluster.addMachine('o', ['a', 'b', 'c'], { role: 'observer' })
        downgrade(old)(cluster)
      }
    })
    const { replicator: observer } = cluster.machine('o')
    await cluster.until(coordinator.db.put('key', 'value'))
    await cluster.run(() => false, 3000)
    t.same([observer.status, observer.trace().filter(({ event }) => event === 'down')], ['ready', []])
    const shown = [coordinator, ...followers].flatMap(({ replicator }) => replicator.stats().peers)
      .filter(peer => peer.observer).map(({ applied }) => applied)
    t.equal(Math.max(...shown), old === 'o' ? observer.stats().applied : 0, `${old} older`)
  }
})
