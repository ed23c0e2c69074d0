/** Which lists the spans of a node's read cache answer, and what they cost. */
import { mock } from 'node:test'
import test from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import type { Item } from './lists.ts'
import { DECLARATION, itemsOf, listNode, watchIterators } from './lists.ts'
import { puts, times } from './support.ts'

const timeout = 60_000
const MIB = 2 ** 20

const idsOf = ({ rows }: { rows: Item[] }): number[] => rows.map(({ id }) => id)

test('spans: every shape of query hits', { timeout }, async t => {
  const { replicator, lists } = await listNode(t, itemsOf(900, 2))
  const { assertHits } = watchIterators(t)
  await lists.rows.sublevel('nested').put('a', '{}')
  await replicator.sync()
  const lengths = new Set<string>()
  const hits = (what: string, read: (i: number) => Promise<number>) =>
    assertHits(what, async i => lengths.add(`${what}: ${await read(i)}`))
  const page = async (index: string, query: object) => (await lists.find(index, query)).rows.length
  await hits('a count of the rows', () => lists.count('primary'))
  await hits('a page of 200', () => page('byList', { eq: [0], limit: 200 }))
  await hits('any lower bound', i => page('byList', { eq: [0], gte: 7 * i, limit: 20 }))
  await hits('any upper bound', i => page('byList', { eq: [0], lt: 300 - i, reverse: true, limit: 20 }))
  await hits('a filter', () => page('byList', { eq: [0], limit: 20, filter: ({ id }: Item) => id % 4 === 0 }))
  await hits('iterate()', async () => (await Array.fromAsync(lists.iterate('byList', { eq: [1] }))).length)
  await hits('iterate() of the rows', async () => (await Array.fromAsync(lists.iterate('primary', { gte: 0 }))).length)
  let after: string | undefined
  await hits('each page by its cursor', async () => {
    const { rows, cursor } = await lists.find('byList', { eq: [1], limit: 10, after })
    after = cursor
    return rows.length
  })
  t.deepEqual([...lengths].map(text => Number(text.split(': ')[1])), [900, 200, 20, 20, 20, 450, 900, 10])
})

test('spans: getBy() hits, and follows writes', { timeout }, async t => {
  const { replicator } = await listNode(t, [])
  const { assertHits, during } = watchIterators(t)
  const users = table(replicator, 'users', { key: ['id'], indexes: { byName: { fields: ['name'], unique: true } } })
  await users.ready()
  await replicator.sync()
  await assertHits('a free name', () => users.getBy('byName', 'ann'))
  await users.put({ id: 1, name: 'ann' })
  await replicator.sync()
  const reads = await during(async () => { t.deepEqual(await users.getBy('byName', 'ann'), { id: 1, name: 'ann' }) })
  t.equal(reads.iterators, 0)
})

test('spans: a long count reads each key once, and then none', { timeout }, async t => {
  const { lists } = await listNode(t, itemsOf(5000, 1))
  const { assertHits, during } = watchIterators(t)
  const counts = new Set()
  const count = async () => counts.add(await lists.count('byList', { eq: [0] }))
  t.equal((await during(count)).entries, 5000)
  await assertHits('a count of 5,000', count)
  t.deepEqual([...counts], [5000])
  t.equal(await lists.count('byList', { eq: [0], gte: 100, limit: 300 }), 300)
})

test('spans: a count fills the gaps between thousands of short spans in several loads', { timeout }, async t => {
  const { lists } = await listNode(t, itemsOf(2500, 2500))
  const { assertHits, during } = watchIterators(t)
  await Promise.all(times(2500, list => lists.count('byList', { eq: [list] })))
  const counts = new Set()
  const count = async () => counts.add(await lists.count('byList'))
  await during(count, 2)
  t.ok((await during(count)).entries >= 2500, 'the first load that was kept has left gaps')
  await assertHits('the count', count)
  t.deepEqual([...counts], [2500])
})

test('spans: a write that overtakes a load is not lost', { timeout }, async t => {
  const { replicator, lists } = await listNode(t, itemsOf(30, 1))
  const { overtakeNext } = watchIterators(t)
  overtakeNext(async () => {
    await lists.put({ id: 99, list: 0, at: 5 })
    await lists.del(7)
    await replicator.sync()
  })
  t.equal(await lists.count('byList', { eq: [0] }), 30)
  overtakeNext(() => lists.put({ id: 3, list: 0, at: 3, text: 'new' }).then(() => replicator.sync()))
  t.equal((await lists.find('primary', { limit: 20 })).rows[3].text, '', 'the load has read the old row')
  t.equal((await lists.find('primary', { limit: 20 })).rows[3].text, 'new')
  t.equal(await lists.count('byList', { eq: [0], lte: 6 }), 8)
  t.deepEqual(idsOf(await lists.find('byList', { eq: [0], limit: 10 })), [0, 1, 2, 3, 4, 5, 99, 6, 8, 9])
})

test('spans: a moving bound enters a full cache', { timeout }, async t => {
  const { replicator, lists } = await listNode(t, itemsOf(2000, 2), { cacheBytes: MIB / 4 })
  for (let i = 0; i < 40; i++) await lists.getMany(times(100, k => 100 * (i >> 1) + k))
  t.ok(replicator.stats().cache!.bytes > 0.9 * MIB / 4, 'the cache is full')
  const from = (gte: number) => lists.find('byList', { eq: [0], gte, limit: 20 })
  await watchIterators(t).assertHits('a rising lower bound', i => from(100.5 + i / 1000))
  t.deepEqual(idsOf(await from(101)), times(20, i => 102 + 2 * i))
})

test('spans: the newest up to now hit, while more are added', { timeout }, async t => {
  const { replicator, lists } = await listNode(t, itemsOf(600, 2))
  const { assertHits, during } = watchIterators(t)
  const newest = (now: number) => lists.find('byList', { eq: [0], lte: now, reverse: true, limit: 20 })
  await assertHits('the newest up to now', i => newest(1000 + i))
  // So many that the span is split.
  const reads = await during(async now => {
    await lists.putMany(times(10, i => ({ id: 10 * now + i, list: 0, at: 10 * now + i })))
    await replicator.sync()
    await newest(10 * now + 9)
  }, 40, 200)
  t.equal(reads.iterators, 0)
  t.deepEqual(idsOf(await newest(2350)), times(20, i => 2350 - i))
})

test('spans: a large page does not empty the cache', { timeout }, async t => {
  const { db, replicator, lists } = await listNode(t, itemsOf(100, 1, 'x'.repeat(15_000)), { cacheBytes: MIB })
  const hot = times(200, i => `hot${i}`)
  await db.batch(puts(hot, 'v'))
  for (let i = 0; i < 3; i++) await db.getMany(hot)
  for (let i = 0; i < 3; i++) await lists.find('primary', { limit: 100 })
  const { misses } = replicator.stats().cache!
  await db.getMany(hot)
  t.equal(replicator.stats().cache!.misses, misses)
})

test('spans: one long scan is not kept', { timeout }, async t => {
  const { replicator, lists } = await listNode(t, itemsOf(1000, 1))
  const { bytes } = replicator.stats().cache!
  t.equal((await Array.fromAsync(lists.iterate('primary', { lt: 900 }))).length, 900)
  const added = replicator.stats().cache!.bytes - bytes
  t.ok(added < 1000, `it has added ${added} bytes`)
})

test('spans: iterate() reads only a few large rows at a time, even if their entries hit', { timeout }, async t => {
  const { replicator, lists } = await listNode(t, itemsOf(40, 1, 'x'.repeat(MIB / 2)))
  await lists.count('byList', { eq: [0] })
  for (const expected of ['miss', 'hit']) {
    const { misses } = replicator.stats().cache!
    const rows = table(replicator, 'lists', DECLARATION).iterate('byList', { eq: [0] })
    await rows.next()
    t.ok(replicator.stats().cache!.misses - misses < 30, `fewer rows than all are read after a ${expected}`)
    await rows.return()
  }
})

test('spans: a filter parses only the rows that it looks at', { timeout }, async t => {
  const { lists } = await listNode(t, itemsOf(300, 1))
  for (const [index, eq] of [['byList', [0]], ['primary', []]] as const) {
    for (const defaults of [false, true]) {
      const page = () => lists.find(index, { eq, defaults, limit: 5, filter: ({ id }: Item) => id % 2 === 1 })
      for (let i = 0; i < 4; i++) await page()
      const parse = mock.method(JSON, 'parse')
      const ids = idsOf(await page().finally(() => { parse.mock.restore() }))
      t.deepEqual([ids, parse.mock.callCount()], [[1, 3, 5, 7, 9], 10], index)
    }
  }
})

test('spans: a cached page of the rows leaves out a value that is no row', { timeout }, async t => {
  const { lists } = await listNode(t, itemsOf(3, 1))
  for (let i = 0; i < 4; i++) t.deepEqual(idsOf(await lists.find('primary')), [0, 1, 2])
  await lists.rows.put(lists.keyOf(1), '[', { valueEncoding: 'utf8' })
  for (let i = 0; i < 4; i++) t.deepEqual(idsOf(await lists.find('primary')), [0, 2])
})
