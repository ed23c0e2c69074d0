/** LevelDB's `has()` of an absent key steps over all deleted keys behind it, and a get of a present one loads it. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { toBatch } from '../../../../lib/add-ons/archive/target.ts'
import { archive, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import { putAll } from '../../../../lib/add-ons/archive/range-target.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000
const KEYS = Array.from({ length: 100 }, (_, i) => `key ${i}`)

/** A node whose store records the keys that `has()` has missed, and those that gets have loaded. */
async function start (t: Test) {
  const [missed, loaded]: [string[], string[]] = [[], []]
  const db = new MemoryLevel()
  for (const [method, list, wanted] of [['_has', missed, false], ['_get', loaded, true]] as const) {
    const original = Reflect.get(db, `${method}Many`)
    const many = async (keys: Uint8Array[], options: object): Promise<unknown[]> => {
      const results: unknown[] = await original.call(db, keys, options)
      list.push(...keys.filter((_, i) => Boolean(results[i]) === wanted).map(key => Buffer.from(key).toString()))
      return results
    }
    Reflect.set(db, `${method}Many`, many)
    Reflect.set(db, method, async (key: Uint8Array, options: object) => (await many([key], options))[0])
  }
  const replicator = Replicator(db)
  defer(t, () => db.close())
  await replicator.ready()
  return { db, replicator, missed, loaded }
}

test('a put of missing keys neither seeks each absent key nor loads a present one', { timeout }, async t => {
  const { db, replicator, missed, loaded } = await start(t)
  const random = new Random(1)
  for (const share of [0, 0.05, 0.5, 0.95, 1]) {
    await db.clear()
    const present = KEYS.filter(() => random.chance(share))
    await db.batch([...present, 'key 50 and more'].map(key => ({ type: 'put', key, value: 'old' })))
    loaded.length = 0
    const operations = KEYS.map(key => toBatch({ type: 'put', key: Buffer.from(key), value: Buffer.from('new') }))
    t.equal(await putAll(replicator, operations, false), KEYS.length - present.length)
    t.deepEqual([missed, loaded], [[], []])
    t.deepEqual(await db.getMany(KEYS), KEYS.map(key => present.includes(key) ? 'old' : 'new'))
  }
})

test('restoreRange() seeks no deleted key', { timeout }, async t => {
  const folder = await tempDirectory(t)
  const { db, replicator, missed } = await start(t)
  const backup = archive(replicator, folder)
  await db.batch(KEYS.map(key => ({ type: 'put', key, value: 'old' })))
  await backup.close()
  await db.clear()
  t.equal((await restoreRange({ folder, into: replicator, gte: 'key', lt: 'kez' })).written, KEYS.length)
  t.deepEqual(missed, [])
})

test('add() seeks no key among those of finished jobs', { timeout }, async t => {
  const { replicator, missed } = await start(t)
  const jobs = queue(replicator, 'jobs')
  for (const options of [{ group: 'g' }, { group: 'g' }, { id: 'a' }, { id: 'b', group: 'g' }]) await jobs.add(0, options)
  t.deepEqual([...new Set(missed)], ['!jobs!!dead!a', '!jobs!!dead!b'])
})
