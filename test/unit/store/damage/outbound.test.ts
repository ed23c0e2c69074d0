/** Wrong data with valid checksums must not reach an archive or another site. */
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import tape from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { FILE_BYTES } from '../../../../lib/add-ons/archive/spool.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { fill } from '../../../support/admin.ts'
import { nodeOf, plant } from '../../../support/hidden.ts'
import { cluster, defer, eventually, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 120_000

/** No background scrub gets there first. */
async function damagedCluster (t: Test) {
  const trio = await cluster(t, { minConsensus: 1, scrubIntervalMs: Infinity })
  for (const { replicator } of trio.nodes) replicator.on('error', () => {})
  await trio.a.db.put('key', 'right')
  await plant(trio.b.replicator, 'key', 'wrong')
  return trio
}

async function restored (folder: string): Promise<string | undefined> {
  const db = new MemoryLevel<string, string>()
  await restore({ folder, into: db })
  return await db.get('key')
}

tape('an archive snapshot is taken after a repair', { timeout }, async t => {
  const folder = await tempDirectory(t)
  const { b } = await damagedCluster(t)
  const backup = archive(b.replicator, folder)
  await backup.flush()
  await backup.close()
  t.same([await restored(folder), b.replicator.stats().scrub.repairedKeys], ['right', 1])
})

tape('an archive snapshot waits while the members differ without a majority', { timeout }, async t => {
  const folder = await tempDirectory(t)
  const { a, b, c } = await damagedCluster(t)
  await c.db.close()
  const codes: unknown[] = []
  const backup = archive(b.replicator, folder, { onError: (error: Error & { code?: unknown }) => codes.push(error.code) })
  t.ok(await eventually(() => codes.includes('LEVEL_NO_MAJORITY')))
  await a.db.put('key', 'decided')
  await backup.flush()
  await backup.close()
  t.equal(await restored(folder), 'decided')
})

tape('an archive snapshot begins again if the node is repaired meanwhile', { timeout }, async t => {
  const folder = await tempDirectory(t)
  const { b } = await damagedCluster(t)
  // The node is repaired after its last piece has been read.
  const { integrity } = nodeOf(b.replicator)
  const checkRanges = integrity.checkRanges.bind(integrity)
  let checks = 0
  integrity.checkRanges = async (ranges, signal) => {
    if (++checks !== 2) return await checkRanges(ranges, signal)
    await plant(b.replicator, 'key', 'wrong')
    await b.replicator.scrub()
  }
  // Several parts, so that the tables are checked again before the last.
  await fill(b.db, 'later', Math.ceil(3 * FILE_BYTES / 2 ** 21), 'v'.repeat(2 ** 20))
  const codes: unknown[] = []
  const backup = archive(b.replicator, folder, { onError: (error: Error & { code?: unknown }) => codes.push(error.code) })
  await backup.flush()
  await backup.close()
  t.same([await restored(folder), codes], ['right', ['LEVEL_DAMAGED']])
})

tape("an exchange's first scan is done after a repair", { timeout }, async t => {
  const folder = join(await tempDirectory(t), 'shared')
  const { b } = await damagedCluster(t)
  const db = new MemoryLevel<string, string>()
  const other = Replicator(db)
  defer(t, () => db.close())
  for (const [site, replicator] of Object.entries({ one: b.replicator, other })) {
    const link = exchange(replicator, { db: replicator.db, folder, site, intervalMs: 100 })
    defer(t, () => link.close())
  }
  t.equal(await eventually(() => db.get('key')), 'right')
})
