/** Clients and the HTTP API get their lists from the spans of a node, within their rights and their snapshots. */
import { mock } from 'node:test'
import type { Test } from 'tape'
import test from 'tape'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { TOKEN_HEADER } from '../../../../lib/add-ons/http-api/protocol.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { Calls } from '../../../../lib/add-ons/serve/calls.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { storeCaches } from '../../../../lib/database/store-cache.ts'
import { serve as serveHttp, TOKEN } from '../../../support/admin.ts'
import { cluster, defer, eventually } from '../../../support/toolkit.ts'
import { nodeOf } from '../../../support/hidden.ts'
import type { Item } from './lists.ts'
import { DECLARATION, itemsOf, listNode, watchIterators } from './lists.ts'
import { hitsOf, times } from './support.ts'

const timeout = 60_000
const [ALL, SHOP] = ['the-secret-of-all-the-data-here', 'the-secret-of-the-shop-and-no-more']

async function served (t: Test, items: readonly Item[]) {
  const node = await listNode(t, items, { secret: 'the-secret-of-the-members-of-this-test' })
  const { replicator } = node
  serve(replicator, { clients: [{ secret: ALL }, { secret: SHOP, sublevel: 'shop' }] })
  const listsOf = (secret: string): any => {
    const client = connect({ secret, transport: () => replicator.createServer(), timeoutMs: timeout, failureTimeoutMs: timeout })
    defer(t, () => client.close())
    return table(client, 'lists', DECLARATION)
  }
  const http = await serveHttp(t, monitor(replicator, { adminToken: TOKEN }))
  async function find (index: string, query: object): Promise<{ rows: Item[], cursor: string | null }> {
    const body = JSON.stringify({ table: 'lists', index, ...query })
    const response = await fetch(`http://${http}/admin/find?reply=json`, { method: 'POST', headers: { [TOKEN_HEADER]: TOKEN }, body })
    const { rows, cursor }: any = await response.json()
    return { rows: rows.map(({ row }: { row: Item }) => row), cursor }
  }
  return { ...node, listsOf, http: { find } }
}

test('spans: the pages of a client and of the HTTP API hit, and follow writes', { timeout }, async t => {
  const items = itemsOf(200, 2)
  const { replicator, lists, listsOf, http } = await served(t, items)
  const { assertHits } = watchIterators(t)
  for (const [name, reader] of [['a client', listsOf(ALL)], ['HTTP', http]]) {
    for (const [index, eq] of [['primary', []], ['byList', [0]]] as const) {
      const page = async (lte: number) => (await reader.find(index, { eq, lte, reverse: true, limit: 10 })).rows
      await assertHits(`${name}: the newest up to now by ${index}`, i => page(1000 + i))
      const id = items.length
      items.push(await lists.put({ id, list: 0, at: id, text: name }))
      await replicator.sync()
      t.deepEqual(await page(2000), items.filter(({ list }) => index === 'primary' || list === 0).reverse().slice(0, 10))
    }
  }
})

test('spans: a confined client gets its own rows', { timeout }, async t => {
  const { listsOf } = await served(t, itemsOf(5, 1, 'outside'))
  const [outside, inside] = [listsOf(ALL), listsOf(SHOP)]
  await inside.ready()
  await inside.putMany(itemsOf(5, 1, 'inside'))
  for (const index of times(6, i => i % 2 === 0 ? 'primary' : 'byList')) {
    t.deepEqual((await outside.find(index)).rows, itemsOf(5, 1, 'outside'))
    t.deepEqual((await inside.find(index)).rows, itemsOf(5, 1, 'inside'))
  }
})

test('spans: pages that are too large for the cache to start are whole', { timeout }, async t => {
  const items = itemsOf(40, 1, 'x'.repeat(10_000))
  const { listsOf, http } = await served(t, items)
  const lookup = mock.method(Calls.prototype, 'lookup')
  defer(t, () => { lookup.mock.restore() })
  const client = listsOf(ALL)
  await client.rows.open()
  for (const reverse of [false, true, false]) {
    const expected = JSON.stringify((reverse ? items.toReversed() : items).slice(0, 30))
    for (const reader of [client, http]) t.ok(JSON.stringify((await reader.find('primary', { reverse, limit: 30 })).rows) === expected)
  }
  t.equal(lookup.mock.callCount(), 1, 'after one refusal, the client uses its iterator at once')
})

test('spans: a snapshot gets all earlier writes, and no later one', { timeout }, async t => {
  const { db, replicator } = (await cluster(t, { store: 'disk' })).a
  const { ranges } = storeCaches.get(db)!
  const read = async (snapshot?: object) => (await ranges.read({ gte: 'k', lt: 'l', reverse: false, limit: 9, snapshot }))?.entries
  let value = 0
  // A member defers its applies while nobody reads.
  const unapplied = await eventually(async () => {
    await db.put('k', `${++value}`)
    const { applied, visible } = nodeOf(replicator).core!
    return applied < visible && db.snapshot()
  })
  const entries = [['k', `${value}`]]
  t.equal(await read(unapplied), undefined, 'a snapshot with unapplied writes is left to an iterator')
  await replicator.sync()
  t.deepEqual(await read(), entries)
  const old = db.snapshot()
  t.equal(await hitsOf(replicator, async () => { t.deepEqual(await read(old), entries) }), 1)
  await db.put('k', 'new')
  t.deepEqual([await read(), await read(old)], [[['k', 'new']], undefined])
  await Promise.all([old.close(), unapplied.close()])
})
