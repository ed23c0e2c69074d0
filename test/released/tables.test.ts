/** Tables that a release has stored. */
import test from 'tape'
import { table } from '../../lib/add-ons/table/index.ts'
import { LONG_TTL_MS, unpack } from '../support/released-fixtures.ts'
import { scenesOf } from '../support/released-scenes.ts'
import type { TablesFacts } from '../support/released-tables.ts'
import { assertCustomersHold, assertDefaultsHold, assertIndexed, byTitle, customersOf, ticketOf, TICKETS, ticketsOf } from '../support/released-tables.ts'
import { releases, releasesSince } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'
import { errorCode } from '../support/toolkit.ts'

for (const release of releasesSince('0.6.0')) {
  test(`a table of ${release.name}: rows, indexes and cursors hold, and its build goes on`, { timeout: 120_000 }, async (t) => {
    const { scene, facts } = unpack<TablesFacts>(t, release, 'tables')
    const [, b] = await scene.startAll() as [SceneNode, SceneNode]
    const tickets = ticketsOf({ table }, b, { byTitle })
    t.deepEqual((await tickets.indexes()).filter(({ ready }) => !ready).map(({ name }) => name), ['byTitle'])
    await tickets.ready()
    await assertIndexed(t, tickets, TICKETS)

    const { rows } = await tickets.find('byNumber', { after: facts.cursor, limit: TICKETS })
    t.deepEqual(rows, Array.from({ length: TICKETS - 10 }, (_, i) => ticketOf(10 + i)), 'the rows after its cursor')
    t.equal(await errorCode(tickets.insert({ ...ticketOf(1), id: TICKETS })), 'LEVEL_CONDITION_FAILED', 'a unique value is taken')
    const key: [string, number] = [ticketOf(0).tenant, 0]
    await tickets.update(key, row => ({ ...row, title: 'changed' }))
    const leftMs = Number(await b.timeLeft(tickets.keyOf(key), { db: tickets.rows }))
    t.ok(leftMs > LONG_TTL_MS / 2 && Number.isFinite(leftMs), 'an update keeps the TTL')
    await assertIndexed(t, tickets, TICKETS)
  })
}

for (const release of releasesSince('0.7.0')) {
  test(`a table of ${release.name}: the indexes of format 2 hold`, { timeout: 120_000 }, async (t) => {
    const [, b] = await unpack(t, release, 'indexes').scene.startAll() as [SceneNode, SceneNode]
    await assertCustomersHold(t, customersOf({ table }, b))
  })
}

for (const release of releasesSince('3.0.0')) {
  test(`a table of ${release.name}: its sealed cursor continues the list`, { timeout: 120_000 }, async (t) => {
    const { scene, facts } = unpack<TablesFacts>(t, release, 'sealing')
    const [a] = await scene.startAll() as [SceneNode]
    const { rows } = await ticketsOf({ table }, a).find('byNumber', { after: facts.cursor, limit: TICKETS })
    t.deepEqual(rows, Array.from({ length: TICKETS - 10 }, (_, i) => ticketOf(10 + i)))
  })
}

for (const release of releases.filter(release => scenesOf(release).includes('defaults'))) {
  test(`a table of ${release.name}: an index of format 3 and a mark hold`, { timeout: 120_000 }, async (t) => {
    const [a] = await unpack(t, release, 'defaults').scene.startAll() as [SceneNode]
    await assertDefaultsHold(t, { table }, a)
  })
}
