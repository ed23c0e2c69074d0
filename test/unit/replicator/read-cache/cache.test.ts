/** The read cache of a node on classic-level: where it is on, what it keeps, and what a program can notice. */
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { heapLimit } from '../../../../lib/replicator/transactions/heap-budget.ts'
import { Random } from '../../../support/check/random.ts'
import { cluster, defer, tempDirectory } from '../../../support/toolkit.ts'
import { hitsOf, oneNode, puts, times } from './support.ts'

const timeout = 60_000

test('read cache: by default, the caches of a thread share a sixteenth of the heap', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  await db.put('a', '1')
  t.deepEqual([await db.get('a'), await db.get('a'), await db.getMany(['a', 'b'])], ['1', '1', ['1', undefined]])
  const { bytes, ...counts } = replicator.stats().cache!
  t.deepEqual(counts, { bytesMax: Math.floor(heapLimit() / 16), hits: 2, misses: 2 })
  t.ok(bytes > 0)
  await db.get('c', { fillCache: false })
  t.equal(replicator.stats().cache!.bytes, bytes, 'fillCache: false adds nothing')
  await db.close()
  t.deepEqual(replicator.stats().cache, { bytes: 0, bytesMax: 0, hits: 2, misses: 3 }, 'the counters never fall')
  await db.open()
  await replicator.ready()
  t.equal(replicator.stats().cache!.bytes, 0, 'a reopened database begins with an empty cache')
})

test('read cache: the option cacheBytes', { timeout }, async t => {
  t.equal((await oneNode(t, { cacheBytes: 5000 })).replicator.stats().cache!.bytesMax, 5000)
  t.equal((await oneNode(t, { cacheBytes: 0 })).replicator.stats().cache, null)
  for (const cacheBytes of [-1, 1.5, Infinity, '1MB' as never, heapLimit()]) {
    t.throws(() => Replicator(new MemoryLevel(), { cacheBytes }), /^TypeError: .*'cacheBytes'/, String(cacheBytes))
  }
})

test('read cache: it is off if another handle may write', { timeout }, async t => {
  for (const isOpenedFirst of [false, true]) {
    const { db, replicator } = await oneNode(t, {}, location => {
      const db = new ClassicLevel(location, { multithreading: true })
      return isOpenedFirst ? db.open().then(() => db) : db
    })
    const other = new ClassicLevel(db.location, { multithreading: true })
    await db.get('job')
    await other.put('job', 'done')
    t.deepEqual([await db.get('job'), replicator.stats().cache], ['done', null])
    await other.close()
  }
})

test('read cache: it is off for a subclass, a patch, a sublevel and another store', { timeout }, async t => {
  async function _get (this: object, key: string, options: { masked?: boolean }) {
    return options.masked ? '***' : await (ClassicLevel.prototype as any)._get.call(this, key, options)
  }
  class Masking extends ClassicLevel { _get = _get }
  for (const make of [(at: string) => new Masking(at), (at: string) => Object.assign(new ClassicLevel(at), { _get })]) {
    const { db } = await oneNode(t, {}, make as never)
    await db.put('card', '4111')
    t.deepEqual([await db.get('card'), await db.get('card', { masked: true } as object)], ['4111', '***'])
  }
  const root = new ClassicLevel(await tempDirectory(t))
  defer(t, () => root.close())
  class Subclass extends ClassicLevel {}
  for (const make of [(at: string) => new Subclass(at), () => root.sublevel('part'), () => new MemoryLevel()]) {
    t.equal((await oneNode(t, {}, make as never)).replicator.stats().cache, null)
  }
})

test('read cache: a released database reads its own later writes', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  await db.put('a', 'old')
  await db.get('a')
  await replicator.release()
  await db.put('a', 'new')
  t.equal(await db.get('a'), 'new')
})

test('read cache: odd text and bytes read as from LevelDB', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  const random = new Random(1)
  const BYTES = [0, 0x41, 0x7f, 0x80, 0x90, 0xa0, 0xbb, 0xbd, 0xbf, 0xc0, 0xc2, 0xc3, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf5, 0xff]
  const UNITS = ['a', '\0', '\xe9', '\xc3', '\xa9', '\ud800', '\udc00', '\ufffd', '\ufeff']
  const text = (most: number) => times(random.integer(0, most), () => random.pick(UNITS)).join('')
  const bytes = (most: number) => Buffer.from(times(random.integer(0, most), () => random.pick(BYTES)))
  const wrong: string[] = []
  for (let round = 0; round < 20; round++) {
    const keys = times(100, () => text(2))
    await db.getMany(keys)
    await db.batch(keys.map(key => ({
      type: 'put',
      ...random.pick([{ key }, { key: Buffer.from(key), keyEncoding: 'buffer' }]),
      ...random.pick([{ value: bytes(random.pick([4, 200])), valueEncoding: 'buffer' }, { value: text(8) }])
    })))
    for (const key of keys) {
      for (const valueEncoding of random.sample(['utf8', 'buffer'], 2)) {
        const [cached, stored] = [await db.get(key, { valueEncoding }), db.getSync(key, { valueEncoding })]
        if (JSON.stringify(cached) !== JSON.stringify(stored)) wrong.push(JSON.stringify(key))
      }
    }
  }
  t.deepEqual(wrong, [])
  t.ok(replicator.stats().cache!.hits > 2000)
})

test('read cache: callers share no memory with it', { timeout }, async t => {
  const { db } = await oneNode(t, {}, at => new ClassicLevel(at, { keyEncoding: 'buffer', valueEncoding: 'buffer' }))
  await db.batch(times(50, i => ({ type: 'put', key: Buffer.of(i), value: Buffer.of(i, 255) })))
  const key = Buffer.alloc(1)
  await Promise.all(times(50, i => db.get(key.fill(i)).then(value => value.fill(0))))
  for (let round = 0; round < 2; round++) {
    const values = await db.getMany(times(50, i => Buffer.of(i)))
    t.deepEqual(values.map(value => [...new Uint8Array(value.buffer)]), times(50, i => [i, 255]))
    for (const value of values) value.fill(0)
  }
})

test('read cache: a batch that takes several turns changes its first and last key', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  await db.batch(puts(['first', 'last', 'other'], 'old'))
  await db.getMany(['first', 'last', 'other'])
  await db.batch(puts(['first', ...times(11_000, i => `filler${i}`), 'last'], 'new'))
  t.deepEqual(await db.getMany(['first', 'last']), ['new', 'new'], 'both are new')
  t.equal(await hitsOf(replicator, () => db.get('other')), 1, 'the rest stays cached')
})

test('read cache: a full cache takes new hot keys, and a scan does not displace them', { timeout }, async t => {
  const { db, replicator } = await oneNode(t, { cacheBytes: 2 ** 18 })
  const [old, hot, cold] = [times(300, i => `old${i}`), times(50, i => `hot${i}`), times(1000, i => `cold${i}`)]
  await db.batch(puts([...old, ...hot, ...cold], 'x'.repeat(1000)))
  for (let i = 0; i < 4; i++) await db.getMany(old)
  for (let i = 0; i < 10; i++) await db.getMany(hot)
  t.equal(await hitsOf(replicator, () => db.getMany(hot)), 50)
  await db.getMany(cold)
  t.equal(await hitsOf(replicator, () => db.getMany(hot)), 50)
})

test('read cache: a loop of hits lets the event loop turn', { timeout }, async t => {
  const { db } = await oneNode(t)
  await db.get('a')
  let [steps, most, isRunning] = [0, 0, true]
  const onTurn = () => {
    most = Math.max(most, steps)
    steps = 0
    if (isRunning) setImmediate(onTurn)
  }
  onTurn()
  for (let i = 0; i < 10; i++) {
    await db.get('a')
    for (const end = performance.now() + 5; performance.now() < end;);
    steps++
    // The first turn has no earlier hit to count from.
    if (i === 2) most = 0
  }
  isRunning = false
  t.equal(most, 1, 'each turn has one long step')
})

test('read cache: hits resolve while timers are mocked', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  await db.get('a')
  mock.timers.enable({ apis: ['setImmediate'] })
  const hits = await hitsOf(replicator, async () => {
    for (let i = 0; i < 20_000; i++) await db.get('a')
  }).finally(() => { mock.timers.reset() })
  t.equal(hits, 20_000)
})

test('read cache: a page is cached, follows writes, and respects a patched iterator', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  const posts = table(replicator, 'posts', { key: ['id'], indexes: { byTag: ['tag', 'id'] } })
  await posts.ready()
  await posts.putMany(times(10, id => ({ id, tag: 1 })))
  const newest = async (index: 'primary' | 'byTag') => {
    const { rows } = await posts.find(index, { reverse: true, limit: 3 })
    return rows.map(({ id }) => id)
  }
  for (const [index, id] of [['primary', 10], ['byTag', 11]] as const) {
    await newest(index)
    await posts.put({ id, tag: 1 })
    t.deepEqual(await newest(index), [id, id - 1, id - 2])
    const { misses } = replicator.stats().cache!
    t.equal(await hitsOf(replicator, () => newest(index)), index === 'primary' ? 1 : 6, 'a range, and what it points to')
    t.equal(replicator.stats().cache!.misses, misses)
  }
  await posts.del(11)
  t.equal(await posts.get(11), undefined, 'the deleted row is gone')
  t.deepEqual([await newest('primary'), await newest('byTag')], [[10, 9, 8], [10, 9, 8]])
  const iterator = mock.method(db, 'iterator')
  await newest('primary')
  t.equal(iterator.mock.callCount(), 1)
})

test('read cache: a cached page leaves out a row that no longer matches its entry', { timeout }, async t => {
  const { replicator } = await oneNode(t)
  const posts = table(replicator, 'posts', { key: ['id'], indexes: { byTag: ['tag', 'id'] } })
  await posts.ready()
  await posts.putMany(times(2, id => ({ id, tag: 1 })))
  const ids = async () => (await posts.find('byTag', { eq: [1] })).rows.map(({ id }) => id)
  for (let i = 0; i < 4; i++) t.deepEqual(await ids(), [0, 1])
  await posts.rows.put(posts.keyOf(0), { id: 0, tag: 2 })
  for (let i = 0; i < 4; i++) t.deepEqual(await ids(), [1], 'the row has left the page')
})

test('read cache: a page on any member shows a change of a row that keeps its entry', { timeout }, async t => {
  const { nodes } = await cluster(t, { store: 'disk' })
  const tables = nodes.map(({ replicator }) => table(replicator, 'posts', { key: ['id'], indexes: { byTag: ['tag'] } }))
  for (const posts of tables) await posts.ready()
  await tables[0]!.put({ id: 1, tag: 1, likes: 0 })
  const seen = []
  for (let likes = 1; likes <= 12; likes++) {
    await tables[likes % 3]!.update(1, row => ({ ...row, likes }))
    const pages = await Promise.all(tables.map(posts => posts.find('byTag', { eq: [1] })))
    seen.push(pages.map(({ rows }) => rows[0]?.likes))
  }
  t.deepEqual(seen, times(12, i => [i + 1, i + 1, i + 1]), 'each page has the changed row')
})

test('read cache: a page on any member shows a write that another has acknowledged', { timeout }, async t => {
  const { nodes } = await cluster(t, { store: 'disk' })
  const tables = nodes.map(({ replicator }) => table(replicator, 'posts', { key: ['id'] }))
  for (const posts of tables) await posts.ready()
  const seen = []
  for (let id = 0; id < 12; id++) {
    await tables[id % 3]!.put({ id })
    const pages = await Promise.all(tables.map(posts => posts.find('primary', { reverse: true, limit: 1 })))
    seen.push(pages.map(({ rows }) => rows[0]?.id))
  }
  t.deepEqual(seen, times(12, id => [id, id, id]), 'each page has the newest row')
})
