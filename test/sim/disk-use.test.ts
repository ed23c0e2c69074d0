import tape from 'tape'
import { SimCluster, SimLevel } from '../../lib/tools/sim/index.ts'

const timeout = 60_000

tape('the log of founders does not grow to the size of the data that one of them brings along', { timeout }, async (t) => {
  const MIB = 2 ** 20
  const cluster = new SimCluster({ seed: 3, replicator: { logBytesMax: MIB } })
  const [a] = cluster.machines
  const data = Array.from({ length: 2000 }, (_, i) => ({ key: `k${i}`, value: new Uint8Array(10_000).fill(i % 256) }))
  a?.disk.sync(a.disk.write(data))
  cluster.start()
  let most = 0
  const isReady = await cluster.run(() => {
    for (const { replicator } of cluster.machines) most = Math.max(most, replicator.stats().logBytes)
    return cluster.ready
  }, 600_000)
  t.ok(isReady)
  for (const { disk } of cluster.machines) t.equal(disk.get('k1999')?.length, 10_000)
  t.ok(most < 10 * MIB, `${(most / MIB).toFixed(1)} MiB of ${data.length / 100} MB`)
})

/** Whoever reads 1000 entries at once reads all data. */
function readAllSlowly (t: tape.Test, cluster: SimCluster, ms: () => number): void {
  type Iterator = { _nextv: (size: number) => Promise<unknown> }
  const prototype = SimLevel.prototype as unknown as { _iterator: (options: { values: boolean }) => Iterator }
  const { _iterator } = prototype
  t.teardown(() => { prototype._iterator = _iterator })
  prototype._iterator = function (options): Iterator {
    const iterator = _iterator.call(this, options)
    const nextv = iterator._nextv.bind(iterator)
    iterator._nextv = async (size) => {
      if (size === 1000 && options.values) await new Promise<void>(resolve => { cluster.world.schedule(ms(), 'a large read', resolve) })
      return await nextv(size)
    }
    return iterator
  }
}

tape('a node joins also where it takes long to read all data, to compare them', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 5, names: ['a'] })
  let ms = 0
  readAllSlowly(t, cluster, () => ms)
  cluster.start()
  if (!await cluster.run(() => cluster.ready, 60_000)) throw new Error('not ready')
  const { db } = cluster.machine('a')
  await cluster.until(db.batch(Array.from({ length: 2500 }, (_, i) => ({ type: 'put', key: `k${i}`, value: 'v' }))))

  const b = cluster.addMachine('b', ['a'])
  b.start()
  t.ok(await cluster.run(() => b.replicator.stats().sync?.phase === 'copy', 60_000))
  const begun = cluster.world.now
  ms = 200_000
  const write = (): void => {
    void db.put('k0', String(cluster.world.now))
    cluster.world.schedule(60_000, 'a client', write)
  }
  write()
  t.ok(await cluster.run(() => cluster.ready, 2_000_000))
  const minutes = (cluster.world.now - begun) / 60_000
  t.ok(minutes > 11, `after ${minutes.toFixed(1)} minutes`)
})
