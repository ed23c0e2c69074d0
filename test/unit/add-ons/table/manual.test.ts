import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { z } from 'zod'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { importScope } from '../../../support/csv.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually, manual } from '../../../support/toolkit.ts'
import type { Fetch } from '../live/support.ts'
import { createSite, secret, url } from '../live/support.ts'
import { onBoth, served } from './support.ts'

const timeout = 60_000
const page = manual('docs/tables.md')
const changes = manual('docs/table-changes.md')
const reference = manual('docs/reference/tables.md')

for (const kind of ['node', 'client']) {
  test(`the examples of the manual run on a ${kind}`, { timeout }, async (t) => {
    const cluster = await servedCluster(t)
    const db = kind === 'node' ? cluster.a.replicator : cluster.client()
    const scope = { db, z, table, ...await page.run<any>('declare', { db, z, table }, '{ tickets, Ticket }') }
    const ticket = await page.run<any>('rows', scope, 'ticket')
    t.deepEqual([ticket.agent, ticket.status], ['ann', 'open'])

    const openTicket = await page.run<any>('transaction', scope, 'openTicket')
    const opened = await Promise.all(['a', 'b', 'c'].map(title => openTicket('acme', title)))
    t.deepEqual(opened.map(({ number }) => number).sort(), [2, 3, 4])

    const printed: string[] = []
    const console = { log: (line: string) => printed.push(line) }
    const found = await page.run('queries', { ...scope, console, after: undefined, since: 0 }, '{ rows, cursor, total }')
    t.deepEqual([found, printed], [{ rows: [ticket], cursor: undefined, total: 1 }, ['No sound']])

    const next = await changes.run<any>('migrate', scope, 'next')
    t.equal(await next.count('byPriority', { eq: ['acme', 3] }), 4)
    const pages = await reference.run<any>('stamps', scope, 'pages')
    await pages.rows.put('home', { path: 'home', text: '', createdAt: 1, changedAt: 1 })
    const { createdAt, changedAt } = await pages.update('home', (row: object) => ({ ...row, text: 'Welcome' }))
    t.ok(createdAt === 1 && changedAt > 1, 'only the stamp is renewed')
    t.deepEqual(await reference.run('search', scope, '[ann.id, rows.length]'), [1, 1])
    const csv = await importScope(t, 'sku,name,price\na,Lamp,9.5\nb,Desk,0\n')
    const products = await page.run<any>('import', { ...scope, ...csv }, 'products')
    t.deepEqual((await products.find('primary')).rows, [{ sku: 'a', name: 'Lamp', price: 9.5 }])
    const customers = await reference.run<any>('exact', scope, 'customers')
    t.deepEqual(await customers.get('c1'), { id: 'c1', address: { street: 'New Lane 2' }, points: 20 })
    t.deepEqual(await changes.run('adopt', scope, 'keys'), ['user:17'])
    await changes.run('backfill', { tickets: next })
    t.deepEqual(await next.check(), { rows: 4, missing: 0, stale: 0, duplicates: [], invalid: [] })
  })
}

onBoth('the manual keeps an attachment with its row, and none without its ticket', async (t, { owner, db: level }) => {
  const { tickets } = await page.run<any>('declare', { db: owner, z, table }, '{ tickets }')
  // An embedded node has its sublevels in `replicator.db`, as the example says.
  if (owner !== level) owner.sublevel = level.sublevel.bind(level)
  const { files, contents, attach, delTicket } = await page.run<any>('attachments', { db: owner, table, tickets }, '{ files, contents, attach, delTicket }')
  await tickets.insert({ tenant: 'acme', id: 't1', number: 1, title: 'No sound', createdAt: 1 })
  const fileOf = (id: string) => ({ id, tenant: 'acme', ticket: 't1' })
  await attach(fileOf('a'), Uint8Array.of(0, 255))
  t.deepEqual([await files.get('a'), [...await contents.get('a')]], [fileOf('a'), [0, 255]])
  await Promise.allSettled([attach(fileOf('b'), Uint8Array.of(1)), delTicket(['acme', 't1']), attach(fileOf('c'), Uint8Array.of(2))])
  t.deepEqual([await tickets.count('primary'), await files.count('primary'), await contents.keys().all()], [0, 0, []])
})

test('the composite key of the manual lists the newest rows first, and has the stated limits', { timeout }, async (t) => {
  const { reviews, rows: [review] } = await page.run<any>('key', { db: served(t).node, z, table }, '{ reviews, rows }')
  for (const other of [{ at: 9 }, { at: 10 }, { product: 'lamps' }]) await reviews.insert({ ...review, ...other })
  const { rows } = await reviews.find('primary', { eq: ['lamp'], reverse: true })
  t.deepEqual(rows, [review, { ...review, at: 10 }, { ...review, at: 9 }])
  t.equal(await errorCode(reviews.get(review.id)), 'LEVEL_INVALID_KEY')
  t.equal(await errorCode(reviews.find('primary', { eq: ['lamp'], gte: 10 })), 'LEVEL_INVALID_KEY')
  t.equal(await errorCode(reviews.update(['lamp', 9, review.id], (row: object) => ({ ...row, at: 11 }))), 'LEVEL_INVALID_ROW')
})

test('the manual gives a table with rows a schema', { timeout }, async (t) => {
  const { node: db } = served(t)
  const old = { tenant: 'acme', title: 'No sound', createdAt: 1 }
  await table(db, 'tickets', { key: ['tenant', 'id'] }).putMany([{ ...old, id: 'a', number: 1 }, { ...old, id: 'b', number: '2' }])
  const tickets = await page.run<any>('declare', { db, z, table }, 'tickets')
  t.deepEqual((await tickets.check()).invalid, ['acme/a', 'acme/b'])
  const printed: string[] = []
  const console = { log: (...words: string[]) => printed.push(words.join(' ')) }
  t.equal(await errorCode(changes.run('backfill', { tickets, console })), 'LEVEL_INVALID_ROW')
  t.match(printed.join('\n'), /^acme\/b .*number: .*$/)
  t.deepEqual((await tickets.check()).invalid, ['acme/b'])
})

test('the bookings of the recipes never overlap', { timeout }, async (t) => {
  const scope = { db: served(t).client(), z, table }
  const bookings = await page.run<any>('slots', scope, 'bookings')
  const late = { id: 'b2', room: 'Oslo', day: '2030-05-06', hours: [10, 11] }
  t.equal(await errorCode(bookings.insert(late)), 'LEVEL_CONDITION_FAILED')
  await bookings.insert({ ...late, status: 'cancelled' })
  const withoutSchema = table(scope.db, 'bookings', { key: ['id'] })
  t.equal(await errorCode(withoutSchema.update('b2', row => ({ ...row, status: 'booked' }))), 'LEVEL_CONDITION_FAILED')

  const Time = await page.run('times', { ...scope, db: served(t).node }, 'Time')
  const book = await page.run<any>('intervals', { ...scope, Time }, 'book')
  const visit = ([start, end]: number[]) => book({ id: `${start}-${end}`, room: 'Oslo', start: new Date(start!), end: new Date(end!) })
  t.equal((await Promise.all([[10, 20], [15, 18], [12, 19]].map(visit))).filter(Boolean).length, 1)
  await visit([30, 40])
  const booked = await Promise.all([[25, 45], [20, 30], [39, 41], [41, 50]].map(visit))
  t.deepEqual(booked.map(Boolean), [false, true, false, true])
})

test('a mutator writes to a table, and its live copy follows', { timeout }, async (t) => {
  const { db, replicator } = createSite(t)
  const streams = live(replicator, { secret, devices: db.sublevel('devices'), onError () {} })
  const tickets = await page.run<any>('declare', { db: replicator, z, table }, 'tickets')
  for (const tenant of ['acme', 'acme2']) await tickets.insert({ tenant, id: 't1', number: 1, title: 'No sound', agent: 'ann', createdAt: 1 })
  const mutators = await manual('docs/live.md').run<any>('mutator', { tickets, tenant: 'acme', tenantOf: () => 'acme' }, 'mutators')
  mutators.spoil = (_: unknown, __: unknown, server: any) => server && tickets.put({}, { tx: server.tx })
  const stream = { user: 'ann', db: tickets.rows, ...tickets.range(['acme']), mutators }
  const fetch: Fetch = (url, init) => streams.response(new Request(url, init), stream)
  const local = new MemoryLevel<string, any>({ valueEncoding: 'json' })
  const copy: any = await mirror(local, url, { user: 'ann', mutators, fetch })
  defer(t, () => copy.close())
  await copy.sync()
  await copy.mutate('spoil')
  await copy.mutate('close', { id: 't1' })
  await eventually(async () => (await copy.outbox()).pending.length === 0)
  t.deepEqual((await copy.outbox()).rejected.map(({ name }: any) => name), ['spoil'], 'an invalid row is not retried')
  t.equal(await tickets.count('byAgent', { eq: ['acme', 'ann', 'closed'] }), 1)
  t.deepEqual([(await copy.db.get('acme/t1')).status, await copy.db.get('acme2/t1')], ['closed', undefined])
})
