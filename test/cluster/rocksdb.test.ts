/** Three processes on RocksDB, through `compatLevel()`. Installs packages at its first run. */
import { once } from 'node:events'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { z } from 'zod'
import { restore } from '../../lib/add-ons/archive/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { compatLevel } from '../../lib/add-ons/compat/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { Random } from '../support/check/random.ts'
import { assertEqualDigests, audit } from '../support/cluster/audit.ts'
import type { Cluster } from '../support/cluster/cluster.ts'
import { createCluster, startCluster } from '../support/cluster/cluster.ts'
import { Load } from '../support/cluster/load.ts'
import { oldStores } from '../support/old-stores.ts'
import { defer, errorCode, eventually, tempDirectory } from '../support/toolkit.ts'
import { oneSeed } from '../support/seeds.ts'

const { RocksLevel, url: rocksdb } = await oldStores()
const timeout = 240_000
const seed = oneSeed()
const keys = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5']
const patient = { minConsensus: 1, writeTimeoutMs: 120_000, readTimeoutMs: 120_000 }

function testBothLogs (title: string, run: (t: test.Test, hasLocation: boolean) => Promise<void>): void {
  for (const hasLocation of [false, true]) test(`RocksDB${hasLocation ? ' with location' : ''}: ${title}`, { timeout }, async (t) => { await run(t, hasLocation) })
}

testBothLogs('nodes are killed and restarted under load', async (t, hasLocation) => {
  t.comment(`SEEDS=${seed}`)
  const random = new Random(seed)
  const cluster = await startCluster(t, { rocksdb, hasLocation, replicator: { writeTimeoutMs: 800, readTimeoutMs: 800 } })
  await cluster.ready()
  const load = new Load(cluster.nodes, { random, clientsPerNode: 3, keys, isPaced: true })
  load.start()

  // Each node once, in any order, and then all at once.
  for (const victims of [...random.sample(cluster.nodes, 3).map(node => [node]), cluster.nodes]) {
    await load.operations(random.integer(100, 300))
    await Promise.all(victims.map(node => node.kill()))
    await Promise.all(victims.map(node => node.start()))
    await cluster.ready()
  }

  await load.operations(200)
  await load.stop()
  t.ok(load.history.some(({ outcome }) => outcome === 'unknown'), 'kills have interrupted operations')
  await audit(t, cluster, load)
  for (const { name, config } of cluster.nodes) {
    t.ok(readdirSync(config.location).some(file => file.startsWith('OPTIONS-')), `${name} has a file that only RocksDB writes`)
    t.equal(existsSync(join(config.location, 'quorum-level')), hasLocation, 'it has log files only with location')
  }
})

testBothLogs('an empty node is refilled under load, although it is killed during the copy', async (t, hasLocation) => {
  const cluster = await startCluster(t, { rocksdb, hasLocation, replicator: { ...patient, logBytesMax: 256 * 1024 } })
  await cluster.ready()
  const [a, b, c] = [cluster.node('a'), cluster.node('b'), cluster.node('c')]
  const bulk = { first: 0, count: 1500, bytes: 4096, perWrite: 20 }
  await a.call('fill', bulk)
  await c.kill()
  rmSync(c.config.location, { recursive: true })
  await cluster.forget(c)
  await a.call('removePeer', 'c', false)
  const load = new Load([a, b], { random: new Random(seed), clientsPerNode: 1, keys, isPaced: true })
  load.start()
  await load.operations(20)

  const empty = await cluster.add({ name: 'c', knows: [a, b], replicator: patient })
  const phases = new Set<string>()
  empty.on('replicator:sync', ({ phase }) => phases.add(phase))
  await Promise.all([once(empty, 'halted'), empty.start({ haltAt: 'copy' })])
  await empty.kill()
  await load.operations(20)
  phases.clear()
  await empty.start()
  await cluster.ready()
  t.ok(phases.has('copy') && phases.has('verify'), `it gets a copy, which is verified: ${[...phases].join(', ')}`)

  load.add(empty)
  await load.operations(50)
  await load.stop()
  await audit(t, cluster, load, { bulks: [bulk] })
})

const members = { ...patient, secret: 'the secret of the members' }
const Order = z.object({ id: z.string(), number: z.number(), state: z.string(), mails: z.number() })

/** An application with a table and a queue, on a client of this cluster. */
async function openShop (t: test.Test, cluster: Cluster) {
  const secret = 'the secret of the client'
  await cluster.ready()
  for (const node of cluster.nodes) await node.call('serve', secret)
  const peers = cluster.nodes.map(({ config }) => `${config.host}:${config.port}`)
  const db = connect({ peers, secret, timeoutMs: 120_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  const orders = table(db, 'orders', { schema: Order, key: ['id'], indexes: { byState: ['state'], byNumber: { fields: ['number'], unique: true } } })
  await orders.ready()
  const mails = queue<string>(db, 'mails')
  const idsOf = async (state: string) => (await orders.find('byState', { eq: [state] })).rows.map(({ id }) => id)

  return {
    db,
    orders,
    idsOf,
    order: (id: string, number: number) => db.transaction(async (tx) => {
      await orders.insert({ id, number, state: 'new', mails: 0 }, { tx })
      await mails.add(id, { tx })
    }),
    async sendMails () {
      const worker = mails.work(({ payload }) => async (tx) => {
        await orders.update([payload], row => ({ ...row, state: 'sent', mails: row.mails + 1 }), { tx })
      }, { concurrency: 4 })
      await eventually(async () => (await idsOf('new')).length === 0, timeout).finally(() => worker.close())
    }
  }
}

test('RocksDB: a client uses a table and a queue, and goes on in a cluster that is restored from the backup', { timeout }, async (t) => {
  const folder = join(await tempDirectory(t), 'backup')
  const first = await startCluster(t, { rocksdb, replicator: members })
  const shop = await openShop(t, first)
  const ids = Array.from({ length: 12 }, (_, i) => `order ${10 + i}`)
  const [early, late] = [ids.slice(0, 8), ids.slice(8)]
  await Promise.all(early.map((id, i) => shop.order(id, i)))
  t.equal(await errorCode(shop.order('duplicate', 0)), 'LEVEL_CONDITION_FAILED')
  // The snapshot has the early orders, and the archived log has all that follows.
  await first.node('a').call('archive', folder)
  await shop.sendMails()
  await Promise.all(late.map((id, i) => shop.order(id, early.length + i)))
  t.deepEqual([await shop.idsOf('sent'), await shop.idsOf('new')], [early, late])
  const entries = await shop.db.iterator().all()
  await shop.db.close()
  await first.node('a').call('archive', folder)
  await first.destroy()
  t.notOk(existsSync(first.directory), 'all disks are lost')

  const second = await createCluster(t, { rocksdb, replicator: members })
  const into = compatLevel(new RocksLevel(second.node('b').config.location))
  await restore({ folder, into }).finally(() => into.close())
  await Promise.all(second.nodes.map(node => node.start()))
  const restored = await openShop(t, second)
  t.deepEqual(await restored.db.iterator().all(), entries, `all ${entries.length} entries are restored`)
  await restored.sendMails()
  t.deepEqual((await restored.orders.getMany(ids.map(id => [id]))).map(row => row?.mails), ids.map(() => 1), 'each job has counted once')
  await restored.db.close()
  await assertEqualDigests(t, second)
})
