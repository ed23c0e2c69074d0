/** Programs of 1.0.0-rc.1 that 1.0.0-rc.2 has broken. The last release cannot judge them, so 1.0.0-rc.1 does. */
import test from 'tape'
import { errorCode } from '../../support/toolkit.ts'
import type { Version } from './versions.ts'
import { loadVersion, TREE } from './versions.ts'

const timeout = 300_000

type Exports = Version['exports']

async function withObserver ({ SimCluster }: Exports) {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  const members = [...cluster.machines]
  const observer = cluster.addMachine('o', cluster.names, { role: 'observer', failAfter: Infinity })
  await cluster.start().run(() => cluster.ready)
  return { cluster, members, observer }
}

const programs: Record<string, (exports: Exports) => Promise<unknown>> = {
  async 'transactions of a client read a cache while a key is deleted' ({ SimCluster, ClientSockets, KeyvStore }) {
    const cluster = new SimCluster({ seed: 1, names: ['a'] })
    const sockets = new ClientSockets(cluster)
    await cluster.start().run(() => cluster.ready)
    const { db } = sockets.connect('shop')
    const cache = new KeyvStore(db)
    const codes = []
    for (const count of [400, 1000]) {
      await cluster.until(cache.set('vat', '19'))
      const orders = Array.from({ length: count }, (_, i) => errorCode(db.transaction(async tx => {
        if (!await tx.has(`${count} ${i}`)) await tx.put(`${count} ${i}`, String(await cache.get('vat')))
      })))
      codes.push([...new Set(await cluster.until(Promise.all([...orders, errorCode(cache.delete('vat'))])))])
    }
    return codes
  },

  async 'an observer refreshes its cache while the cluster has no majority' (exports) {
    const { cluster, members, observer } = await withObserver(exports)
    const cache = new exports.KeyvStore(observer.replicator)
    await cluster.until(cache.set('price', '{"value":119}'))
    for (const member of members) if (!member.replicator.stats().isCoordinator) member.kill()
    const values = []
    let waits = 0
    for (let i = 0; i < 15; i++) {
      await cluster.run(() => false, 1000)
      const calledAt = cluster.world.now
      values.push(await cluster.until(cache.get('price')))
      if (cluster.world.now - calledAt > 100) waits++
      void errorCode(cache.set('price', '{"value":120}'))
    }
    return { values, waitsOnceAtMost: waits <= 1 }
  },

  async 'an observer declares its schedule and a default at an offline start' (exports) {
    const { cluster, members, observer } = await withObserver(exports)
    const declare = () => cluster.until(Promise.all([
      errorCode(exports.queue(observer.replicator, 'reports').schedule('nightly', '0 3 * * *', {})),
      errorCode(observer.replicator.put('theme', 'light', { ifAbsent: true }))
    ]))
    const online = await declare()
    for (const machine of [...members, observer]) machine.kill()
    observer.start()
    return { online, offline: await declare() }
  }
}

for (const [name, program] of Object.entries(programs)) {
  test(`as with 1.0.0-rc.1: ${name}`, { timeout }, async (t) => {
    const resultOn = async (version: string) => await program((await loadVersion(version)).exports)
    const expected = await resultOn('1.0.0-rc.1')
    t.deepEqual(await resultOn(TREE), expected, JSON.stringify(expected))
    t.notDeepEqual(await resultOn('1.0.0-rc.2'), expected, 'the comparison finds the break')
  })
}
