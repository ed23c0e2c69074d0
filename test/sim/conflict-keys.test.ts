/** The key that `LEVEL_CONFLICT` names. `SEEDS=1-200` runs more seeds. */
import { once } from 'node:events'
import test from 'tape'
import type { ReplicatorError, Transaction } from '../../index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { hiddenRange } from '../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../lib/replicator/kernel/kernel.ts'
import { simulatedTrio } from '../support/simulated-trio.ts'
import { searchSeeds } from '../support/tier.ts'
import { conflictKeys, places, READ_TWIN, WRITTEN_TWIN } from './harness/conflict-keys.ts'
import { addOne, distantCallers, times } from './harness/distant-client.ts'

const timeout = 600_000
const errorOf = (call: Promise<unknown>): Promise<Partial<ReplicatorError>> => call.then(() => ({}), error => error)

for (const place of places) {
  test(`conflict keys, ${place}: each error names a key that its own call read and another wrote`, { timeout }, async t => {
    let named = 0
    for (const seed of searchSeeds(8, 4)) {
      const { problems, counts } = await conflictKeys(seed, place)
      t.deepEqual(problems, [], `seed ${seed}: ${JSON.stringify(counts)}`)
      named += Object.keys(counts).filter(name => name.endsWith('with key')).length
    }
    t.ok(named > 0)
  })
}

for (const place of ['node', 'client'] as const) {
  test(`conflict keys, ${place}: calls that only wait behind others name the key that they wait for`, { timeout }, async t => {
    const { cluster, on, sleep } = await distantCallers(place, 1, 10_000)
    const rows = table(on, 'counters', { key: ['id'] })
    await cluster.until(rows.put({ id: 'issues', count: 0 }))
    const errors = await cluster.until(Promise.all(times(30, i => sleep(5 * i).then(() =>
      errorOf(rows.update('issues', row => sleep(50).then(() => { row.count++ }), { timeoutMs: 500 }))))))
    const named = errors.filter(({ code }) => code === 'LEVEL_CONFLICT').map(({ key, table, rowKey }) => [key, table, rowKey].join())
    t.deepEqual([named.length > 10, ...new Set(named)], [true, '!counters!issues,counters,issues'])
  })

  test(`conflict keys, ${place}: a call that waits for a key that it only reads names it`, { timeout }, async t => {
    const { cluster, on, sleep } = await distantCallers(place, 1, 10_000)
    const adding = times(12, () => on.transaction(tx => addOne(tx).then(() => sleep(100))))
    const copy = async (tx: Transaction): Promise<void> => { void tx.put('copy', await tx.get('n')) }
    const copying = times(40, i => sleep(200 + 5 * i).then(() => errorOf(on.transaction(copy, { timeoutMs: 400 }))))
    const errors = await cluster.until(Promise.all(copying))
    await cluster.until(Promise.all(adding))
    t.deepEqual([...new Set(errors.filter(({ code }) => code === 'LEVEL_CONFLICT').map(({ key }) => key))], ['n'])
  })

  test(`conflict keys, ${place}: an increment names its counter`, { timeout }, async t => {
    const { cluster, db, sleep } = await distantCallers(place, 1, 10_000)
    const { replicator } = cluster.machine('a')
    const adding = times(3, () => replicator.transaction(tx => addOne(tx).then(() => sleep(500))))
    const counter: any = place === 'node' ? replicator : db
    const { code, key } = await cluster.until(sleep(600).then(() => errorOf(counter.increment('n', 1, { timeoutMs: 200 }))))
    await cluster.until(Promise.all(adding))
    t.deepEqual([code, key], ['LEVEL_CONFLICT', 'n'])
  })

  test(`conflict keys, ${place}: one conflict suffices, and an outer transaction keeps the inner one's key`, { timeout }, async t => {
    const { cluster, on, sleep } = await distantCallers(place, 1, 10_000)
    const { db } = cluster.machine('b')
    const inner = (): Promise<unknown> => on.transaction(async tx => {
      await addOne(tx)
      if (tx.attempt === 1) await db.put('n', '5')
      await sleep(300)
    }, { timeoutMs: 500 })
    const { code, key } = await cluster.until(errorOf(on.transaction(async tx => {
      await tx.put('outer', await tx.get('outer') ?? '')
      await (tx.attempt === 1 ? db.put('outer', 'changed') : inner())
    })))
    t.deepEqual([code, key], ['LEVEL_CONFLICT', 'n'])
  })

  test(`conflict keys, ${place}: a key that was written only before the snapshot is not named`, { timeout }, async t => {
    const { cluster, on, sleep } = await distantCallers(place, 1, 10_000)
    const { db } = cluster.machine('a')
    // The node remembers writes while this transaction runs.
    const open = on.transaction(() => sleep(1000))
    await cluster.until(sleep(10).then(() => db.put('earlier', '')))
    const { code, key } = await cluster.until(errorOf(on.transaction(async tx => {
      await Promise.all([tx.get('earlier'), tx.get(READ_TWIN), addOne(tx)])
      await (tx.attempt === 1 ? db.put(WRITTEN_TWIN, '') : sleep(1000))
    }, { timeoutMs: 500 })))
    await cluster.until(open)
    t.deepEqual([code, key], ['LEVEL_CONFLICT', undefined])
  })

  test(`conflict keys, ${place}: stats() counts transactions and their retries`, { timeout }, async t => {
    const { cluster, on } = await distantCallers(place, 1, 10_000)
    const { db, replicator } = cluster.machine('a')
    const before = replicator.stats()
    await cluster.until(on.transaction(addOne))
    await cluster.until(on.transaction(async tx => {
      await addOne(tx)
      if (tx.attempt < 4) await db.put('n', '0')
    }))
    const after = replicator.stats()
    t.deepEqual([after.transactions - before.transactions, after.transactionRetries - before.transactionRetries], [2, 3])
  })
}

test('conflict keys: an observer takes no idle link for an outage', { timeout }, async t => {
  const { cluster, a, until } = await simulatedTrio({ names: ['a', 'b', 'c', 'o'], replicators: { o: { role: 'observer' } } })
  const { code, key } = await until(errorOf(cluster.machine('o').replicator.transaction(async tx => {
    await addOne(tx)
    await (tx.attempt === 1 ? a.db.put('n', '5') : once(tx.signal, 'abort'))
  }, { timeoutMs: 2900 })))
  t.deepEqual([code, key], ['LEVEL_CONFLICT', 'n'])
})

test('conflict keys: a reserved key is not named', { timeout }, async t => {
  const { cluster, on, sleep } = await distantCallers('node', 1, 10_000)
  const { replicator } = cluster.machine('a')
  const { hidden } = requireKernel(replicator)
  const range = hiddenRange('locks')
  const { code, key } = await cluster.until(errorOf(on.transaction(async tx => {
    await Promise.all([hidden.lastIn(tx, range, range), addOne(tx)])
    await (tx.attempt === 1 ? acquire(replicator, 'lock') : sleep(1000))
  }, { timeoutMs: 500 })))
  t.deepEqual([code, key], ['LEVEL_CONFLICT', undefined])
})

test('conflict keys: a write that the node no longer has in memory is not named', { timeout }, async t => {
  const { cluster, on, sleep } = await distantCallers('node', 1, 60_000)
  const { db } = cluster.machine('a')
  const { code, key } = await cluster.until(errorOf(on.transaction(async tx => {
    await addOne(tx)
    if (tx.attempt > 1) return await sleep(10_000)
    await db.put('n', '5')
    for (let i = 0; i < 6; i++) await db.put('large', 'x'.repeat(2 ** 20))
  }, { timeoutMs: 5000 })))
  t.deepEqual([code, key], ['LEVEL_CONFLICT', undefined])
})

test('conflict keys: a key is not named whose two hashes are those of two keys that were read', { timeout }, async t => {
  const { cluster, on, sleep } = await distantCallers('node', 1, 10_000)
  // The written key has the read hash of the first key, and the second hash of the other.
  const [read, written] = [['!a!16p4sda', '!a!wkzteaa'], '!b!qnyoj7']
  const { code, key } = await cluster.until(errorOf(on.transaction(async tx => {
    await Promise.all([tx.getMany(read), addOne(tx)])
    await (tx.attempt === 1 ? cluster.machine('a').db.put(written, '1') : sleep(1000))
  }, { timeoutMs: 500 })))
  t.deepEqual([code, key], ['LEVEL_CONFLICT', undefined])
})
