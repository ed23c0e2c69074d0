/** Clusters of a released version and this one: upgraded one node after the other, while all of them write. */
import test from 'tape'
import type { Test } from 'tape'
import type { SyncProgress } from '../../index.ts'
import { NEWEST_LEVEL } from '../../lib/core/model/level.ts'
import { version as thisVersion } from '../../lib/base/version.ts'
import { Random } from '../support/check/random.ts'
import { assertEqualDigests, audit } from '../support/cluster/audit.ts'
import type { Cluster } from '../support/cluster/cluster.ts'
import { createCluster } from '../support/cluster/cluster.ts'
import type { ClusterNode } from '../support/cluster/cluster-node.ts'
import { Load } from '../support/cluster/load.ts'
import { releasedEntry } from '../support/released.ts'
import { mixedReleases } from '../support/left-out.ts'
import { oneSeed } from '../support/seeds.ts'
import { partOf } from '../support/tier.ts'

const timeout = 240_000
const seed = oneSeed()
const patience = { writeTimeoutMs: 30_000, readTimeoutMs: 30_000 }
const replicator = { minConsensus: 1, failureTimeoutMs: 1000, ...patience }
const keys = ['k0', 'k1', 'k2', 'k3', 'k4']

/** Three nodes of the release, with clients on each. */
async function released (t: Test, old: { entry: string }, options: Record<string, unknown> = {}): Promise<{ cluster: Cluster, load: Load }> {
  t.comment(`SEEDS=${seed}`)
  const cluster = await createCluster(t, { replicator: { ...replicator, ...options } })
  await Promise.all(cluster.nodes.map((node) => node.start(old)))
  await cluster.ready()
  const load = new Load(cluster.nodes, { random: new Random(seed), clientsPerNode: 2, keys, isPaced: true })
  load.start()
  await load.operations(50)
  return { cluster, load }
}

/** Only a node that goes refuses anything. */
function assertOthersWentOn (t: Test, load: Load): void {
  const ofNodesThatGo = /: (LEVEL_REPLICATOR_CLOSED|LEVEL_DATABASE_NOT_OPEN|NodeDiedError): /
  t.deepEqual(load.failures.filter((failure) => !ofNodesThatGo.test(failure)), [], 'no node that stays refuses anything')
}

for (const release of mixedReleases) {
  const old = { entry: releasedEntry(release) }

  for (const order of partOf(['followers', 'coordinator'], 2)) {
    test(`upgrade from ${release.name}: the ${order} first, with kills in the middle`, { timeout }, async (t) => {
      const { cluster, load } = await released(t, old)
      const leader = await cluster.coordinatorOf(cluster.nodes[0] as ClusterNode)
      const others = cluster.nodes.filter((node) => node !== leader)
      const [first, second, third] = (order === 'followers' ? [...others, leader] : [leader, ...others]) as [ClusterNode, ClusterNode, ClusterNode]

      /** While it is away, the others go on. What they have written, it gets from their logs. */
      const restart = async (node: ClusterNode, how: 'close' | 'kill', version: { entry?: string } = {}): Promise<void> => {
        await node[how]()
        await load.operations(30)
        await node.start(version)
        await cluster.whenLive([node.name], node === third ? first : third)
        await load.operations(30)
      }
      await restart(first, 'close')
      await restart(first, 'kill')
      await restart(second, 'close')
      await restart(third, 'kill', old)
      const { level, heldBackBy } = await first.call('stats')
      t.deepEqual({ level, heldBackBy }, { level: release.level, heldBackBy: [] })
      const versions = await Promise.all([first, second, third].map(async (node) => (await node.call('stats')).version))
      t.deepEqual(versions, [thisVersion, thisVersion, release.version], 'each node tells its version')
      await load.stop()
      await assertEqualDigests(t, cluster)
      load.start()

      await restart(third, 'close')
      for (const node of cluster.nodes) await node.whenStats(({ level }) => level === NEWEST_LEVEL)
      await load.operations(50)
      await load.stop()
      assertOthersWentOn(t, load)
      await audit(t, cluster, load)
    })
  }

  test(`a new cluster with a founder of ${release.name} works at its level`, { timeout }, async (t) => {
    const cluster = await createCluster(t, { replicator })
    const [a, b] = cluster.nodes as [ClusterNode, ClusterNode]
    await Promise.all(cluster.nodes.map((node) => node.start(node === b ? old : {})))
    await cluster.ready()
    await a.call('put', 'key', 'value')
    t.deepEqual([await b.call('get', 'key'), (await a.call('stats')).level], ['value', release.level])
  })

  test(`upgrade from ${release.name}: the last old node leaves, and the others go on with what is new`, { timeout }, async (t) => {
    const { cluster, load } = await released(t, old)
    const [first, second, third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode]
    for (const node of [first, second]) {
      await node.close()
      await node.start()
      await cluster.whenLive([node.name], third)
    }
    await load.stop()
    t.deepEqual(await third.leave(), { code: 0, signal: null }, 'it accepts the view without it')
    await cluster.forget(third)
    for (const node of [first, second]) {
      const { members } = await node.whenStats(({ level }) => level === NEWEST_LEVEL)
      t.equal(members.length, 2)
    }
    await first.call('put', 'after', 'it')
    t.equal(await second.call('get', 'after'), 'it')
  })

  test(`upgrade from ${release.name}: old and new nodes give each other copies, observers follow both, and a member goes back`, { timeout }, async (t) => {
    const { cluster, load } = await released(t, old, { logBytesMax: 65_536 })
    const [a, b, c] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode]
    const restart = async (node: ClusterNode, version: { entry?: string } = {}): Promise<void> => {
      await node.close()
      await node.start(version)
      // Unlike the wait for the others' view, this rejects if the node refuses its data.
      await node.call('ready')
      await cluster.whenLive([node.name], node === a ? c : a)
    }
    /** It misses more than the logs of the others keep. */
    const copy = async (node: ClusterNode, first: number, version: { entry?: string } = {}): Promise<void> => {
      const phases = new Set<string>()
      node.on('replicator:sync', ({ phase }: SyncProgress) => { phases.add(phase) })
      await node.kill()
      await a.call('fill', { first, count: 300, bytes: 4096 })
      await node.start(version)
      await cluster.whenLive([node.name], a)
      t.ok(phases.has('copy'), `${node.name} gets a copy`)
    }
    const observe = async (name: string, version: { entry?: string } = {}): Promise<ClusterNode> => {
      const observer = await cluster.add({ name, knows: [c], replicator: { ...patience, role: 'observer' } })
      await observer.start(version)
      await observer.call('ready')
      await observer.call('sync')
      return observer
    }
    const writeOn = async (observer: ClusterNode, value: string): Promise<void> => {
      await load.perform(observer, observer.name, { kind: 'put', key: observer.name, value })
      t.equal(await a.call('get', observer.name), value, `${observer.name}: ${value}`)
    }

    const bulks = [{ first: 0, count: 600, bytes: 4096 }]
    const newObserver = await observe('new-observer')
    await writeOn(newObserver, 'at old members')
    await copy(c, 0)
    await restart(a)
    await copy(b, 300, old)
    const oldObserver = await observe('old-observer', old)
    await writeOn(oldObserver, 'at old and new members')

    await restart(b)
    await writeOn(oldObserver, 'at new members')
    await restart(b, old)
    await writeOn(newObserver, 'with a member that went back')
    await load.stop()
    assertOthersWentOn(t, load)
    await audit(t, cluster, load, { bulks })
  })

  test(`upgrade from ${release.name}: a cluster at level 2 rises once no member holds it back, and a member can go back`, { timeout }, async (t) => {
    const { cluster, load } = await released(t, old, { level: 2 })
    const [a, b, c] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode]
    const restart = async (node: ClusterNode, version: { entry?: string }, level?: number): Promise<void> => {
      await node.close()
      if (level === undefined) delete node.config.replicator.level
      else node.config.replicator.level = level
      await node.start(version)
      await node.call('ready')
      await cluster.whenLive([node.name], node === a ? c : a)
      await load.operations(30)
    }
    const observer = await cluster.add({ name: 'pinned', knows: [b], replicator: { ...patience, role: 'observer', level: 2 } })
    await observer.start(old)
    await observer.call('ready')
    for (const node of [a, b]) await restart(node, old)
    await restart(a, {})
    const { level, heldBackBy } = await a.call('stats')
    t.deepEqual({ level, heldBackBy }, { level: 2, heldBackBy: [c.name] }, 'a member with the option holds the cluster back')

    await restart(c, {})
    for (const node of [a, b, c]) await node.whenStats(({ level }) => level === NEWEST_LEVEL)
    await observer.whenNotReady()
    // Before that, it may have found nobody.
    await observer.whenStats(({ lastError, waitingFor }) => /LEVEL_PROTOCOL_VERSION|too old/.test(`${String(lastError)} ${waitingFor}`))
    t.pass('an observer with the option is told why it is cut off')
    await cluster.forget(observer)
    await restart(a, old)
    t.equal((await a.call('stats')).level, NEWEST_LEVEL, 'the member has gone back, and the level has not')
    await load.stop()
    assertOthersWentOn(t, load)
    await audit(t, cluster, load)
  })
}
