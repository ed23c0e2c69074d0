/** A consistent read sees one state, whenever its store reads. */
import tape from 'tape'
import { Random } from '../../lib/tools/sim/random.ts'
import { searchSeeds } from '../support/tier.ts'
import { openAccounts, waysToSum } from '../support/transfers.ts'
import { simulatedClients } from '../unit/add-ons/handle/support.ts'

tape('each read has the sum of the accounts, on a store that reads late', { timeout: 600_000 }, async t => {
  for (const seed of searchSeeds(4, 2)) {
    const random = new Random(seed)
    const disk = { lateReads: true, reorders: true, snapshots: seed % 2 === 0, readMs: 100 }
    const { cluster, a, connect, until } = await simulatedClients({ seed, disk })
    const { db: client } = connect('reader')
    const readers = [...cluster.machines.map(({ replicator, db }) => [replicator, db]), [client, client]]
      .map(([owner, db]: any) => waysToSum(owner, db.sublevel('bank'), disk.snapshots))
    const transfer = await until(openAccounts(a.db.sublevel('bank'), random))
    const wrong = new Set<string>()
    await until((async () => {
      for (const way of Object.keys(readers[0]!)) {
        for (let round = 0; round < 8; round++) {
          await transfer()
          const sums = Promise.all(readers.map(ways => ways[way]!()))
          await transfer()
          // A long range makes each node apply the transfers.
          await Promise.all(cluster.machines.map(({ db }) => db.keys().all()))
          if ((await sums).some(sum => sum !== 0)) wrong.add(way)
        }
      }
    })())
    t.deepEqual([...wrong], [], `seed ${seed}`)
  }
})
