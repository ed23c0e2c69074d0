/** Dumps and archives of this version beside 1.2.0. Needs the git history. */
import { text } from 'node:stream/consumers'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { archive, dump } from '../../../lib/add-ons/archive/index.ts'
import { startCluster } from '../../support/mixed-cluster.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { errorCode } from '../../support/toolkit.ts'
import { MemoryFolder } from '../../unit/add-ons/archive/memory-folder.ts'
import { alone } from '../../unit/add-ons/archive/one-node.ts'

const timeout = 120_000

test("a client's dump of nodes of 1.2.0 has the TTLs, or rejects if it cannot tell", { timeout }, async t => {
  const old = await releasedPackage('1.2.0')
  const db = (await startCluster(t, [old, old, old])).client(currentPackage)
  await db.batch(Array.from({ length: 1100 }, (_, i) => ({ type: 'put', key: `k${i}`, value: '' })))
  await db.put('token', '', { ttlMs: 3_600_000 })
  const entries = (await text(dump(db))).trim().split('\n').map(line => JSON.parse(line))
  t.deepEqual([entries.length, entries.filter(({ ttlMs }) => ttlMs > 3_000_000).map(({ key }) => key)], [1101, ['token']])

  const lines = dump(db)
  await lines.next()
  await db.del('token')
  t.equal(await errorCode(text(lines)), 'LEVEL_CONFLICT')
})

test('1.2.0 restores a snapshot that has idempotency keys', { timeout }, async t => {
  const [{ replicator }, folder, into] = [alone(t), new MemoryFolder(), new MemoryLevel()]
  await replicator.increment('balance', 100, { idempotencyKey: 'payment' })
  await archive(replicator, folder).close()
  await (await releasedPackage('1.2.0')).restore({ folder, into })
  t.deepEqual(await into.iterator().all(), [['balance', '100']])
})
