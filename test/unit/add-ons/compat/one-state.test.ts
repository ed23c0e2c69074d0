/** A consistent read sees one state on real stores, in a process whose thread pool also hashes passwords. */
import { pbkdf2 } from 'node:crypto'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { promisify } from 'node:util'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { compatLevel } from '../../../../lib/add-ons/compat/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { oldStores } from '../../../support/old-stores.ts'
import { clients, secrets } from '../../../support/served.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { openAccounts, waysToSum } from '../../../support/transfers.ts'
import { addressOf, Switchboard } from '../../replicator/trio.ts'

const stores: Record<string, (location: string) => Promise<any>> = {
  'classic-level': async location => new ClassicLevel(location),
  RocksDB: async location => compatLevel(new (await oldStores()).RocksLevel(location)),
  'RocksDB with its log in files': async location => compatLevel(new (await oldStores()).RocksLevel(location), { location })
}
const patient = { writeTimeoutMs: 60_000, readTimeoutMs: 60_000, failureTimeoutMs: 30_000 }
const hash = () => promisify(pbkdf2)('made up', 'salt', 50_000, 32, 'sha256')

for (const [name, open] of Object.entries(stores)) {
  test(`each read has the sum of the accounts, on ${name}`, { timeout: 600_000 }, async t => {
    const [root, board, peers] = [await tempDirectory(t), new Switchboard(), [1, 2, 3].map(addressOf)]
    const nodes: Array<{ db: any, replicator: any }> = []
    for (const address of peers) {
      const db = await open(join(root, String(address.port)))
      const transport = board.transport(address.port)
      const replicator: any = Replicator(db, { ...address, ...patient, peers, transport, minConsensus: 1, secret: secrets.members })
      serve(replicator, { clients })
      board.add({ db, replicator, address })
      nodes.push({ db, replicator })
    }
    defer(t, () => Promise.all(nodes.map(({ db }) => db.close())))
    await Promise.all(nodes.map(({ replicator }) => replicator.ready()))
    const client = connect({ peers, secret: secrets.all, transport: board.transport(0), timeoutMs: 60_000, failureTimeoutMs: 30_000 })
    defer(t, () => client.close())

    const { db: writer } = nodes[0]!
    const readers = [...nodes, { replicator: client, db: client }]
      .map(({ replicator, db }) => waysToSum(replicator, db.sublevel('bank'), writer.supports.explicitSnapshots))
    const transfer = await openAccounts(writer.sublevel('bank'), new Random(1))
    // On cold code, a commit would take longer than the hashes.
    for (let i = 0; i < 100; i++) await transfer()
    for (const way of Object.keys(readers[0]!)) {
      const found = new Set<number>()
      for (let round = 0; round < (way.endsWith('Many') ? 5 : 1); round++) {
        const { end } = nodes[0]!.replicator.stats()
        const pending = transfer()
        while (nodes[0]!.replicator.stats().end === end) await nextTurn()
        const hashing = Promise.all(Array.from({ length: 4 }, hash))
        const sums = Promise.all(readers.map(ways => ways[way]!()))
        await pending.then(transfer)
        // A long range makes each node apply the transfers.
        await Promise.all([hashing, ...nodes.map(({ db }) => db.keys().all())])
        for (const sum of await sums) found.add(sum)
      }
      t.deepEqual([...found], [0], way)
    }
  })
}
