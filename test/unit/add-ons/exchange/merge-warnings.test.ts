/** Queues, tables, sessions and rate limits within the range of an exchange: refused on a node, warned of on a client. */
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { fastifyStore, RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { defer, eventually, manual, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 120_000
const secret = 'the secret of the clients'
const indexed = { key: ['id'], indexes: { byCity: ['city'] } } as const

function startNode (t: Test) {
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, warn (text: string) { warnings.push(text) }, error: t.fail }
  const replicator = Replicator(new MemoryLevel(), { logger, secret: 'the secret of the members' })
  serve(replicator, { clients: [{ secret }] })
  const client = connect({ secret, transport: () => replicator.createServer(), timeoutMs: timeout })
  defer(t, async () => {
    await client.close()
    await replicator.db.close()
  })
  return { replicator, client, warned: () => warnings.map(text => /covers the ([\w ]+ '.*?')/.exec(text)?.[1] ?? text).sort() }
}

function startSite (t: Test, site: string, folder: string, node = startNode(t), direction?: 'push' | 'pull') {
  return { ...node, sync: exchange(node.replicator, { db: node.replicator.db, site, folder, direction, intervalMs: 60_000 }) }
}

async function meet (...sites: Array<{ sync: { flush (): Promise<void> } }>): Promise<void> {
  for (const { sync } of [...sites, ...sites]) await sync.flush()
}

test('a two-way exchange and an add-on in its range exclude each other, in either order', { timeout }, async (t) => {
  const addOns: Array<[covered: string, sublevel: string, make: (node: Replicator<any>) => unknown]> = [
    ['sessions', 'sessions', node => new SessionStore(node)],
    ['sessions', 'logins', node => new SessionStore(node, { name: 'logins' })],
    ['rate limits', 'hits', node => new RateLimitStore(node, { name: 'hits' })],
    ['rate limits', 'rate-limit', node => fastifyStore(node)],
    ['devices', 'devices', node => live(node, { secret, devices: node.db.sublevel('devices') })],
    ['queue', 'mails', node => queue(node, 'mails')],
    ['table indexes', 'users.table', node => table(node, 'users', indexed)]
  ]
  for (const [covered, name, make] of addOns) {
    const refusal = new RegExp(`^TypeError: .* covers the ${covered} '${name}', so .* narrower 'db'.*'push' or 'pull'`)
    for (const isWrappedSublevel of [false, true]) {
      const ranges = (db: any): Array<[options: object, isRefused: boolean]> => [
        [{ db }, true], [{ db: db.sublevel(name) }, true], [{ db: db.sublevel(name), gte: 'a', lt: 'b' }, true], [{ lt: 'a' }, true],
        [{ db: db.sublevel('users') }, false], [{ db: db.sublevel(`${name}2`) }, false], [{ gte: 'a' }, false],
        [{ db, direction: 'push' }, false], [{ db, direction: 'pull' }, false]
      ]
      for (const isExchangeFirst of [true, false]) {
        for (const i of ranges(new MemoryLevel()).keys()) {
          const root = new MemoryLevel()
          const node: Replicator<any> = Replicator<any>(isWrappedSublevel ? root.sublevel('app') : root)
          const [options, isRefused] = ranges(node.db)[i]!
          const calls = [() => exchange(node, options), () => make(node)]
          const [first, second] = isExchangeFirst ? calls : calls.reverse()
          const made = first!()
          const what = `${name}, range ${i}, ${isExchangeFirst ? 'after' : 'before'} the exchange${isWrappedSublevel ? ', in a sublevel' : ''}`
          if (isRefused) t.throws(second!, refusal, what)
          else t.doesNotThrow(second!, what)
          if (isRefused && isExchangeFirst) {
            await (made as { close (): Promise<void> }).close()
            t.doesNotThrow(second!, 'once the exchange is closed')
          }
          await node.close()
          await root.close()
        }
      }
    }
  }
  const { replicator } = startNode(t)
  for (const options of [undefined, {}, { site: 'a' }]) t.throws(() => exchange(replicator, options as never), /^TypeError: The option 'db' must name/)
})

test('a standby gets the sessions and their logouts one way', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const sites = [startSite(t, 'lisbon', folder, undefined, 'push'), startSite(t, 'oslo', folder, undefined, 'pull')]
  const [active, standby] = sites.map(({ replicator }) => new SessionStore(replicator))
  await active!.set('id', { cookie: {}, user: 'ann' })
  await meet(...sites)
  t.equal((await standby!.get('id'))?.user, 'ann')
  await active!.destroy('id')
  await meet(...sites)
  t.equal(await standby!.get('id'), null)
})

test('a queue is warned of if two sites have added to it, in any order, and only at those sites', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 8)) {
    const random = new Random(seed)
    const folder = await tempDirectory(t)
    const sites = ['a', 'b', 'c'].map(name => ({ ...startSite(t, name, folder), name, hasAdded: false }))
    for (let step = 0; step < 7; step++) {
      const site = sites[random.below(3)]!
      const action = random.below(3)
      if (action === 0) await site.sync.flush()
      else await queue(site.client, action === 1 ? 'shared' : site.name).add(step)
      site.hasAdded ||= action === 1
    }
    await meet(...sites)
    const users = sites.filter(({ hasAdded }) => hasAdded).length
    const expected = sites.map(({ hasAdded }) => hasAdded && users > 1 ? ["queue 'shared'"] : [])
    t.deepEqual(sites.map(({ warned }) => warned()), expected, `seed ${seed}: ${users} sites`)
    await Promise.all(sites.map(({ replicator }) => replicator.db.close()))
  }
})

test('of the tables that two sites have defined, the first with indexes is warned of', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const sites = await Promise.all(['lisbon', 'oslo'].map(async name => {
    const node = startNode(t)
    for (const tenant of ['a', 'b', 'c']) {
      const rows = node.client.sublevel([tenant, 'users'], { valueEncoding: 'json' })
      await table(node.client, rows, tenant === 'a' ? { key: ['id'] } : indexed).ready()
    }
    return startSite(t, name, folder, node)
  }))
  await meet(...sites)
  for (const { warned } of sites) t.deepEqual(warned(), ["table indexes 'b/users'"])
})

test('neither a standby nor a reinstalled site is warned, until the standby runs a job', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const standby = startSite(t, 'oslo', folder, undefined, 'pull')
  for (const id of [1, 2]) {
    const active = startSite(t, 'lisbon', folder)
    await active.sync.flush()
    await table(active.client, 'users', indexed).insert({ id, city: 'Porto' })
    await queue(active.client, 'mails').add(id)
    await meet(active, standby)
    const users = table(standby.replicator, 'users', indexed)
    await users.ready()
    t.deepEqual([await users.count('byCity', {}), (await queue(standby.replicator, 'mails').counts()).waiting], [id, id])
    await meet(active, standby)
    t.deepEqual([active.warned(), standby.warned()], [[], []])
    await active.replicator.db.close()
  }
  const worker = queue(standby.replicator, 'mails').work(() => {})
  await eventually(() => standby.warned().length > 0)
  await worker.close()
  t.deepEqual(standby.warned(), ["queue 'mails'"])
})

test('the manual: sites share the rows of a table, and each has its own indexes', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const printed: unknown[] = []
  const console = { warn (_text: string, keys: string[]) { printed.push([...keys].sort()) } }
  const sites = await Promise.all(['lisbon', 'oslo'].map(async site => {
    const node = startNode(t)
    // The same index gets another id at each site.
    if (site === 'oslo') await table(node.replicator, 'customers', indexed).ready()
    const scope = { replicator: node.replicator, site, folder, table, exchange, console }
    return { ...node, ...await manual('docs/exchange.md').run<any>('table', scope, '{ customers, sync, indexImports }') }
  }))
  const [lisbon, oslo] = sites
  await lisbon.customers.putMany([{ id: 'ann', email: 'ann@x' }, { id: 'bob', email: 'both@x' }])
  await oslo.customers.insert({ id: 'eva', email: 'both@x' })
  await meet(...sites)
  await oslo.indexImports()
  t.deepEqual([(await oslo.customers.getBy('byEmail', 'ann@x')).id, printed], ['ann', [['bob', 'eva']]])

  await oslo.customers.del('bob')
  await meet(...sites)
  for (const { customers, indexImports, warned } of sites) {
    await indexImports()
    t.deepEqual([(await customers.getBy('byEmail', 'both@x')).id, await customers.count('byEmail', {}), warned()], ['eva', 2, []])
  }
})

test('sessions are warned of once if two sites write the same one, in any order', { timeout }, async (t) => {
  for (const [name, atLisbon, atOslo] of [['sessions', 'destroy', 'set'], ['sessions', 'set', 'destroy'], ['sessions', 'none', 'destroy'], ['sessions', 'none', 'set']] as const) {
    const folder = await tempDirectory(t)
    const sites = ['lisbon', 'oslo'].map(site => startSite(t, site, folder))
    const stores = sites.map(({ client }) => new SessionStore(client, { name }))
    for (const id of ['secret 1', 'secret 2']) {
      await stores[0]!.set(id, { cookie: {}, user: 'ann' })
      await meet(...sites)
      for (const [i, action] of [atLisbon, atOslo].entries()) {
        if (action !== 'none') await (action === 'set' ? stores[i]!.set(id, { cookie: {}, page: 2 }) : stores[i]!.destroy(id))
      }
      await meet(...sites)
    }
    t.deepEqual(sites.map(({ warned }) => warned()), [[`sessions '${name}'`], [`sessions '${name}'`]], `${atLisbon} and ${atOslo}`)
  }
})

test('rate limits are warned of once if two sites count one key, also those of a confined client', { timeout }, async (t) => {
  for (const name of ['rate-limit', 'acme/rate-limit']) {
    const folder = await tempDirectory(t)
    const sites = ['lisbon', 'oslo'].map(site => startSite(t, site, folder))
    for (const key of ['10.0.0.1', '10.0.0.2']) {
      for (const { replicator, client } of sites) {
        if (name.includes('/')) {
          await replicator.db.sublevel(name.split('/')).put(key, '1', { ttlMs: timeout })
          continue
        }
        const store = new RateLimitStore(client, { name })
        store.init({ windowMs: timeout })
        await store.increment(key)
      }
      await meet(...sites)
    }
    for (const { warned } of sites) t.deepEqual(warned(), [`rate limits '${name}'`])
  }
})

test('no warning comes for a standby, for sessions that each site has alone, or for other data of that name', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const nodes = [startNode(t), startNode(t)]
  for (const { client } of nodes) await new SessionStore(client).set('from a backup', { cookie: {} })
  const sites = ['lisbon', 'oslo'].map((site, i) => startSite(t, site, folder, nodes[i]))
  await meet(...sites)
  const [lisbon, oslo] = sites.map(({ client }) => new SessionStore(client))
  for (const id of ['from a backup', 'new']) await lisbon!.set(id, { cookie: {}, page: 2 })
  await oslo!.set('own', { cookie: {} })
  await lisbon!.db.put('short', '{}', { ttlMs: 100 })
  for (const [i, { replicator: { db } }] of sites.entries()) {
    await db.sublevel(['conference', 'sessions']).put('keynote', `room ${i}`)
    await db.sublevel('cache').put('page', String(i), { ttlMs: timeout })
  }
  await meet(...sites)
  await oslo!.get('new')
  await lisbon!.destroy('new')
  await eventually(async () => !await lisbon!.db.has('short') && !await oslo!.db.has('short'))
  await meet(...sites)
  t.deepEqual(sites.map(({ warned }) => warned()), [[], []])
})
