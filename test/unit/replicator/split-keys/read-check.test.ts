/** What the comparison of `get()` with iterators finds, and what it costs. `SEEDS=1-50` runs more stores. */
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { NativeStore } from '../../../../lib/replicator/split-keys/native-store.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { heal, inspect, writeDisplacedStore } from './displaced-stores.ts'
import type { Level } from './support.ts'
import { smallTables } from './support.ts'

const timeout = 120_000

for (const seed of seedsOr(1, 2)) {
  test(`the check heals each key that get() misreads, seed ${seed}`, { timeout }, async t => {
    const location = await tempDirectory(t)
    const keys = await writeDisplacedStore(location, seed)
    // More gets could start a compaction, which would end a displacement.
    const { entries, misread } = await inspect(location, keys.filter(key => key.endsWith('m')))
    t.ok(misread.length > 0, 'LevelDB is wrong')
    t.equal(await heal(location, Replicator), misread.length)
    t.deepEqual(await inspect(location, keys), { entries, misread: [] })
  })
}

/** A node whose 10,000 keys are in the deepest level, below one table with the writes of `change`. */
async function layered (t: Test, change: (db: Level, keys: string[]) => Promise<void>) {
  const db: Level = new ClassicLevel(await tempDirectory(t), smallTables)
  defer(t, () => db.close())
  const keys = Array.from({ length: 10_000 }, (_, i) => String(1e5 + i))
  await db.batch(keys.map(key => ({ type: 'put', key, value: key })))
  await db.compactRange('z', 'z')
  await change(db, keys)
  await db.compactRange('z', 'z')
  t.equal(db.getProperty('leveldb.num-files-at-level1'), '1')
  const replicator = Replicator(db, { scrubIntervalMs: Infinity })
  await replicator.ready()
  return { db, replicator }
}

test('a scrub after scattered writes makes LevelDB compact nothing', { timeout }, async t => {
  const { db, replicator } = await layered(t, (db, keys) =>
    db.batch(keys.filter((_, i) => i % 100 === 0).map(key => ({ type: 'put', key, value: 'changed' }))))
  const tables = db.getProperty('leveldb.sstables').match(/^ \d+:/gm) ?? []
  await replicator.scrub()
  // This waits for a running compaction.
  await db.compactRange('z', 'z')
  t.ok(tables.length >= 2)
  t.deepEqual(tables.filter(table => !db.getProperty('leveldb.sstables').includes(table)), [])
})

test('a scrub steps over a run of deleted keys once', { timeout }, async t => {
  const { replicator } = await layered(t, (db, keys) => db.batch(keys.map(key => ({ type: 'del', key }))))
  const seeks = mock.method(NativeStore.prototype, 'entries').mock
  defer(t, () => { seeks.restore() })
  await replicator.scrub()
  t.equal(seeks.calls.filter(({ arguments: [, { gte }] }) => gte?.[0] === '1'.charCodeAt(0)).length, 1)
})

for (const newest of ['new', undefined]) {
  test(`get() returns the newest values of a directory that was repaired: ${newest ?? 'a deletion'}`, { timeout }, async t => {
    const location = await tempDirectory(t)
    const [low, key, high] = ['a', 'k', 'm']
    const plain = new ClassicLevel(location)
    for (const entries of [{ [low]: '1', [key]: 'old' }, { [low]: '2', [high]: '1' }]) {
      await plain.batch(Object.entries(entries).map(([key, value]) => ({ type: 'put', key, value })))
      // This only writes the memtable to a table.
      await plain.compactRange('z', 'z')
    }
    await (newest === undefined ? plain.del(key) : plain.put(key, newest))
    await plain.compactRange('z', 'z')
    // The output of this compaction has the highest file number, and the old value.
    await plain.compactRange(low, low)
    await plain.close()
    await ClassicLevel.repair(location)
    await plain.open()
    t.equal(await plain.get(key), 'old', 'LevelDB is wrong')
    await plain.close()

    const db = new ClassicLevel(location)
    defer(t, () => db.close())
    const replicator = Replicator(db)
    t.equal(await db.get(key), newest, 'the first read')
    await replicator.scrub()
    await db.close()
    await plain.open()
    t.deepEqual(await plain.getMany([low, key, high]), ['2', newest, '1'], 'the tables are in order')
    await plain.close()
  })
}
