/** A client's `count()`, and its pages by key, which take one call each. The right answers come from the tests' own rows. */
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { Calls } from '../../../../lib/add-ons/serve/calls.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { readBudgetOf } from '../../../../lib/add-ons/serve/read-budget.ts'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { fixedLimits } from '../../../../lib/config/limits.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import type { ArgsOf, ResultOf } from '../../../../lib/wire/client-messages.ts'
import { clients, secrets } from '../../../support/served.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { timeout } from './support.ts'

/** Each read of an iterator takes longer than a call may count, so that a piece has one step. */
function slowStore (hasSnapshots: boolean): MemoryLevel {
  const db: any = new MemoryLevel()
  Object.assign(db.supports, { explicitSnapshots: hasSnapshots })
  const open = db._iterator
  db._iterator = (options: { values: boolean }) => {
    const iterator = open.call(db, options)
    const nextv = iterator._nextv
    iterator._nextv = async (size: number, more: object) => {
      const entries = await nextv.call(iterator, size, more)
      if (!options.values && entries.length > 500) await delay(105)
      return entries
    }
    return iterator
  }
  return db
}

const stores = {
  'with a read cache': (location: string) => new ClassicLevel(location),
  'in pieces': () => slowStore(true),
  'without snapshots': () => slowStore(false)
}

type StoreName = keyof typeof stores

const shape = { key: ['id'], indexes: { byGroup: ['group', 'rank'] } }

async function scene (t: Test, store: StoreName) {
  const node = Replicator(stores[store](await tempDirectory(t)) as MemoryLevel, { secret: secrets.members, durability: 'memory', writeTimeoutMs: timeout })
  defer(t, () => node.db.close())
  const server = serve(node, { clients })
  await node.ready()
  const streams: Array<{ destroy (): void }> = []
  const transport = (): any => streams[streams.push(node.createServer()) - 1]
  function items (secret = secrets.all, options: object = shape): Table {
    const client = connect({ secret, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
    defer(t, () => client.close())
    return table(client, 'items', options as any) as Table
  }
  return { node, server, streams, items }
}

/** Runs `after` once the node has counted a piece, and before it answers. Returns the pieces so far. */
function watchPieces (t: Test, after: (number: number) => unknown = () => {}): Array<ResultOf<'count'>> {
  const { count } = Calls.prototype
  const pieces: Array<ResultOf<'count'>> = []
  Calls.prototype.count = async function (args: ArgsOf<'count'>) {
    const piece = await count.call(this, args)
    await after(pieces.push(piece))
    return piece
  }
  t.teardown(() => { Calls.prototype.count = count })
  return pieces
}

const fill = async (items: Table, count: number): Promise<void> => {
  await items.ready()
  await items.putMany(Array.from({ length: count }, (_, id) => ({ id, group: 1, rank: id })))
}

for (const store of Object.keys(stores) as StoreName[]) {
  test(`random counts and pages beside writes and nested sublevels, ${store}`, { timeout }, async (t) => {
    for (const seed of searchSeeds(6, 2)) {
      const random = new Random(seed)
      const { node, items } = await scene(t, store)
      const own = items(seed % 2 === 0 ? secrets.all : secrets.sublevel)
      const rows = new Map<number, { id: number, group: number, rank: number }>()
      const randomRow = (id: number) => ({ id, group: random.below(3), rank: random.below(100) })
      for (let id = [2500, 1024, 30, 1025, 0, 1023][(seed - 1) % 6]!; id > 0; id--) rows.set(id, randomRow(id))
      await own.ready()
      await own.putMany(rows.values())
      const nested = Array.from({ length: [0, 1100, 3][seed % 3]! }, (_, i) => ({ type: 'put' as const, key: String(i), value: '' }))
      await own.rows.sublevel('nested').batch(nested)
      await node.db.batch(['!items"a', '!app!!items"a', '!app"a', '!items ', '!app!!items '].map(key => ({ type: 'put', key, value: '' })))
      const wrong: unknown[] = []
      for (let step = 0; step < (store === 'with a read cache' ? 100 : 20); step++) {
        const id = random.below(2600)
        if (random.chance(0.2)) await own.put(rows.set(id, randomRow(id)).get(id)!)
        else if (random.chance(0.2) && rows.delete(id)) await own.del(id)
        const limit = random.pick([Infinity, Infinity, 0, 1, 1024, 1025, random.below(3000)])
        const { group, rank } = randomRow(0)
        const [index, query, matches] = random.pick<[string, object, (row: any) => boolean]>([
          ['primary', {}, () => true],
          ['primary', { gt: id }, row => row.id > id],
          ['byGroup', {}, () => true],
          ['byGroup', { eq: [group] }, row => row.group === group],
          ['byGroup', { eq: [group], lte: rank }, row => row.group === group && row.rank <= rank]
        ])
        const count = await own.count(index, { ...query, limit })
        if (count !== Math.min(limit, [...rows.values()].filter(matches).length)) wrong.push({ index, query, limit, count })
        if (index !== 'primary') continue
        const page = { ...query, reverse: random.chance(0.5), limit: random.pick([1, 20, 700, 1023, 1024]) }
        const sorted = [...rows.values()].filter(matches).sort((a, b) => page.reverse ? b.id - a.id : a.id - b.id)
        if (!isDeepStrictEqual((await own.find(index, page)).rows, sorted.slice(0, page.limit))) wrong.push(page)
      }
      t.deepEqual(wrong, [], `seed ${seed}`)
    }
  })
}

test('a small count is one call, holds nothing, and needs only the right to read', { timeout }, async (t) => {
  const { node, server, items } = await scene(t, 'with a read cache')
  await fill(items(), 2000)
  const reader = items(secrets.reading)
  t.equal(await reader.count('byGroup'), 2000)
  for (const [index, query, count] of [['primary', {}, 2000], ['byGroup', { eq: [1] }, 2000], ['byGroup', { eq: [2] }, 0]] as const) {
    for (let i = 0; i < 2; i++) await reader.count(index, query)
    const { calls } = server.stats()
    const { misses } = node.stats().cache!
    t.equal(await reader.count(index, query), count)
    t.deepEqual([server.stats().calls - calls, server.stats().handles], [1, 0], 'one call, and no handle')
    t.equal(node.stats().cache!.misses, misses, 'the cache has answered')
  }
  t.equal(await items(secrets.sublevel).count('primary'), 0, 'a client of a sublevel does not reach the rows')
})

test('a count waits for the read budget', { timeout }, async (t) => {
  for (const store of ['with a read cache', 'in pieces'] as const) {
    const { node, items } = await scene(t, store)
    const own = items()
    await fill(own, 3)
    const budget = readBudgetOf(requireKernel(node))
    const allBytes = fixedLimits.clientsReadBytes.value
    budget.reserved += allBytes
    let count: number | undefined
    const counting = own.count('primary').then(result => { count = result })
    await eventually(() => budget.waiting.size > 0 || count !== undefined)
    t.equal(count, undefined, `it waits, ${store}`)
    budget.reserved -= allBytes
    budget.schedule()
    await counting
    t.equal(count, 3)
  }
})

test('the pieces of a count show one state', { timeout }, async (t) => {
  const { server, items } = await scene(t, 'in pieces')
  const own = items()
  await fill(own, 2500)
  // Each move takes a row from the end of the index to its start, which the count has passed.
  const pieces = watchPieces(t, number => own.put({ id: 2500 - number, group: 1, rank: -number }))
  t.equal(await own.count('byGroup'), 2500)
  t.deepEqual(pieces.map(({ count }) => count), [1024, 1024, 1024, 452], 'the first call, and three in a snapshot')
  await eventually(() => server.stats().handles === 0)
})

test('a count starts over if its connection is lost, or its index replaced', { timeout }, async (t) => {
  const { streams, items } = await scene(t, 'in pieces')
  const own = items()
  await fill(own, 1100)
  let interrupt = (number: number): unknown => number === 2 && streams[0]!.destroy()
  watchPieces(t, number => interrupt(number))
  t.equal(await own.count('byGroup'), 1100)

  const withoutIndex = items(secrets.all, { key: ['id'] })
  await withoutIndex.drop('byGroup')
  interrupt = () => {}
  t.equal(await errorCode(own.count('byGroup')), 'LEVEL_INDEX_NOT_READY', 'the client still knew the dropped index')
  await fill(items(), 0)
  t.equal(await own.count('byGroup'), 1100)
  await withoutIndex.drop('byGroup')
  await fill(items(), 0)
  t.equal(await own.count('byGroup'), 1100, 'the client still knew the index before this one')
})

test('a count that exceeds a piece of the cache, and thousands of counts at once', { timeout }, async (t) => {
  const { items } = await scene(t, 'with a read cache')
  const own = items(secrets.all, { key: ['id'] })
  await own.ready()
  await own.rows.batch(Array.from({ length: 66_000 }, (_, id) => ({ type: 'put', key: own.keyOf(id), value: { id } })))
  const pieces = watchPieces(t)
  t.equal(await own.count('primary'), 66_000)
  t.ok(pieces.length >= 3, `${pieces.length} calls`)
  const limits = Array.from({ length: 5000 }, (_, i) => i % 50)
  t.deepEqual(await Promise.all(limits.map(limit => own.count('primary', { limit }))), limits)
})

test('a count with bounds that are too long for the call', { timeout }, async (t) => {
  const { items } = await scene(t, 'with a read cache')
  const own = items()
  const group = 'ü'.repeat(3000)
  await own.put({ id: 1, group, rank: 1 })
  t.equal(await own.count('byGroup', { eq: [group] }), 1)
})
