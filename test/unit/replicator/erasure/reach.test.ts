/** The copies that an erasure must find outside its range. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { indexRangesOf } from '../../../../lib/replicator/erasure/index-keys.ts'
import { kernelParts } from '../../../../lib/replicator/kernel/kernel-parts.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000

async function start (t: Test) {
  const db = new ClassicLevel(await tempDirectory(t))
  defer(t, () => db.close())
  const replicator = Replicator(db, { name: 'a', secret: 'the secret of the members' })
  await replicator.ready()
  return { db, replicator }
}

test('an erasure of rows extends to the indexes of a table in a sublevel', { timeout }, async t => {
  const { db, replicator } = await start(t)
  const secret = 'the secret of the shop'
  serve(replicator, { clients: [{ secret, sublevel: 'shop' }] })
  const client = connect({ secret, transport: () => replicator.createServer() })
  defer(t, () => client.close())
  const users = table(client, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'] } } })
  await users.ready()
  await users.put({ id: 1, email: 'ann' })
  const entries = (await db.keys().all()).filter(key => key.includes('ann'))
  t.equal(entries.length, 1)
  // In a store this small, any compaction drops the entry, so the files would not show a range that is left out.
  const { store } = kernelParts.get(db)!.runner.interception
  const ranges = await indexRangesOf(store, [Buffer.from('!shop!!users!'), Buffer.from('!shop!!users"')])
  t.deepEqual(entries.filter(key => ranges.some(([gte, lt]) => key >= String(gte) && key < String(lt))), entries)
})

test('each kind of set-aside is reported', { timeout }, async t => {
  const { db, replicator } = await start(t)
  const paths = ['damaged', 'damaged.partial', 'removed', 'removed.partial'].map(name => join(db.location, 'autopilot', name))
  for (const path of paths) mkdirSync(path, { recursive: true })
  const { remaining } = await replicator.erase({ gte: 'a', lt: 'b' })
  t.deepEqual(remaining, paths.map(where => ({ kind: 'set-aside', where, node: 'a' })))
})
