import test from 'tape'
import { compareWithModel } from '../../sim/harness/table-model.ts'
import { startCluster } from '../../support/mixed-cluster.ts'
import { releasedPackage, versionPairs } from '../../support/packages.ts'
import { assertIndexed, byTitle, ticketOf, ticketsOf } from '../../support/released-tables.ts'
import { OLDEST_MIXED } from '../../support/releases.ts'
import { errorCode } from '../../support/toolkit.ts'

for (const [first, second] of versionPairs()) {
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

test(`rows and indexes agree with a model while programs of ${OLDEST_MIXED} write, too`, { timeout: 3_600_000 }, async (t) => {
  t.deepEqual(await compareWithModel(t, 2, await releasedPackage(OLDEST_MIXED)), [], 'the seeds reach each ending')
})
