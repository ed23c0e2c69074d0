/** What the comparison of `get()` with iterators finds, and what it costs. `SEEDS=1-50` runs more stores. */
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { NativeStore } from '../../../../lib/replicator/split-keys/native-store.ts'
import { chosenSeeds } from '../../../support/seeds.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { heal, inspect, writeDisplacedStore } from './displaced-stores.ts'
import type { Level } from './support.ts'
import { smallTables } from './support.ts'

const timeout = 120_000

for (const seed of chosenSeeds ?? [1, 2]) {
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
