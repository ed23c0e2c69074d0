/** Clients, nodes, sites and tabs of releases that this version does not serve get a clear refusal. Needs the git history. */
import { becomePage } from '../support/fake-page.ts'
import { BrowserLevel } from 'browser-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Mutators } from '../../lib/add-ons/live/client/index.ts'
import { collection } from '../../lib/add-ons/live/client/index.ts'
import type { Package } from '../support/packages.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { clients, secrets } from '../support/served.ts'
import { defer, errorCode, eventually } from '../support/toolkit.ts'
import { createShop, json, settled } from '../unit/add-ons/live/shop.ts'
import { url } from '../unit/add-ons/live/support.ts'

const timeout = 180_000
const host = '127.0.0.1'

/** Resolves with the error of a put, if any, and with the keys that the node then has. */
async function put (t: test.Test, ofClient: Package, ofNode: Package): Promise<{ error?: any, keys: string[] }> {
  const store = new MemoryLevel()
  const node = ofNode.Replicator(store, { secret: secrets.members }).on('error', () => { /* It may report the refusal. */ })
  defer(t, () => store.close())
  // Releases before 0.5.0 lack it.
  ofNode.serve?.(node, { clients })
  await node.ready()
  const { address } = await node.listen(0, host)
  const db = ofClient.connect({ peers: [address], secret: secrets.all, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  return { error: await db.put('key', 'value').catch(error => error), keys: await store.keys().all() }
}

for (const name of ['0.4.0', '0.5.0', '1.2.0']) {
  test(`a client refuses a node of ${name}, and names the upgrade`, { timeout }, async t => {
    const { error, keys } = await put(t, currentPackage, await releasedPackage(name))
    t.deepEqual([error?.code, error?.outcome, keys], ['LEVEL_UPGRADE_NEEDED', 'aborted', []])
    t.match(error?.message, /upgrade quorum-level there/)
  })
}

for (const name of ['0.5.0', '1.2.0']) {
  test(`a node refuses a client of ${name}, and names the upgrade`, { timeout }, async t => {
    const { error, keys } = await put(t, await releasedPackage(name), currentPackage)
    t.deepEqual([error?.code, error?.outcome, keys], ['LEVEL_UPGRADE_NEEDED', 'aborted', []])
    t.match(error?.message, /no clients older than 2\.0\.0: upgrade quorum-level in this program/)
  })
}

test('clients and nodes of 2.0.0, which the refusals name, are served', { timeout }, async t => {
  const oldest = await releasedPackage('2.0.0')
  const served = { error: undefined, keys: ['key'] }
  t.deepEqual([await put(t, oldest, currentPackage), await put(t, currentPackage, oldest)], [served, served])
})

for (const dialler of ['old', 'new']) {
  test(`a site of 0.3.0 and a new one both refuse their stream, if the ${dialler} one dials`, { timeout }, async t => {
    const libs = [await releasedPackage('0.3.0'), currentPackage]
    const sites = (dialler === 'old' ? libs : libs.reverse()).map((lib, i) => {
      const db = new MemoryLevel()
      defer(t, () => db.close())
      const errors: any[] = []
      const sync = lib.exchange(lib.Replicator(db), { site: `${i}`, db: db.sublevel('shared'), onError: error => errors.push(error) })
      return { db, sync, errors }
    })
    for (const [i, { db }] of sites.entries()) await db.sublevel('shared').put(`${i}`, 'value')
    sites[0]!.sync.addPeer((await sites[1]!.sync.listen({ host, port: 0 })).address)
    await eventually(() => sites.every(({ errors }) => errors.length > 0))
    t.equal(await errorCode(sites[0]!.sync.flush()), 'LEVEL_UPGRADE_NEEDED')
    for (const [i, { db, errors: [error] }] of sites.entries()) {
      t.deepEqual([error.code, await db.sublevel('shared').keys().all()], ['LEVEL_UPGRADE_NEEDED', [`${i}`]])
      t.match(error.message, /upgrade quorum-level/)
    }
  })
}

test('a collection opens the copy that a tab of 0.9.0 has left, and reports that tab when it writes', { timeout }, async t => {
  const mutators: Mutators = { set (tx, key) { tx.put(key, 1) } }
  const [released, restore, shop] = [await releasedPackage('0.9.0'), becomePage(), createShop(t, mutators)]
  const dbs = [new BrowserLevel<string, any>('tabs', json), new BrowserLevel<string, any>('tabs', json)] as const
  t.teardown(() => Promise.all(dbs.map(db => db.close())).finally(restore))
  const options = { user: 'ann', mutators, fetch: shop.direct }
  const old = await released.mirror(dbs[0], url, options)
  await old.sync()
  await old.mutate('set', 'a')
  await settled(old)

  const current = await currentPackage.mirror(dbs[1], url, options)
  const rows = collection(current)
  rows.subscribe(() => {})
  await eventually(() => rows.getSnapshot().ready)
  t.deepEqual([rows.getSnapshot().keys, rows.getSnapshot().error], [['a'], null])

  await shop.stock.put('b', 1)
  const error: any = await eventually(() => rows.getSnapshot().error)
  t.equal(error.code, 'LEVEL_UPGRADE_NEEDED')
  t.match(error.message, /reload it/)

  await old.close()
  await shop.stock.put('c', 1)
  await eventually(() => rows.getSnapshot().keys.length === 3)
  t.deepEqual([rows.getSnapshot().keys, rows.getSnapshot().error], [['a', 'b', 'c'], null], 'it recovers once that tab is gone')
  await current.close()
})
