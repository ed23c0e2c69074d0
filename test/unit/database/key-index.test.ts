import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import * as fc from 'fast-check'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import type { DatabaseReplicator } from '../../../index.ts'
import type { AnyLevel } from '../../../lib/base/any-level.ts'
import type { KeyRange } from '../../../lib/core/model/read-set.ts'
import { KeyIndex } from '../../../lib/database/key-index.ts'
import { expiryIndexRange } from '../../../lib/store/layout.ts'
import { acquire } from '../../../lib/add-ons/lock/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { oneSeed } from '../../support/seeds.ts'

const timeout = 120_000

interface Counted {
  db: AnyLevel<string, string>
  replicator: DatabaseReplicator<AnyLevel<string, string>>
  /** What LevelDB is asked for while `work` runs. Each iterator may step over all deleted keys; a get steps over none. `searches`: iterators of the TTL index, which a timer runs. */
  cost: (work: () => Promise<unknown>) => Promise<{ iterators: number, searches: number, gets: number }>
}

async function counted (t: Test, wrapped: 'root' | 'sublevel' = 'root', level?: number): Promise<Counted> {
  const counts = { iterators: 0, searches: 0, gets: 0 }
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const root: any = new ClassicLevel(folder)
  const { _iterator, _get, _getMany } = root
  root._iterator = (options: { gte?: unknown }) => {
    const isSearch = options.gte instanceof Uint8Array && Buffer.compare(options.gte.subarray(wrapped === 'root' ? 0 : '!wrapped!'.length), expiryIndexRange[0]) >= 0
    // A lock in the hidden space looks for places from before level 3, where it deletes nothing.
    const isOldLine = replicator.stats().level! >= 3 && Buffer.from(options.gte as Uint8Array ?? '').toString().startsWith('!locks!')
    if (!isOldLine) counts[isSearch ? 'searches' : 'iterators']++
    return _iterator.call(root, options)
  }
  root._get = (key: unknown, options: object) => { counts.gets++; return _get.call(root, key, options) }
  root._getMany = (keys: unknown[], options: object) => { counts.gets += keys.length; return _getMany.call(root, keys, options) }
  const db = wrapped === 'root' ? root : root.sublevel('wrapped')
  const replicator = Replicator(db, { durability: 'memory', writeTimeoutMs: timeout, level, scrubIntervalMs: Infinity })
  t.teardown(async () => {
    await root.close()
    await rm(folder, { recursive: true })
  })
  await replicator.ready()
  const cost: Counted['cost'] = async (work) => {
    Object.assign(counts, { iterators: 0, searches: 0, gets: 0 })
    await work()
    return { ...counts }
  }
  return { db, replicator, cost }
}

async function times (count: number, use: (i: number) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < count; i++) await use(i)
}

let serial = 0
const uses: Record<string, (counted: Counted) => Promise<unknown>> = {
  'a lock of one name': async ({ replicator }) => { await (await acquire(replicator, 'one')).release() },
  'a lock of a fresh name': async ({ replicator }) => { await (await acquire(replicator, `order ${serial++ * 7919 % 10_007}`)).release() },
  'the queue of the manual': async ({ db, replicator }) => {
    await db.put(`jobs/${String(serial++).padStart(6, '0')}`, 'job')
    for (const expected of [1, 0]) {
      const found = await replicator.transaction(async (tx) => {
        const entries = await tx.iterator({ gte: 'jobs/', lt: 'jobs0', limit: 1 }).all()
        for (const [key] of entries) tx.del(key)
        return entries.length
      })
      if (found !== expected) throw new Error(`found ${found} jobs`)
    }
  }
}

for (const [name, use, level] of Object.entries(uses).flatMap(([name, use]) => [2, 3].map(level => [name, use, level] as const))) {
  test(`after a few uses, ${name} steps over no deleted keys at level ${level}`, { timeout }, async (t) => {
    const node = await counted(t, 'root', level)
    await times(50, () => use(node))
    const { iterators, gets } = await node.cost(() => times(30, () => use(node)))
    t.equal(iterators, 0)
    t.ok(gets <= 30 * 12, `${gets} gets`)
    t.deepEqual(await node.db.keys().all(), [], 'nothing is left')
  })
}

test('the search for expired keys steps over no deleted ones', { timeout }, async (t) => {
  const { db, replicator, cost } = await counted(t)
  const expire = async (): Promise<void> => {
    const feed = replicator.changes({ gte: 'brief', lte: 'brief' })
    await feed.next()
    await db.put('brief', '', { ttlMs: 1 })
    for await (const { changes } of feed) if (changes?.[0]?.type === 'del') break
  }
  await expire()
  await db.batch(Array.from({ length: 100 }, (_, i) => ({ type: 'put', key: `owned ${i}`, value: '', ephemeral: true })))
  await db.clear()
  await expire()
  t.equal((await cost(expire)).searches, 0)
})

for (const index of ['primary', 'byGroup'] as const) {
  test(`the first delMany() of a table lists each key once: ${index}`, { timeout }, async (t) => {
    const { db, replicator } = await counted(t)
    const rows = table(replicator, 'rows', { key: ['id'], indexes: { byGroup: ['group'] } })
    await rows.ready()
    await rows.putMany(Array.from({ length: 3000 }, (_, id) => ({ id, group: id % 7 })))
    const iterator = db.iterator()
    const prototype = Object.getPrototypeOf(iterator)
    await iterator.close()
    const { _nextv } = prototype
    let listed = 0
    prototype._nextv = async function (...args: unknown[]) {
      const entries = await _nextv.apply(this, args)
      listed += entries.length
      return entries
    }
    t.equal(await rows.delMany(index, {}).finally(() => { prototype._nextv = _nextv }), 3000)
    t.ok(listed >= 3000 && listed < 3300, `${listed} entries`)
  })
}

test('a scan of large rows in an indexed range gets few more than it uses', { timeout }, async (t) => {
  const { replicator, cost } = await counted(t)
  const rows = table(replicator, 'rows', { key: ['id'] })
  await rows.putMany(Array.from({ length: 140 }, (_, id) => ({ id, text: id < 40 ? '' : 'x'.repeat(200_000) })))
  await rows.delMany('primary', { lt: 40 })
  const first = (): Promise<unknown> => replicator.transaction(tx => rows.count('primary', { filter: () => true, limit: 1, tx }))
  let counts = await cost(first)
  for (let i = 0; i < 1000 && counts.iterators > 0; i++) counts = await cost(first)
  t.ok(counts.gets > 20 && counts.gets < 40, `${counts.gets} values, of which 21 fill a read`)
})

test('each waiter for a lock costs the same, and they get it in the order of their calls', { timeout }, async (t) => {
  const { replicator } = await counted(t)
  const { transaction } = replicator
  let runs = 0
  replicator.transaction = ((fn: any, options: any) => transaction.call(replicator, tx => { runs++; return fn(tx) }, options)) as any
  const order: number[] = []
  const { applied } = replicator.stats()
  await Promise.all(Array.from({ length: 100 }, async (_, i) => {
    const lock = await acquire(replicator, 'line', { queue: true })
    order.push(i)
    await lock.release()
  }))
  t.deepEqual(order, Array.from({ length: 100 }, (_, i) => i))
  t.ok(runs <= 3 * 100 + 10, `${runs} runs of transactions`)
  t.ok(replicator.stats().applied - applied <= 100 + 10, 'a write for each release, and a few for all to enter')
})

for (const wrapped of ['root', 'sublevel'] as const) {
  test(`short reads of a transaction see its snapshot, whatever is written meanwhile: ${wrapped}`, { timeout }, async (t) => {
    const { db, replicator, cost } = await counted(t, wrapped)
    const jobs = db.sublevel('jobs')
    const key = fc.nat(19).map(n => n.toString(20))
    const batch = fc.array(fc.record({ type: fc.constantFrom('put' as const, 'del' as const), key }), { minLength: 1, maxLength: 8 })
    const read = fc.record({ gte: key, lte: key, reverse: fc.boolean(), limit: fc.nat(5) })
    const steps = await fc.sample(fc.tuple(batch, read, fc.option(key, { freq: 2 })), { seed: oneSeed(1), numRuns: 200 })
    const wrong: unknown[] = []
    let indexed = 0
    for (const [i, [operations, range, target]] of steps.entries()) {
      const all = async (iterator: any): Promise<string> => {
        if (target !== null) iterator.seek(target)
        return String(await iterator.all())
      }
      const expected = await all(jobs.iterator(range))
      await replicator.transaction(async (tx) => {
        await jobs.batch(operations.map(operation => ({ ...operation, value: String(i) })))
        const { iterators } = await cost(async () => {
          const got = await all(tx.iterator({ ...range, db: jobs }))
          if (got !== expected) wrong.push({ i, range, target, got, expected })
        })
        if (iterators === 0) indexed++
      })
    }
    t.deepEqual(wrong, [])
    t.ok(indexed > 150, `${indexed} reads came from the index`)
  })
}

test('an index has the keys of the store, however its loading and the batches interleave', { timeout }, async (t) => {
  const range = [Uint8Array.of(0), Uint8Array.of(200)] as const
  const operations = fc.array(fc.record({ type: fc.constantFrom('put' as const, 'del' as const), key: fc.nat(40) }), { maxLength: 12 })
  let compared = 0
  await fc.assert(fc.property(fc.array(fc.tuple(operations, fc.boolean(), fc.boolean()), { minLength: 40, maxLength: 40 }), async (steps) => {
    const stored = new Set<number>()
    const index = new KeyIndex(async function * () {
      const snapshot = [...stored].map(key => Uint8Array.of(key))
      await nextTurn()
      yield snapshot
    }, nextTurn)
    const listed = (): number[] | null => {
      const keys = index.read(range, null)?.(range, false)
      return keys === undefined ? null : Array.from({ [Symbol.iterator]: () => keys }, key => key[0]!)
    }
    for (const [batch, isOverlapped, waits] of steps) {
      const noted = index.begin()
      if (noted !== null) for (const { type, key } of batch) index.note(noted, { type, key: Uint8Array.of(key), value: new Uint8Array(0) })
      // A batch of other keys ends meanwhile.
      if (isOverlapped) index.end(index.begin())
      if (waits) await nextTurn()
      for (const { type, key } of batch) stored[type === 'put' ? 'add' : 'delete'](key)
      const during = listed()
      if (during !== null && [...stored].some(key => !during.includes(key))) return false
      index.end(noted)
      const after = listed()
      if (after === null) continue
      compared++
      if (String(after) !== String([...stored].sort((a, b) => a - b))) return false
    }
    return true
  }), { seed: oneSeed(1), numRuns: 50 })
  t.ok(compared > 500, `${compared} states were compared`)
})

test('a range with too many keys is left to iterators until it has shrunk', { timeout }, async (t) => {
  const range = [Uint8Array.of(0), Uint8Array.of(255)] as const
  let stored = 0
  const large = (i: number): Uint8Array => new Uint8Array(60_000).fill(i)
  const index = new KeyIndex(async function * () { yield Array.from({ length: stored }, (_, i) => large(i)) }, nextTurn)
  const write = async (type: 'put' | 'del', count: number, keyOf: (i: number) => Uint8Array): Promise<boolean> => {
    const noted = index.begin()!
    for (let i = 0; i < count; i++) index.note(noted, { type, key: keyOf(i), value: new Uint8Array(0) })
    index.end(noted)
    index.read(range, null)
    await nextTurn()
    return index.read(range, null) !== null
  }
  t.equal(index.read(range, null), null)
  t.ok(await write('del', 40, i => Uint8Array.of(i)))
  t.notOk(await write('put', stored = 200, large), 'it has grown beyond the limit')
  t.notOk(await write('del', 100, i => Uint8Array.of(i)), 'it is still too large to load')
  stored = 0
  t.ok(await write('del', 200, large))
})

test('the ranges of earlier bulk deletions keep out no queue', { timeout }, async (t) => {
  const index = new KeyIndex(async function * () {}, nextTurn)
  const readAndDelete = (name: string, count: number): boolean => {
    const bytes = (key: string): Uint8Array => Buffer.from(`!${name}!${key}`)
    const isIndexed = index.read([bytes('0'), bytes('a')], null) !== null
    const noted = index.begin()!
    for (let i = 0; i < count; i++) index.note(noted, { type: 'del', key: bytes(String(i)) })
    index.end(noted)
    return isIndexed
  }
  for (let i = 0; i < 10; i++) readAndDelete(`table${i}`, 1000)
  for (let i = 0; i < 40; i++) readAndDelete('queue', 1)
  await nextTurn()
  t.ok(readAndDelete('queue', 1))
})

test('a reader whose bounds move gets many keys into memory only once', { timeout }, async (t) => {
  let scans = 0
  const index = new KeyIndex(async function * () {
    scans++
    yield Array.from({ length: 20 }, (_, i) => new Uint8Array(60_000).fill(100 + i))
  }, nextTurn)
  const deleteSome = async (read: KeyRange = [Uint8Array.of(9), Uint8Array.of(200)]): Promise<number> => {
    const noted = index.begin()!
    for (let i = 0; i < 1000; i++) index.note(noted, { type: 'del', key: Uint8Array.of(50, i >> 8, i) })
    index.end(noted)
    index.read(read, null)
    await nextTurn()
    return scans
  }
  for (let i = 0; i < 10; i++) index.read([Uint8Array.of(i), Uint8Array.of(200 + i)], null)
  t.deepEqual([await deleteSome(), await deleteSome()], [1, 1])
  const all = [Uint8Array.of(0), Uint8Array.of(255)] as const
  index.read(all, null)
  t.equal(await deleteSome(all), 2, 'a range that replaces the others is loaded')
  t.ok(index.read(all, null))
})
