/** The heap that a read cache really takes, measured after garbage collections. */
import v8 from 'node:v8'
import vm from 'node:vm'
import test from 'tape'
import type { Test } from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { itemsOf, listNode, watchIterators } from './lists.ts'
import { oneNode, puts, times } from './support.ts'

const timeout = 120_000
const cacheBytes = 4 * 2 ** 20
/** For the code that V8 compiles meanwhile. */
const MARGIN_BYTES = 2 * 2 ** 20

v8.setFlagsFromString('--expose-gc')
const collect = vm.runInNewContext('gc') as () => void

function heapBytes (): number {
  collect()
  collect()
  return process.memoryUsage().heapUsed
}

async function assertBounded (t: Test, work: () => Promise<void>): Promise<void> {
  const before = heapBytes()
  await work()
  const grown = heapBytes() - before
  t.ok(grown < cacheBytes + MARGIN_BYTES, `the heap grew by ${(grown / 2 ** 20).toFixed(1)} MiB`)
}

test('read cache: tiny values', { timeout }, async t => {
  const { db, replicator } = await oneNode(t, { cacheBytes })
  await assertBounded(t, async () => {
    for (let i = 0; i < 80; i++) await db.getMany(times(500, j => `${i >> 1}/${j}`))
  })
  t.ok(replicator.stats().cache!.bytes > 0.99 * cacheBytes, 'the cache is full')
})

test('read cache: text that takes two bytes for each character', { timeout }, async t => {
  const { db } = await oneNode(t, { cacheBytes })
  const keys = times(1200, i => `key${i}`)
  await db.batch(puts(keys, '’'.padEnd(4000, 'x')))
  await assertBounded(t, async () => {
    for (const key of keys) await db.getMany([key, key])
  })
})

test('read cache: keys that are slices of large requests', { timeout }, async t => {
  const { db } = await oneNode(t, { cacheBytes })
  await assertBounded(t, async () => {
    for (let i = 0; i < 300; i++) await db.get(JSON.parse(`"${`session-of-user-${i}`.padEnd(100_000)}"`).slice(0, 24))
  })
})

test('read cache: overwrites of hot keys after the cache was full', { timeout }, async t => {
  const { db } = await oneNode(t, { cacheBytes })
  const [cold, hot] = [times(400, i => `cold${i}`), times(200, i => `hot${i}`)]
  await db.batch(puts(cold, 'x'.repeat(16_000)))
  for (let i = 0; i < 2; i++) await db.getMany(cold)
  await assertBounded(t, async () => {
    for (let round = 0; round < 100; round++) {
      await db.batch(puts(hot, `${round}`.padEnd(1000)))
      await db.getMany(hot)
    }
  })
})

test('read cache: many pages', { timeout }, async t => {
  const { replicator } = await oneNode(t, { cacheBytes })
  const posts = table(replicator, 'posts', { key: ['id'], indexes: { byTag: { fields: ['tags', 'id'], each: 'tags' } } })
  await posts.ready()
  for (let from = 0; from < 500; from += 10) {
    await posts.putMany(times(100, () => ({ id: crypto.randomUUID(), tags: times(10, i => from + i) })))
  }
  await assertBounded(t, async () => {
    for (let tag = 0; tag < 500; tag++) await posts.find('byTag', { eq: [tag], limit: 100 })
  })
})

for (const rows of [0, 1, 3]) {
  test(`read cache: its estimate holds for pages of ${rows} rows`, { timeout }, async t => {
    const { db, replicator } = await oneNode(t, { cacheBytes })
    const users = table(replicator, 'users', { key: ['id'], indexes: { byName: ['name'] } })
    await users.ready()
    const names = times(rows === 0 ? 10_000 : 5000 / rows, i => `name${i}`)
    await users.putMany(names.flatMap(name => times(rows, i => ({ id: `${name}/${i}`, name }))))
    for (let at = 0; at < names.length; at += 100) {
      const some = names.slice(at, at + 100)
      for (let round = 0; round < 3; round++) await Promise.all(some.map(name => users.find('byName', { eq: [name] })))
    }
    const full = heapBytes()
    const { bytes } = replicator.stats().cache!
    await db.close()
    const held = full - heapBytes()
    t.ok(bytes > 0.8 * cacheBytes, 'the cache is full')
    t.ok(held < 1.2 * bytes, `it reports ${bytes >> 10} KiB, and holds ${held >> 10} KiB`)
  })
}

test('read cache: concurrent counts share one limit for the keys that they collect', { timeout }, async t => {
  const { lists } = await listNode(t, itemsOf(8000, 1), { cacheBytes: 3 * cacheBytes })
  const before = heapBytes()
  const counts = times(40, () => lists.count('primary'))
  await Promise.race(counts)
  const grown = heapBytes() - before
  t.ok(grown < 3 * cacheBytes, `the heap grew by ${(grown / 2 ** 20).toFixed(1)} MiB`)
  t.deepEqual([...new Set(await Promise.all(counts))], [8000])
  await watchIterators(t).assertHits('another count', () => lists.count('byList', { eq: [0] }))
})

test('read cache: iterate() still holds only a few large rows at a time', { timeout }, async t => {
  const { replicator } = await oneNode(t, { cacheBytes })
  const declare = () => table(replicator, 'files', { key: ['id'], indexes: { byUser: ['user', 'id'] } })
  const files = declare()
  await files.ready()
  for (let id = 0; id < 30; id++) await files.put({ id, user: 1, text: 'x'.repeat(1e6) })
  const before = heapBytes()
  const rows = declare().iterate('byUser', { eq: [1] })
  await rows.next()
  t.ok(heapBytes() - before < 15e6, 'less than half of the rows are on the heap')
  await rows.return()
})
