import test from 'tape'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { seededStore } from '../../../sim/harness/seeded-store.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 120_000

/** Runs the world until all machines hold the same, and returns that; null if they never do. */
async function converge (cluster: SimCluster, keys: number): Promise<Array<[string, string]> | null> {
  for (let round = 0; round < 30; round++) {
    await cluster.run(() => false, 2000)
    const all = await cluster.until(Promise.all(cluster.machines.map(({ db }) => db.iterator().all()))) as Array<Array<[string, string]>>
    if (new Set(all.map(entries => JSON.stringify(entries))).size === 1 && all[0]?.length === keys) return all[0]
  }
  return null
}

test('nodes write through cuts, kills and power cuts, and converge with every write', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 3)) {
    // b relays.
    const cluster = new SimCluster({ seed, disk: seededStore(seed), replicator: { consistency: 'eventual' }, peers: { a: ['b'], b: [], c: ['b'] } }).start()
    const { random } = cluster.world
    const written: Array<[string, string]> = []
    for (let i = 10; i < 40; i++) {
      const machine = random.pick(cluster.machines)
      await cluster.until(machine.db.batch([{ type: 'put', key: `own ${i}`, value: `${i}` }, { type: 'put', key: 'shared', value: `${i}` }]))
      written.push([`own ${i}`, `${i}`])
      await cluster.run(() => false, random.below(20))
      const victim = random.pick(cluster.machines)
      random.pick([
        () => { victim.kill() },
        () => { victim.cutPower() },
        () => { cluster.cut('b', random.pick(['a', 'c'])) },
        () => { cluster.heal() },
        () => {}
      ])()
      victim.start()
    }
    cluster.heal()
    t.deepEqual((await converge(cluster, written.length + 1))?.slice(0, -1), written, `seed ${seed}`)
  }
})

test('minConsensus 0 finds its peers by dns and srv', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 0 }, peers: { a: [], b: [], c: [] } })
  cluster.dns.records.set('all', ['a', 'b', 'c'])
  for (const machine of cluster.machines) machine.discovery = [machine.name === 'a' ? { srv: 'all' } : { dns: 'all', port: 1 }]
  cluster.start()
  await cluster.until(Promise.all(cluster.machines.map(({ db, name }) => db.put(name, name))))
  t.deepEqual(await converge(cluster, 3), [['a', 'a'], ['b', 'b'], ['c', 'c']])
})
