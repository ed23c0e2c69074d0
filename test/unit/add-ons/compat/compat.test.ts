/** Installs packages at its first run. */
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { compatLevel } from '../../../../lib/add-ons/compat/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { oldStores } from '../../../support/old-stores.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 300_000

function refusalOf (fn: () => unknown): string {
  try {
    return `accepted: ${fn()}`
  } catch (error) {
    return `${(error as any).code ?? (error as Error).name}: ${(error as Error).message}`
  }
}

for (const name of ['RocksLevel', 'MemoryLevel1', 'MemoryLevel2'] as const) {
  const make = async (t: test.Test, options = {}) => {
    const Store = (await oldStores())[name]
    return name === 'RocksLevel' ? new Store(await tempDirectory(t), options) : new Store(options)
  }

  test(`${name}: existing data stay where they are, and are read without the package after release()`, { timeout }, async (t) => {
    const store = await make(t, { valueEncoding: 'json' })
    await store.put('old', { n: 1 })
    await store.sublevel('users').put('ann', 'text')
    const db = compatLevel<string, object>(store)
    defer(t, () => db.close())
    const replicator = Replicator(db)
    t.deepEqual([await db.get('old'), await db.sublevel('users').get('ann'), await db.get('none')], [{ n: 1 }, 'text', undefined])
    await replicator.transaction(async tx => { tx.put('new', { ...await tx.get('old'), isCopy: true }) })
    await replicator.release({ purge: true })
    await db.close()
    t.equal(store.status, 'closed')
    await store.open()
    defer(t, () => store.close())
    t.deepEqual([await store.keys().all(), await store.get('new')], [['!users!ann', 'new', 'old'], { n: 1, isCopy: true }])
  })

  test(`${name}: any mix of an iterator's methods gives what memory-level gives`, { timeout }, async (t) => {
    const [db, plain] = [compatLevel(await make(t)), new MemoryLevel()]
    defer(t, () => db.close())
    const keyOf = (n: number) => String(n).padStart(4, '0')
    for (const each of [db, plain]) await each.batch(Array.from({ length: 2500 }, (_, n) => ({ type: 'put', key: keyOf(n), value: `v${n}` })))
    const run = async (db: any, seed: number) => {
      const random = new Random(seed)
      const range = { gte: keyOf(random.below(300)), lt: keyOf(2600 - random.below(300)), reverse: random.chance(0.5), limit: random.pick([-1, 0, 7, 1500, 2 ** 40]) }
      const isBare = random.chance(0.1)
      const iterator = isBare ? db.iterator({ ...range, keys: false, values: false }) : db[random.pick(['iterator', 'keys', 'values'])](range)
      const seen = []
      for (let step = 0; step < 12; step++) {
        if (random.chance(0.2)) iterator.seek(keyOf(300 + random.below(2000)))
        else if (random.chance(0.6)) seen.push(await iterator.next())
        else {
          // A store may give fewer than it is asked for.
          for (let left = random.pick([1, 5, 1200]), more; left > 0 && (more = await iterator.nextv(left)).length > 0; left -= more.length) seen.push(...more)
        }
      }
      seen.push(...await iterator.all())
      return isBare ? seen.length : JSON.stringify(seen)
    }
    const seeds = seedsOr(1, 40)
    const wrong = []
    for (const seed of seeds) if (await run(db, seed) !== await run(plain, seed)) wrong.push(seed)
    t.deepEqual(wrong, [])
  })

  test(`${name}: each write passes sync on, and only what the store has is declared`, { timeout }, async (t) => {
    const store = await make(t)
    const [batch, synced] = [store._batch.bind(store), [] as unknown[]]
    store._batch = (...args: any[]) => {
      synced.push(args[1].sync)
      return batch(...args)
    }
    if (name === 'RocksLevel') {
      const chain = store._chainedBatch.bind(store)
      store._chainedBatch = () => {
        const chained = chain()
        const write = chained._write.bind(chained)
        chained._write = (...args: any[]) => {
          synced.push(args[0].sync)
          return write(...args)
        }
        return chained
      }
    }
    const db: any = compatLevel(store)
    defer(t, () => db.close())
    await db.open()
    for (const sync of [true, undefined]) {
      await db.put('a', '1', { sync })
      await db.del('a', { sync })
      await db.batch([{ type: 'put', key: 'a', value: '1' }], { sync })
      await db.batch().del('a').write({ sync })
    }
    t.deepEqual(synced, [true, true, true, true, false, false, false, false])
    const { permanence, implicitSnapshots, explicitSnapshots, getSync, additionalMethods } = db.supports
    t.deepEqual([permanence, implicitSnapshots, explicitSnapshots, Boolean(getSync), additionalMethods], [name === 'RocksLevel', true, false, false, {}])
  })
}

test('RocksDB keeps no batch of a finished write', { timeout }, async (t) => {
  const attached = new Set<object>()
  class Watched extends (await oldStores()).RocksLevel {
    attachResource (resource: object): void { attached.add(resource); super.attachResource(resource) }
    detachResource (resource: object): void { attached.delete(resource); super.detachResource(resource) }
  }
  const db = compatLevel(new Watched(await tempDirectory(t)) as any)
  defer(t, () => db.close())
  await db.put('a', '1')
  await db.del('a')
  await db.batch([{ type: 'put', key: 'a', value: '1' }])
  await db.batch().del('a').write()
  t.equal(attached.size, 0)
})

test("many-level is refused, and a store in memory with 'location' gets a warning", { timeout }, async (t) => {
  const [{ MemoryLevel1 }, location] = await Promise.all([oldStores(), tempDirectory(t)])
  // The guest of many-level has this type, and rave-level inherits it.
  const guest = Object.assign(new MemoryLevel1(), { type: 'many-level' })
  t.match(refusalOf(() => compatLevel(guest)), /^LEVEL_NOT_SUPPORTED.*rave-level drop the option 'sync'/)
  const warning = once(process, 'warning')
  const db = compatLevel(new MemoryLevel1(), { location })
  defer(t, () => db.close())
  await Replicator(db).ready()
  t.match((await warning)[0].message, /'location'/)
  t.deepEqual(readdirSync(location), [])
  for (const location of ['', true]) t.match(refusalOf(() => compatLevel(new MemoryLevel1(), { location } as any)), /^TypeError: The option 'location'/)
})

test('RocksDB is closed also during a read, and a second opening gets its error', { timeout }, async (t) => {
  const [{ RocksLevel }, directory] = await Promise.all([oldStores(), tempDirectory(t)])
  const db = compatLevel(new RocksLevel(directory))
  await db.put('a', '1')
  const second = await compatLevel(new RocksLevel(directory)).open().catch(error => error)
  t.deepEqual([second.code, /lock/i.test(second.cause.message)], ['LEVEL_DATABASE_NOT_OPEN', true])
  const reading = db.getMany(Array(20_000).fill('a'))
  await db.close()
  t.equal((await reading).length, 20_000)
  const again = compatLevel(new RocksLevel(directory))
  defer(t, () => again.close())
  t.equal(await again.get('a'), '1')
})

test('what cannot be made safe is refused with the cause', { timeout }, async (t) => {
  const [{ MemoryLevel1, RocksLevel, Level8, Level9 }, directory] = await Promise.all([oldStores(), tempDirectory(t)])
  const opened = async (store: any) => {
    defer(t, () => store.close())
    await store.open()
    return store
  }
  for (const [i, Level] of [Level8, Level9].entries()) {
    const store = await opened(new Level(join(directory, String(i))))
    for (const wrap of [compatLevel, Replicator] as Array<(db: any) => unknown>) {
      for (const db of [store, store.sublevel('a')]) t.match(refusalOf(() => wrap(db)), /^LEVEL_NOT_SUPPORTED: .*npm install level@10/)
    }
  }
  const rocks = await opened(new RocksLevel(join(directory, 'rocks')))
  t.match(refusalOf(() => Replicator(rocks)), /^LEVEL_NOT_SUPPORTED: (?!.*level@10).*compatLevel\(\)/)
  t.match(refusalOf(() => compatLevel(rocks.sublevel('a'))), /^LEVEL_NOT_SUPPORTED: This is a sublevel/)
  t.match(refusalOf(() => compatLevel(new MemoryLevel1({ storeEncoding: 'utf8' }))), /^LEVEL_NOT_SUPPORTED: This store keeps only text/)
  t.match(refusalOf(() => compatLevel(new MemoryLevel() as any)), /^LEVEL_NOT_SUPPORTED: .*as it is/)
  for (const wrong of [undefined, {}, './data']) t.match(refusalOf(() => compatLevel(wrong as any)), /^TypeError: The argument 'store'/)
  await opened(compatLevel(rocks))
  t.match(refusalOf(() => compatLevel(rocks)), /^LEVEL_ALREADY_WRAPPED/)
})

test('a store of views keeps its own encoding', { timeout }, async (t) => {
  const valueEncoding = { name: 'doubled', format: 'utf8', encode: (n: number) => String(2 * n), decode: (text: string) => Number(text) / 2 }
  const store = new (await oldStores()).MemoryLevel1({ storeEncoding: 'view', valueEncoding })
  const db = compatLevel<string, number>(store)
  defer(t, () => db.close())
  await Replicator(db).ready()
  await db.put('n', 21)
  t.deepEqual([await db.get('n'), await store.get('n', { valueEncoding: 'utf8' })], [21, '42'])
})
