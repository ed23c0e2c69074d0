import { mock } from 'node:test'
import { Keyv } from 'keyv5'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { simulatedTrio } from '../../../support/simulated-trio.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 30_000

test('a value with a TTL leaves the disks without being read', { timeout }, async (t) => {
  const { a, b, until, pass } = await simulatedTrio()
  const [here, there] = [new Keyv(new KeyvStore(a.replicator)), new Keyv(new KeyvStore(b.replicator))]
  const ttls = { short: 999.5, past: -1, long: Number.MAX_SAFE_INTEGER, none: 0 }
  const entries = Object.entries(ttls).map(([key, ttl]) => ({ key, value: key, ttl }))
  t.deepEqual(await until(here.setMany(entries)), [true, true, true, true])
  t.deepEqual(await until(there.hasMany(['short', 'long', 'absent'])), [true, true, false])
  await pass(2000)
  t.deepEqual(await until(b.db.keys().all()), ['!keyv!"keyv"keyv:long', '!keyv!"keyv"keyv:none'])
})

test('hasMany() finds the time of expiry at the end of a long value', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const store = new KeyvStore(Replicator(db))
  t.teardown(() => db.close())
  const times = { past: Date.now() - 1000, future: Date.now() + 3_600_000, none: undefined }
  for (const [key, expires] of Object.entries(times)) await store.set(key, JSON.stringify({ value: 'é'.repeat(500), expires }))
  t.deepEqual(await store.hasMany([...Object.keys(times), 'absent']), [false, true, true, false])
})

test('writes that are not awaited keep their order, and one of several deletes finds the key', { timeout }, async (t) => {
  const { cluster, b, until } = await simulatedTrio()
  const store = new KeyvStore(b.replicator)
  // Each sequence of four sets and deletes.
  await until(Promise.all(Array.from({ length: 16 }, async (_, bits) => {
    const sets = [1, 2, 4, 8].map(bit => (bits & bit) > 0)
    const results = await Promise.all(sets.map((isSet, i) => isSet ? store.set(`${bits}`, `${i}`) : store.delete(`${bits}`)))
    const expected = sets.map((isSet, i) => isSet || sets[i - 1] === true)
    t.deepEqual([results, await store.get(`${bits}`)], [expected, sets[3] === true ? '3' : undefined], sets.join())
  })))
  const found = await until(Promise.all(cluster.machines.map(({ replicator }) => new KeyvStore(replicator).delete('15'))))
  t.deepEqual(found.sort(), [false, false, true])
})

test('get() and has() find nothing after the deadline, also while expiry cannot commit', { timeout }, async (t) => {
  const { a, c, until, pass } = await simulatedTrio({ replicator: {} })
  const store = new KeyvStore(a.replicator)
  await until(store.set('x', '1', 5000))
  await pass(1000)
  c.kill()
  await pass(6000)
  t.deepEqual([await until(store.get('x')), await until(store.has('x'))], [undefined, false])
})

test('namespaces are apart whatever their names, also without key prefixes', { timeout }, async (t) => {
  const db = new MemoryLevel({ valueEncoding: 'json' })
  const replicator = Replicator(db)
  t.teardown(() => db.close())
  const namespaces = ['a', 'a:b', 'a"', 'a#', 'a!', 'ä', 'a\\']
  const all = namespaces.map(namespace => new Keyv(new KeyvStore(replicator), { namespace, useKeyPrefix: false }))
  for (const [i, keyv] of all.entries()) await keyv.set('\u{10ffff}', i)
  for (const [i, keyv] of all.entries()) {
    t.equal(await keyv.get('\u{10ffff}'), i)
    await keyv.clear()
    t.equal((await db.keys().all()).length, all.length - i - 1, `clear() of ${namespaces[i]}`)
  }
})

test('errors reach Keyv, and the store works again when the database reopens', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const store = new KeyvStore(Replicator(db))
  t.teardown(() => db.close())
  const keyv = new Keyv(store, { throwOnErrors: true })
  await keyv.set('x', 1)
  t.ok(await store.set('y', {}).catch(error => error) instanceof TypeError, 'a value that is not serialized')
  await db.close()
  t.equal(await keyv.set('x', 2).catch(error => error.code), 'LEVEL_DATABASE_NOT_OPEN')
  await db.open()
  t.equal(await keyv.get('x'), 1)
})

test('wrong arguments', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  t.teardown(() => db.close())
  t.throws(() => new KeyvStore(db as never), /TypeError.*'replicator'/)
  t.throws(() => new KeyvStore(replicator, 'cache' as never), /TypeError.*'options'/)
  t.throws(() => new KeyvStore(replicator, { nam: 'x' } as never), /did you mean 'name'/)
  for (const name of ['', 'a!b', 'a b', null]) t.throws(() => new KeyvStore(replicator, { name } as never), /TypeError.*'name'/)
})

test('reading a value that has expired writes nothing', { timeout }, async (t) => {
  const { a, until } = await simulatedTrio()
  const keyv = new Keyv(new KeyvStore(a.replicator))
  await until(keyv.setMany([{ key: 'x', value: { expires: 1 }, ttl: 5000 }, { key: 'y', value: { expires: 1 } }]))
  // Only Keyv's clock has passed the deadline, as it always does first.
  const later = Date.now() + 6000
  const now = mock.method(Date, 'now', () => later)
  t.teardown(() => { now.mock.restore() })
  const { end } = a.replicator.stats()
  const read = async (): Promise<unknown> => {
    const keys = []
    for await (const [key] of keyv.iterator?.(undefined) ?? []) keys.push(key)
    return [await keyv.get('x'), await keyv.getMany(['x', 'y']), await keyv.has('x'), keys]
  }
  t.deepEqual(await until(read()), [undefined, [undefined, { expires: 1 }], false, ['y']])
  t.equal(a.replicator.stats().end, end)
})

test('two caches on one store never get or delete the values of each other', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  const warn = mock.method(console, 'warn', () => {})
  t.teardown(async () => { warn.mock.restore(); await db.close() })
  const pair = (options: object): Keyv[] => {
    const store = new KeyvStore(replicator)
    return ['prices', 'codes'].map(namespace => new Keyv(store, { namespace, throwOnErrors: true, ...options }))
  }
  const [prices, codes] = pair({}) as [Keyv, Keyv]
  t.match(String(warn.mock.calls[0]?.arguments[0]), /make a store for each cache/)
  await prices.set('k', 1)
  await codes.set('k', 2)
  t.equal(await errorCode(prices.clear()), 'TypeError')
  const first = (keyv: Keyv): Promise<any> => (keyv.iterator?.(undefined) as AsyncGenerator).next()
  t.deepEqual([await errorCode(first(prices)), (await first(codes)).value], ['TypeError', ['k', 2]])
  t.deepEqual([await prices.get('k'), await codes.get('k')], [1, 2], 'keys with a prefix work as in 0.3.0')
  t.equal(await errorCode((pair({ useKeyPrefix: false })[0] as Keyv).set('k', 1)), 'TypeError')

  const renamed = new Keyv(new KeyvStore(replicator).on('error', () => {}), { throwOnErrors: true })
  renamed.namespace = 'other'
  t.deepEqual([await errorCode(renamed.clear()), warn.mock.callCount()], ['resolved', 2], 'one cache may be renamed')
})

test('a TTL of NaN means none', { timeout }, async (t) => {
  const { a, until, pass } = await simulatedTrio()
  const keyv = new Keyv(new KeyvStore(a.replicator), { throwOnErrors: true })
  await until(keyv.set('one', 1, NaN))
  await until(keyv.setMany([{ key: 'many', value: 2, ttl: NaN }]))
  await pass(5000)
  t.deepEqual(await until(keyv.get(['one', 'many'])), [1, 2])
})
