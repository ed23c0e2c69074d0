/** The copies that an erasure must find outside its range. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000

async function start (t: Test) {
  const db = new ClassicLevel(await tempDirectory(t), { compression: false })
  defer(t, () => db.close())
  const replicator = Replicator(db, { name: 'a', secret: 'the secret of the members' })
  await replicator.ready()
  return { db, replicator }
}

test('the index entries of a table in a sublevel are erased with its rows', { timeout }, async t => {
  const { db, replicator } = await start(t)
  const secret = 'the secret of the shop'
  serve(replicator, { clients: [{ secret, sublevel: 'shop' }] })
  const client = connect({ secret, transport: () => replicator.createServer() })
  defer(t, () => client.close())
  const users = table(client, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'] } } })
  const email = randomBytes(16).toString('hex')
  const isOnDisk = () => readdirSync(db.location)
    .some(name => /\.(ldb|log)$/.test(name) && readFileSync(join(db.location, name)).includes(email))
  await users.ready()
  // This leaves the address only in the key of an index entry's tombstone.
  await client.transaction(async tx => {
    await users.put({ id: 1, email }, { tx })
    await users.del([1], { tx })
  })
  await replicator.sync()
  await db.compactRange('~', '~')
  t.ok(isOnDisk())
  const { complete } = await replicator.erase({ sublevel: db.sublevel('shop').sublevel('users') })
  t.deepEqual([complete, isOnDisk()], [true, false])
})

test('each kind of set-aside is reported', { timeout }, async t => {
  const { db, replicator } = await start(t)
  const paths = ['damaged', 'damaged.partial', 'removed', 'removed.partial'].map(name => join(db.location, 'autopilot', name))
  for (const path of paths) mkdirSync(path, { recursive: true })
  const { remaining } = await replicator.erase({ gte: 'a', lt: 'b' })
  t.deepEqual(remaining, paths.map(where => ({ kind: 'set-aside', where, node: 'a' })))
})
