/** `exchange()` as programs use it, on real stores; and the examples of its page in the manual. */
import { readFileSync } from 'node:fs'
import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import type { ReplicatorOptions } from '../../../../index.ts'
import { Replicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import type { Exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { encodePiece } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { versioned } from '../../../../lib/add-ons/schema.ts'
import { hiddenKeys } from '../../../support/hidden.ts'
import { deliver, runSite } from '../../../support/sites.ts'

const timeout = 120_000
const blocks = new Map([...readFileSync('docs/exchange.md', 'utf8').matchAll(/<!-- runs: (\w+) -->\n```js\n(.*?)```/gs)]
  .map(([, name, code]) => [name!, code!.replace(/^import .*/gm, '')]))
const AsyncFunction = (async () => {}).constructor as new (...args: string[]) => (...args: unknown[]) => Promise<any>
const codeOf = (promise: Promise<unknown>) => promise.then(() => 'resolved', error => error.code)

async function block (name: string, scope: object, result = '') {
  return await new AsyncFunction('exchange', ...Object.keys(scope), `${blocks.get(name)}\nreturn ${result}`)(exchange, ...Object.values(scope))
}

/** Sites and folders, which the end of the test closes and removes. */
async function setUp (t: Test) {
  const directory = await mkdtemp(join(tmpdir(), 'exchange-'))
  const open: Array<{ close (): Promise<void> }> = []
  t.teardown(async () => {
    await Promise.all(open.map(db => db.close()))
    await rm(directory, { recursive: true })
  })
  const start = (site: string, options: ReplicatorOptions = {}, db: any = new MemoryLevel()) => {
    open.push(db)
    return { site, db, replicator: Replicator(db, options) }
  }
  return { start, folder: join(directory, 'folder'), path: (name: string) => join(directory, name) }
}

async function flush (...syncs: Exchange[]) {
  for (const sync of [...syncs, ...syncs]) await sync.flush()
}

test('the manual: a list loses an entry under last-write-wins, and keeps both with merge', { timeout }, async t => {
  const { start, folder } = await setUp(t)
  const sites = await Promise.all(['lisbon', 'oslo'].map(async name => {
    const site = start(name)
    return { ...site, ...await block('first', { ...site, folder }, '{ calendar, sync }') }
  }))
  const [lisbon, oslo] = sites
  await flush(lisbon.sync, oslo.sync)
  t.same(await oslo.calendar.keys().all(), ['monday/lisbon', 'monday/oslo'])

  for (const { sync } of sites) await sync.close()
  await block('add', { ...lisbon, appointment: 'dentist' })
  await new Promise(resolve => setTimeout(resolve, 20))
  await block('add', { ...oslo, appointment: 'yoga' })
  const plain = sites.map(({ replicator, site, calendar }) => exchange(replicator, { name: 'calendar', site, db: calendar, folder }))
  await flush(...plain)
  t.same(await Promise.all(sites.map(({ calendar }) => calendar.get('tuesday'))), [['yoga'], ['yoga']])

  for (const sync of plain) await sync.close()
  const merging = await Promise.all(sites.map(({ replicator, site, calendar }) => block('merge', { replicator, site, calendar, folder }, 'sync')))
  await flush(...merging)
  t.same(await Promise.all(sites.map(({ calendar }) => calendar.get('tuesday'))), [['dentist', 'yoga'], ['dentist', 'yoga']])

  t.equal(merging[1].stats().conflicts, 1)
  await block('conflicts', { sync: merging[0], calendar: lisbon.calendar })
  await flush(...merging)
  t.same([merging[1].stats().conflicts, await oslo.calendar.get('tuesday')], [0, ['dentist', 'yoga']])
})

test('the manual: its recipes lose nothing that another site writes meanwhile', { timeout }, async t => {
  const { start } = await setUp(t)
  const merge = (_key: string, values: string[][]) => [...new Set(values.flat())].sort()
  const [a, b] = ['a', 'b'].map(name => {
    const { db, replicator } = start(name)
    const calendar = db.sublevel('calendar', { valueEncoding: 'json' })
    return { replicator, calendar, sync: exchange(replicator, { site: name, db: calendar, merge }) }
  }) as [any, any]
  await flush(a.sync, b.sync)
  for (const { calendar, sync } of [a, b]) for (const key of ['friday', 'monday', 'sunday']) await calendar.put(key, [sync.stats().site])
  a.sync.addPeer({ host: '127.0.0.1', port: (await b.sync.listen({ host: '127.0.0.1', port: 0 })).address.port })
  await flush(a.sync)

  async function * conflicts () {
    for await (const conflict of a.sync.conflicts()) {
      if (conflict.key === 'friday') await b.calendar.put('monday', ['surgery']).then(() => flush(a.sync))
      if (conflict.key === 'sunday') t.equal(await a.sync.resolve(JSON.parse(JSON.stringify(conflict)), undefined), true)
      yield conflict
    }
  }
  await block('conflicts', { sync: { conflicts, resolve: a.sync.resolve.bind(a.sync) } })
  await flush(a.sync, b.sync)
  t.same([await b.calendar.iterator().all(), b.sync.stats().conflicts], [[['friday', ['a', 'b']], ['monday', ['surgery']]], 0])

  await Promise.all([a, b].map(async (site, i) => {
    for (let n = 0; n < 60; n++) await block('add', { ...site, appointment: `${i} ${n}` })
  }))
  await flush(a.sync, b.sync)
  t.equal((await a.calendar.get('tuesday')).length, 120)
})

test('the manual: counters and sets', { timeout }, async t => {
  const { start, folder } = await setUp(t)
  const sites = ['a', 'b', 'c'].map(name => start(name)).map(({ db, replicator }) => ({ db, sync: exchange(replicator, { db: replicator.db, folder }) }))
  const all = await Promise.all(sites.map(site => block('types', site, '{ likes, tags }')))
  await Promise.all(all.flatMap(({ likes }) => Array.from({ length: 300 }, () => likes.increment('post 1'))))
  await flush(...sites.map(({ sync }) => sync))
  for (const { likes, tags } of all) {
    t.same(await Promise.all(['post 17', 'post 1', 'post'].map(name => likes.get(name))), [3, 900, 0])
    t.same([await tags.values('post 17'), await tags.has('post 17', 'news'), await tags.has('post 17', 'draft')], [['news'], true, false])
  }

  const [{ likes, tags }, { db, sync }] = [all[0], sites[0]!]
  for (const element of ['', '"', '\ud800', '\u{10ffff}']) await tags.add('odd', element)
  t.same(await tags.values('odd'), ['', '"', '\ud800', '\u{10ffff}'])
  await likes.increment('large', Number.MAX_SAFE_INTEGER)
  t.same(await Promise.all([likes.increment('large'), likes.increment('small'), tags.add('x', 'x'.repeat(1e7))].map(codeOf)),
    ['LEVEL_NOT_A_NUMBER', 'resolved', 'LEVEL_TOO_LARGE'], 'a write fails alone')
  for (const wrong of [likes.increment('n', 0.5), likes.get(1), tags.add('set'), sync.resolve({} as any, '')].map(call => call.catch((error: Error) => error))) {
    t.ok(await wrong instanceof TypeError)
  }
  const other = start('d')
  t.throws(() => sync.counters(other.db), { code: 'LEVEL_NOT_SUPPORTED' })
  t.throws(() => exchange(other.replicator, { db: other.db.sublevel('shared') }).sets(other.db.sublevel('private')), RangeError)
  const last = likes.increment('last')
  await db.close()
  t.same([await codeOf(last), await codeOf(likes.increment('late'))], ['resolved', 'LEVEL_REPLICATOR_CLOSED'])
})

test('the manual: streams, and scopes with directions', { timeout }, async t => {
  const { start, path } = await setUp(t)
  const ports = await freePorts(2)
  const sites = await Promise.all(['shop', 'office'].map(async (name, i) => {
    const { site, db, replicator } = start(name)
    const [calendar, peers] = [db.sublevel('calendar'), i === 0 ? [] : [{ host: '127.0.0.1', port: ports[0] }]]
    const sync = await block('streams', { replicator, site, calendar, secret: 'sixteen bytes or more', peers, port: ports[i] }, 'sync')
    const scope = { replicator, db, isShop: i === 0, salesFolder: path('sales'), pricesFolder: path('prices') }
    for (const sublevel of ['calendar', 'sales', 'prices', 'private']) await db.sublevel(sublevel).put(name, '')
    return { db, replicator, syncs: [sync, ...await block('scopes', scope, '[sales, prices]')] }
  }))
  await flush(...sites.flatMap(({ syncs }) => syncs))
  const both = ['!calendar!office', '!calendar!shop']
  t.same(await sites[0]!.db.keys().all(), [...both, '!prices!office', '!prices!shop', '!private!shop', '!sales!shop'])
  t.same(await sites[1]!.db.keys().all(), [...both, '!prices!office', '!private!office', '!sales!office', '!sales!shop'])
  t.same(sites[0]!.replicator.stats().exchanges.map(({ name, status, lagMs, error }) => [name, status, lagMs, error]),
    ['calendar', 'sales', 'prices'].map(name => [name, 'running', 0, null]))
})

test('wrong options are refused at once, and leave nothing behind', { timeout }, async t => {
  const { start, folder } = await setUp(t)
  const { db, replicator } = start('a')
  const wrong = [null, { fodler: folder }, { name: '' }, { site: 1 }, { direction: 'up' }, { merge: 'max' }, { keepMs: '30d' }, { leaseMs: 0 },
    { key: 'a'.repeat(64) }, { folder, key: 'short' }, { peers: [{ host: 'a' }] }, { secret: 'short' }, { gte: 'b', lt: 'a' }, { onError: 1 }]
  for (const options of wrong) t.throws(() => exchange(replicator, (options && { db: replicator.db, ...options }) as any), /option|argument|range|peer/, JSON.stringify(options))
  t.throws(() => exchange(db, { db }), /replicator/)
  t.throws(() => exchange(replicator, { db: new MemoryLevel() }), { code: 'LEVEL_NOT_SUPPORTED' })
  t.throws(() => exchange(start('o', { role: 'observer', peers: [{ host: 'a', port: 1 }], transport: () => new Promise(() => {}) }).replicator, { gte: '' }), { code: 'LEVEL_NOT_SUPPORTED' })
  const sync = exchange(replicator, { db: replicator.db })
  t.throws(() => exchange(replicator, { db: replicator.db }), { code: 'LEVEL_EXCHANGE_MISMATCH' })
  await sync.close()
  t.same([await codeOf(sync.flush()), sync.stats().status, replicator.stats().exchanges], ['LEVEL_REPLICATOR_CLOSED', 'stopped', []])
  t.equal(await codeOf(exchange(start('old', { level: 2 }).replicator, { gte: '', onError () {} }).flush()), 'LEVEL_UPGRADE_NEEDED')
})

test('flush() does not succeed while a peer is out of reach, and stats() show the lag', { timeout }, async t => {
  const { db, replicator } = (await setUp(t)).start('a')
  const sync = exchange(replicator, { db: replicator.db, peers: [{ host: 'away', port: 1 }], transport: () => { throw new Error('no route') }, onError () {} })
  await db.put('k', 'v')
  t.equal(await codeOf(sync.flush({ timeoutMs: 300 })), 'LEVEL_TIMEOUT')
  t.equal(await codeOf(sync.flush({ signal: AbortSignal.abort() })), 'LEVEL_ABORTED')
  while (sync.stats().lagMs === 0) await new Promise(resolve => setTimeout(resolve, 10))
  t.same(sync.stats().links.map(({ connected, lastContact, unsent }) => [connected, lastContact, unsent]), [[false, null, null]])
})

test('closing the database sends the last writes, and opening it resumes the exchange and its port', { timeout }, async t => {
  const { start, path } = await setUp(t)
  const [a, b] = [start('a', {}, new ClassicLevel(path('a'))), start('b')]
  const hub = exchange(a.replicator, { db: a.replicator.db })
  const { address: { port } } = await hub.listen((await freePorts(1))[0]!)
  const sync = exchange(b.replicator, { db: b.replicator.db, peers: [{ host: '127.0.0.1', port }], onError () {} })
  await sync.flush()
  await a.db.put('before', 'v')
  await a.db.close()
  t.same([await b.db.keys().all(), hub.stats().status], [['before'], 'stopped'])
  await a.db.open()
  await a.db.put('after', 'v')
  await sync.flush()
  t.same([await b.db.keys().all(), hub.stats().status], [['after', 'before'], 'running'])
})

test('reset() gets the data back over a stream that stays up; purge() frees the range', { timeout }, async t => {
  const { start } = await setUp(t)
  const [a, b] = [start('a'), start('b')]
  const hub = exchange(a.replicator, { db: a.replicator.db, direction: 'push' })
  const sync = exchange(b.replicator, { db: b.replicator.db, peers: [(await hub.listen({ host: '127.0.0.1', port: 0 })).address] })
  await Promise.all([a.db.put('a', 'v'), b.db.put('unsent', 'v')])
  await sync.flush()
  await sync.reset()
  await sync.flush()
  t.same(await b.db.keys().all(), ['a'])

  await sync.close()
  const other = exchange(b.replicator, { gte: 'm', onError () {} })
  t.equal(await codeOf(other.flush()), 'LEVEL_EXCHANGE_MISMATCH')
  await other.purge()
  t.same([await hiddenKeys(b.replicator, 'exchange'), await b.db.keys().all()], [[], ['a']])
  t.equal(await codeOf(exchange(b.replicator, { gte: 'm' }).flush()), 'resolved')
})

test('the largest value, twice in conflict, and a batch of many steps, on a replicated sublevel', { timeout }, async t => {
  const { start, folder, path } = await setUp(t)
  const sites = ['a', 'b'].map(name => start(name, { durability: 'memory' }, new ClassicLevel(path(name)).sublevel(name, { valueEncoding: 'buffer' })))
  const syncs = sites.map(({ replicator }) => exchange(replicator, { db: replicator.db, folder, intervalMs: 1e6 }))
  await flush(...syncs)
  const values = [1, 2].map(byte => Buffer.alloc(16 * 2 ** 20 - 16, byte))
  for (const [i, { db }] of sites.entries()) await db.put('large', values[i])
  await sites[0]!.db.batch(Array.from({ length: 7000 }, (_, i) => ({ type: 'put', key: `k${i}`, value: Buffer.of(i) })))
  await flush(...syncs)
  for (const [i, { db }] of sites.entries()) {
    t.ok(values[1]!.equals(await db.get('large')))
    t.same([(await db.keys().all()).length, syncs[i]!.stats().conflicts, syncs[i]!.stats().pending], [7001, 1, 0])
    await db.parent.close()
  }
})

test('a site that is restored from its archive catches up, and undoes nothing', { timeout }, async t => {
  const { start, folder, path } = await setUp(t)
  const [a, b, restored] = [start('a'), start('b'), start('restored')]
  const syncs = [a, b].map(({ replicator }) => exchange(replicator, { db: replicator.db, folder }))
  const backup = archive(a.replicator, path('archive'))
  await a.db.batch(['kept', 'deleted', 'edited'].map(key => ({ type: 'put', key, value: 'old' })))
  await flush(...syncs)
  await backup.close()
  await b.db.batch([{ type: 'del', key: 'deleted' }, { type: 'put', key: 'edited', value: 'new' }])
  await a.db.close()
  await restore({ folder: path('archive'), into: restored.replicator })
  const sync = exchange(restored.replicator, { db: restored.replicator.db, folder })
  await flush(syncs[1]!, sync)
  for (const { db } of [b, restored]) t.same(await db.iterator().all(), [['edited', 'new'], ['kept', 'old']])
  t.equal(sync.stats().conflicts, 0)
})

test('versioned() values survive an upgrade of one site after the other', { timeout }, async t => {
  const { start, folder, path } = await setUp(t)
  const versions = { 1: {}, 2: { up: (name: string) => ({ name }), down: ({ name }: any) => name } }
  const run = (site: string, schema: number) => {
    const { db, replicator } = start(site, { schema }, new ClassicLevel(path(site)))
    const users = db.sublevel('users', { valueEncoding: versioned(replicator, schema === 1 ? { 1: {} } : versions) })
    return { db, users, replicator, sync: exchange(replicator, { db: users, folder, onError () {} }) }
  }
  const [a, old] = [run('a', 2), run('b', 1)]
  await a.replicator.ready()
  await Promise.all([a.users.put('ann', { name: 'Ann' }), old.users.put('bob', 'Bob')])
  await a.sync.flush()
  t.same([await codeOf(old.sync.flush()), await old.users.values().all()], ['LEVEL_UPGRADE_NEEDED', ['Bob']])
  await a.sync.flush()
  t.same(await a.users.values().all(), [{ name: 'Ann' }, { name: 'Bob' }], 'the older site still sends')
  await old.db.close()
  const b = run('b', 2)
  while (b.replicator.stats().schema !== 2) await new Promise(resolve => setTimeout(resolve, 10))
  await b.sync.flush()
  t.same(await b.users.values().all(), [{ name: 'Ann' }, { name: 'Bob' }])
})

test('a clean restart keeps its writer, and a restored copy gets another', { timeout }, async t => {
  const { start, path } = await setUp(t)
  const hub = exchange(start('hub').replicator, { gte: '', folder: path('folder') })
  const session = async (db: any = new ClassicLevel(path('db'))) => {
    await db.open()
    const { replicator } = start('a', {}, db)
    const sync = exchange(replicator, { db: replicator.db, folder: path('folder') })
    await sync.counters(db).increment('starts')
    await flush(sync, hub)
    const result = [await sync.counters(db).get('starts'), sync.stats().writers]
    await replicator.release()
    await db.close()
    return result
  }
  const memory = new MemoryLevel()
  await session(memory)
  t.same(await session(memory), [2, 1], 'within a process')
  if (process.platform !== 'linux') return
  await session()
  await cp(path('db'), path('backup'), { recursive: true })
  t.same(await session(), [4, 2], 'for a directory')
  t.same(await session(new ClassicLevel(path('backup'))), [5, 3], 'a clone')
  await cp(path('db'), path('later backup'), { recursive: true })
  await session()
  await rm(path('db'), { recursive: true })
  await cp(path('later backup'), path('db'), { recursive: true })
  t.same(await session(), [7, 4], 'a restore in place')
})

test('many writers bring a warning and do not stop the exchange, and the manual has a way to begin anew', { timeout }, async t => {
  const { start, path } = await setUp(t)
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, error () {}, warn (text: string) { warnings.push(text) } }
  const [a, b] = [start('a', { logger }), start('b', { logger: { ...logger, warn () {} } })]
  await a.db.put('kept', 'v')
  const old = runSite(a.replicator)
  const vector = new Map(Array.from({ length: 250_001 }, (_, i) => [(i + 1).toString(16).padStart(16, '0'), 1]))
  const header = { id: '1'.repeat(16), name: 'default', range: old.scope.range, schema: 1, site: 'crowd', since: new Map(), vector, horizon: new Map() }
  await deliver(old, { header, pieces: [encodePiece({ id: header.id, number: 0, isLast: true, items: [] })] })
  await old.stop()

  const [first, second] = [exchange(a.replicator, { db: a.replicator.db }), exchange(b.replicator, { db: b.replicator.db })]
  second.addPeer({ host: '127.0.0.1', port: (await first.listen({ host: '127.0.0.1', port: 0 })).address.port })
  await second.flush()
  t.same([await b.db.get('kept'), second.stats().writers], ['v', 250_002])
  t.same(warnings.filter(text => /writers/.test(text)).map(text => /had 250000 writers/.test(text)), [true])

  await Promise.all([first.purge(), second.purge()])
  const anew = [a, b].map(({ replicator }) => exchange(replicator, { db: replicator.db, name: 'second', folder: path('second') }))
  await flush(...anew)
  t.same([await b.db.get('kept'), anew[1]!.stats().writers, anew[1]!.stats().conflicts], ['v', 2, 0])
})

test('without a link, flush() resolves only if no write is unsent', { timeout }, async t => {
  const { start } = await setUp(t)
  const [office, shop, standby] = [start('office'), start('shop'), start('standby')]
  const hub = exchange(office.replicator, { db: office.db })
  const refusal = () => hub.flush({ timeoutMs: 200 }).then(() => 'resolved', error => `${error.code}: ${error.message}`)
  await hub.flush()
  await office.db.put('milk', '119')
  t.match(await refusal(), /^LEVEL_TIMEOUT/, 'before it listens')

  const { address } = await hub.listen({ host: '127.0.0.1', port: 0 })
  const flushed = hub.flush()
  const partner = exchange(shop.replicator, { db: shop.db, peers: [address] })
  await flushed
  t.equal(await shop.db.get('milk'), '119', 'a flush waits for the partner')
  await shop.db.put('sold', '1')
  await partner.flush()
  await partner.close()
  while (hub.stats().links.length > 0) await new Promise(resolve => setTimeout(resolve, 10))
  t.equal(await codeOf(hub.flush()), 'resolved', 'the partner that has left has every write')
  await office.db.del('milk')
  t.match(await refusal(), /^LEVEL_TIMEOUT.*no other node is connected/, 'a deletion is a write')

  await standby.db.put('own', 'v')
  t.equal(await codeOf(exchange(standby.replicator, { db: standby.db, direction: 'pull' }).flush()), 'resolved')
})

test('a site that only listens remembers across a restart which writes are confirmed', { timeout }, async t => {
  const { start, path } = await setUp(t)
  const shop = start('shop')
  const boot = (name: string) => {
    const { db, replicator } = start('office', {}, new ClassicLevel(path(name)))
    return { db, hub: exchange(replicator, { db }) }
  }
  const first = boot('office')
  await first.db.put('milk', '119')
  const { address } = await first.hub.listen({ host: '127.0.0.1', port: 0 })
  const partner = exchange(shop.replicator, { db: shop.db, peers: [address] })
  await partner.flush()
  await first.hub.flush()
  await partner.close()
  await first.db.close()

  const second = boot('office')
  t.equal(await codeOf(second.hub.flush({ timeoutMs: 10_000 })), 'resolved')
  await second.db.put('milk', '129')
  await second.db.close()
  t.equal(await codeOf(boot('office').hub.flush({ timeoutMs: 500 })), 'LEVEL_TIMEOUT', 'a later write is still unsent')
})
