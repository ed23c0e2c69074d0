/** Installs packages at its first run. */
import { Keyv as Keyv6 } from 'keyv'
import { Keyv } from 'keyv5'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { install, runPart } from '../../../support/keyv-suite.ts'

const timeout = 180_000

function start (t: Test): Replicator {
  const db = new MemoryLevel()
  t.teardown(() => db.close())
  return Replicator(db)
}

test('@keyv/test-suite', { timeout }, async (t) => {
  const { parts } = await install()
  const replicator = start(t)
  let cases = 0
  for (const part of [parts.keyvApiTests, parts.keyvValueTests, parts.keyvNamespaceTest, parts.keyvIteratorTests]) {
    cases += await runPart(t, part, Keyv, () => new KeyvStore(replicator))
  }
  t.equal(cases, 42, 'all cases have run')
})

test('Keyv 6, which leaves namespaces to the store', { timeout }, async (t) => {
  const replicator = start(t)
  const [one, other] = ['one', 'other'].map(namespace => new Keyv6(new KeyvStore(replicator), { namespace })) as [Keyv6, Keyv6]
  t.deepEqual(await one.setMany([{ key: 'x', value: 1, ttl: 3_600_000 }, { key: 'y', value: 2 }]), [true, true])
  await other.set('x', 3)
  t.deepEqual([await one.getMany(['x', 'y', 'z']), await other.hasMany(['x', 'y'])], [[1, 2, undefined], [true, false]])
  const leftMs = await replicator.timeLeft('!keyv!"one"x') ?? 0
  t.ok(leftMs > 0 && leftMs <= 3_600_000, 'the TTL is a duration, not a date')
  const entries = []
  for await (const entry of one.iterator()) entries.push(entry)
  t.deepEqual(entries, [['x', 1], ['y', 2]])
  t.deepEqual([await one.delete('y'), await one.delete('y')], [true, false])
  await one.clear()
  t.deepEqual([await one.get('x'), await other.get('x')], [undefined, 3])
})

test('Keyv 6 gets a result for each deleted key, and cannot share a store', { timeout }, async (t) => {
  const replicator = start(t)
  for (const namespace of ['one', undefined]) {
    const store = new KeyvStore(replicator)
    const cache = new Keyv6(store, { ...namespace !== undefined && { namespace } })
    await cache.setMany([{ key: 'x', value: 1 }, { key: 'y', value: 2 }])
    t.throws(() => new Keyv6(store, { namespace: 'other' }), /TypeError: Several Keyv caches share one KeyvStore/)
    t.deepEqual([await cache.deleteMany(['x', 'z']), await cache.get('y')], [[true, false], 2], 'the first goes on')
  }
  const renamed = new Keyv6(new KeyvStore(replicator), { namespace: 'one' })
  renamed.namespace = 'other'
  t.equal(await renamed.get('y'), undefined, 'one cache may be renamed')
})
