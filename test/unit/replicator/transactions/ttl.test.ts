/** TTLs inside transactions: timeLeft(), keepTtl and increment(). */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { rejection, verdict } from '../trio.ts'

const timeout = 60_000
const HOUR = 3_600_000

function alone (t: Test, options = {}, explicitSnapshots = true): { db: any, replicator: Replicator<MemoryLevel<string, any>> } {
  const db = new MemoryLevel<string, any>(options)
  Object.assign(db.supports, { explicitSnapshots })
  const replicator = Replicator(db)
  t.teardown(() => db.close())
  return { db, replicator }
}

async function started (seed: number): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, replicator: { minConsensus: 1 } })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  return cluster
}

const hours = (ms: number | null): number | null => ms === null ? null : Math.round(ms / HOUR)

for (const explicitSnapshots of [true, false]) {
  test(`timeLeft() and keepTtl see the transaction's own writes, ${explicitSnapshots ? 'with' : 'without'} snapshots`, { timeout }, async (t) => {
    const { db, replicator } = alone(t, {}, explicitSnapshots)
    const wanted = { kept: 1, plain: 2, owned: null, absent: 2, renewed: 3, deleted: null, batched: 3, unset: null }
    const keys = Object.keys(wanted)
    for (const key of ['kept', 'renewed', 'deleted', 'batched', 'unset']) await db.put(key, '0', { ttlMs: HOUR })
    await db.put('plain', '0')
    await db.put('owned', '0', { ephemeral: true })
    const inside = await replicator.transaction(async tx => {
      void tx.put('renewed', '1', { ttlMs: 3 * HOUR })
      void tx.del('deleted')
      void tx.put('unset', '1')
      for (const key of ['kept', 'plain', 'absent', 'renewed']) void tx.put(key, '2', { keepTtl: true, ttlMs: 2 * HOUR })
      for (const key of ['kept', 'deleted', 'unset']) void tx.put(key, '3', { keepTtl: true })
      void tx.batch([{ type: 'put', key: 'batched', value: '1', ttlMs: 3 * HOUR }, { type: 'put', key: 'batched', value: '2', keepTtl: true }])
      return await Promise.all(keys.map(key => tx.timeLeft(key)))
    })
    t.deepEqual(inside.map(hours), Object.values(wanted))
    t.deepEqual((await Promise.all(keys.map(key => replicator.timeLeft(key)))).map(hours), Object.values(wanted))
    t.ok(await rejection(db.put('kept', '1', { keepTtl: true, ephemeral: true })) instanceof TypeError)
    t.ok(await rejection(db.put('kept', '1', { keepTtl: 'yes' })) instanceof TypeError)
  })
}

test('a TTL is read from the snapshot, and counts as a read of its key', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', '0', { ttlMs: HOUR })
  const seen: unknown[] = []
  await replicator.transaction(async tx => {
    if (tx.attempt === 1) await db.put('a', '1', { ttlMs: 2 * HOUR })
    seen.push(hours(await tx.timeLeft('a')))
    void tx.put('b', '')
  })
  t.deepEqual(seen, [1, 2])
  await replicator.transaction(async tx => {
    await tx.put('a', '2', { keepTtl: true })
    if (tx.attempt === 1) await db.put('a', '1', { ttlMs: 3 * HOUR })
  })
  t.deepEqual([await db.get('a'), hours(await replicator.timeLeft('a'))], ['2', 3])
})

test('keepTtl in a chained batch overrides the ttlMs of write()', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  for (const key of ['kept', 'renewed']) await db.put(key, '1', { ttlMs: HOUR })
  await db.batch()
    .put('kept', '2', { keepTtl: true })
    .put('absent', '2', { keepTtl: true })
    .put('renewed', '2')
    .write({ ttlMs: 3 * HOUR })
  const left = await Promise.all(['kept', 'absent', 'renewed'].map(key => replicator.timeLeft(key)))
  t.deepEqual(left.map(hours), [1, 3, 3])
})

for (const valueEncoding of ['utf8', 'json', 'buffer']) {
  test(`increment() counts in ${valueEncoding}`, { timeout }, async (t) => {
    const { db, replicator } = alone(t)
    const sublevel = db.sublevel('counters', { valueEncoding })
    const sums = await Promise.all(Array.from({ length: 20 }, () => replicator.increment('a', 1, { sublevel })))
    t.deepEqual(sums.sort((a, b) => a - b), Array.from({ length: 20 }, (_, i) => i + 1))
    t.equal(await replicator.increment('a', -20.5, { db: sublevel }), -0.5)
    const once = (): Promise<unknown> => replicator.increment('a', 1, { sublevel, idempotencyKey: 'one' })
    t.deepEqual([await once(), await once(), await db.get('!counters!a')], [0.5, undefined, '0.5'])
    for (const stored of ['', ' 1', 'ten', '0x10', '"1"', 'null', '[1]', '1e999', `${Number.MAX_SAFE_INTEGER}`]) {
      if (valueEncoding === 'json' && stored === ' 1') continue
      await db.put('!counters!a', stored)
      t.equal(await verdict(replicator.increment('a', 1, { sublevel })), 'LEVEL_NOT_A_NUMBER aborted', stored)
      t.equal(await db.get('!counters!a'), stored)
    }
  })
}

test('increment() refuses wrong arguments', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const wrong: any[][] = [['1'], [NaN], [Infinity], [1n], [null], [1, { ttlMs: 0 }], [1, { ttl: 1 }], [1, { valueEncoding: 'hex' }]]
  for (const args of wrong) t.ok(await rejection(replicator.increment('a', ...args as [])) instanceof TypeError, String(args))
  t.deepEqual(await db.keys().all(), [])
  t.equal(await replicator.increment('a'), 1)
})

test('a counter whose time is up starts anew, also before it is deleted', { timeout }, async (t) => {
  const cluster = await started(1)
  const [{ db, replicator }] = cluster.machines as [SimMachine]
  // The search for expired keys pauses after it has found one.
  await cluster.until(db.batch([{ type: 'put', key: 'first', value: '', ttlMs: 1000 }, { type: 'put', key: 'a', value: '7', ttlMs: 1020 }]))
  while (await cluster.until(replicator.timeLeft('a')) as number > 0) await cluster.run(() => false, 1)
  t.equal(await cluster.until(db.get('a')), '7')
  t.equal(await cluster.until(replicator.increment('a', 1, { ttlMs: HOUR })), 1)
  await cluster.run(() => false, 2000)
  t.deepEqual([await cluster.until(db.get('a')), hours(await cluster.until(replicator.timeLeft('a')))], ['1', 1])
})

const hits: Record<string, (replicator: SimMachine['replicator']) => Promise<number>> = {
  'increment()': replicator => replicator.increment('hits', 1, { ttlMs: 1000 }),
  'a put with the time that was left': replicator => replicator.transaction(async tx => {
    const leftMs = await tx.timeLeft('hits') ?? 0
    const count = leftMs > 0 ? Number(await tx.get('hits')) + 1 : 1
    void tx.put('hits', String(count), { ttlMs: leftMs > 0 ? leftMs : 1000 })
    return count
  })
}

for (const [name, hit] of Object.entries(hits)) {
  test(`a window of one second under load from three nodes ends on time, and loses no count: ${name}`, { timeout }, async (t) => {
    const cluster = await started(3)
    const end = cluster.world.now + 4500
    const starts: number[] = []
    /** How often each count was given. */
    const given: number[] = []
    await cluster.until(Promise.all([...cluster.machines, ...cluster.machines].map(async ({ replicator }) => {
      while (cluster.world.now < end) {
        const count = await hit(replicator)
        if (count === 1) starts.push(cluster.world.now)
        given[count - 1] = (given[count - 1] ?? 0) + 1
        await new Promise<void>(resolve => { cluster.world.schedule(20, 'next request', resolve) })
      }
    })), 30_000)
    const lengths = starts.slice(1).map((at, i) => Math.round(at - (starts[i] as number)))
    t.ok(lengths.length === 4 && lengths.every(ms => Math.abs(ms - 1000) < 80), `windows of ${lengths.join(', ')} ms`)
    // Each window gives 1, 2, 3 and so on, once each: a lost count would be given twice.
    t.ok(given.length > 30 && Array.from(given).every((times, i) => times <= (given[i - 1] ?? times)), given.join(''))
  })
}
