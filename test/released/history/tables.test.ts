import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { z } from 'zod'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { compareWithModel } from '../../sim/harness/table-model.ts'
import { startCluster } from '../../support/mixed-cluster.ts'
import { releasedPackage, versionPairs } from '../../support/packages.ts'
import { assertIndexed, byTitle, ticketOf, ticketsOf } from '../../support/released-tables.ts'
import { clients, secrets } from '../../support/served.ts'
import { defer, errorCode } from '../../support/toolkit.ts'

test('inserts that are called together, and pages, work through a node of 0.5.0', { timeout: 120_000 }, async (t) => {
  const released: any = await releasedPackage('0.5.0')
  const node = released.Replicator(new MemoryLevel(), { secret: secrets.members })
  released.serve(node, { clients })
  defer(t, () => node.db.close())
  let connections = 0
  const transport = () => {
    connections++
    return node.createServer()
  }
  const db = connect({ secret: secrets.all, transport, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  const users = table(db, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'], unique: true } } })
  await users.ready()
  const before = connections
  const results = await Promise.allSettled([1, 2, 3, 4].map(id => users.insert({ id, email: `${id % 3}@x` })))
  t.deepEqual(results.flatMap(result => result.status === 'rejected' ? [result.reason.code] : []), ['LEVEL_CONDITION_FAILED'])
  t.equal(await users.count('byEmail'), 3)
  t.deepEqual((await users.find('byEmail')).rows.map(({ id }) => id), [3, 1, 2])
  t.equal(connections, before, 'the node has got no call that it does not know')
})

for (const [first, second] of versionPairs('0.6.0')) {
  test(`both versions write to a table of ${first.name}, while ${second.name} builds an index`, { timeout: 120_000 }, async (t) => {
    const [one, other] = [await first.load(), await second.load()]
    const { a, b, network, client } = await startCluster(t, [one, other, other])
    network.reachable = ['b']
    const writers = [ticketsOf(one, client(one)), ticketsOf(other, client(other)), ticketsOf(one, a), ticketsOf(other, b)] as const
    for (const writer of writers) await writer.ready()
    const ids = Array.from({ length: 20 }, (_, id) => id)
    const { tenant } = ticketOf(0)
    await Promise.all(ids.map(id => writers[id % 4]!.insert(ticketOf(id))))

    const builder = ticketsOf(other, b, { byTitle })
    const [, ...outcomes] = await Promise.all([builder.ready(), ...writers.map(async (writer, i) => {
      const outcome = await errorCode(writer.insert({ ...ticketOf(100), id: 100 + i }))
      for (const id of ids.slice(0, 5)) await writer.update([tenant, id], row => ({ ...row, title: `${row.title}!` }))
      await writer.del([tenant, 19 - i])
      return outcome
    })])
    t.deepEqual(outcomes.sort(), [...Array(3).fill('LEVEL_CONDITION_FAILED'), 'resolved'], 'one writer gets a unique value')

    const reader = ticketsOf(one, client(one), { byTitle })
    const { rows, cursor } = await reader.find('byNumber', { limit: 5 })
    t.deepEqual(rows.map(({ title }) => title), ids.slice(0, 5).map(id => `title ${id}!!!!`), 'no update is lost')
    t.deepEqual((await builder.find('byNumber', { after: cursor, limit: 1 })).rows, [ticketOf(5)], 'a cursor of the other version')
    for (const tickets of [reader, builder]) await assertIndexed(t, tickets, 17)

    t.ok(await writers[0].drop('byTitle'))
    t.equal(await errorCode(builder.find('byTitle')), 'LEVEL_INDEX_NOT_READY', 'the other version has dropped the index')
  })
}

test('a program of 0.7.0 writes a strict table, and leaves its description', { timeout: 120_000 }, async (t) => {
  const released = await releasedPackage('0.7.0')
  const node = released.Replicator(new MemoryLevel(), { secret: secrets.members })
  released.serve(node, { clients })
  defer(t, () => node.db.close())
  const db = connect({ secret: secrets.all, transport: () => node.createServer(), timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  const schema = z.object({ id: z.number(), name: z.string().toLowerCase() })
  const strict = table(db, 'users', { strict: true, schema, key: ['id'], indexes: { byName: ['name'] } })
  await strict.ready()
  await strict.insert({ id: 1, name: 'Ann' })
  const description = () => db.sublevel('users.table').get('description')
  const stored = await description()
  t.match(String(stored), /"required":\["id","name"]/)

  const old = released.table(node, 'users', { key: ['id'], indexes: { byAge: ['age'] } })
  await old.ready()
  await old.update(1, row => ({ ...row, age: 30 }))
  await old.insert({ id: 2, name: 'Bob' })
  t.deepEqual(await old.check(), { rows: 2, missing: 0, stale: 0, duplicates: [], invalid: [] })
  t.ok(await old.drop('byAge'))
  t.equal(await description(), stored)
  t.deepEqual(await strict.update(1, row => ({ ...row, name: 'Anna' })), { id: 1, name: 'anna', age: 30 })
  t.deepEqual((await strict.check()).invalid, [strict.keyOf(2)], 'the strict program finds the row that breaks its rule')
})

test('rows and indexes agree with a model while programs of 0.6.0 write, too', { timeout: 3_600_000 }, async (t) => {
  t.deepEqual(await compareWithModel(t, 2, await releasedPackage('0.6.0')), [], 'the seeds reach each ending')
})
