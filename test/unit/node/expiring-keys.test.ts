import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import type { SimMachine } from '../../../lib/tools/sim/cluster.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { rejection, verdict } from '../replicator/trio.ts'

const timeout = 60_000

async function started (options = {}): Promise<SimCluster> {
  const cluster = new SimCluster({ seed: 7, replicator: { minConsensus: 1 }, ...options })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  return cluster
}

/** Who leads first. */
function inOrder (cluster: SimCluster): SimMachine[] {
  const leads = ({ replicator }: SimMachine): boolean => replicator.stats().coordinator?.id === replicator.stats().id
  return [...cluster.machines].sort((a, b) => Number(leads(b)) - Number(leads(a)))
}

async function keysOf (cluster: SimCluster, { db }: SimMachine): Promise<string> {
  return (await cluster.until(db.keys().all())).join(' ')
}

test('a key goes after its time, on all nodes, unless it is written again', { timeout }, async (t) => {
  const cluster = await started()
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  await cluster.until(a.db.batch(['w', 'x', 'y', 'z'].map(key => ({ type: 'put', key, value: '1', ttlMs: 5000 }))))
  t.ok((await cluster.until(b.replicator.timeLeft('x')) ?? 0) > 4900)
  await cluster.until(Promise.all([b.db.put('x', '2'), c.db.put('y', '2', { ttlMs: 60_000 }), c.db.del('z')]))
  t.equal(await cluster.until(c.replicator.timeLeft('x')), null, 'a plain write stays')
  await cluster.run(() => false, 4000)
  t.equal(await keysOf(cluster, b), 'w x y')
  await cluster.run(() => false, 1500)
  for (const machine of cluster.machines) t.equal(await keysOf(cluster, machine), 'x y')
  t.ok((await cluster.until(b.replicator.timeLeft('y')) ?? 0) > 50_000)
  await cluster.run(() => false, 60_000)
  t.equal(await keysOf(cluster, a), 'x')
})

test('of writes that nobody awaited, the last one stays, from the first start on', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  const writes = [db.put('x', '1', { ttlMs: 60_000 }), db.put('x', '2'), db.put('y', '1'), db.put('y', '2', { ttlMs: 60_000 })]
  t.equal((await db.open(), writes.push(db.put('y', '3'))), 5)
  await Promise.all(writes)
  t.deepEqual(await db.getMany(['x', 'y']), ['2', '3'])
  t.equal(await replicator.timeLeft('x'), null)
  await replicator.close()
  await db.close()
})

test('writes that wait in vain for what the cluster can do end at the same time', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 7, replicator: { minConsensus: 1, readTimeoutMs: 1000, writeTimeoutMs: 1000 } })
  const [machine] = cluster.machines as [SimMachine]
  machine.start()
  const { db } = machine
  await cluster.until(db.open())
  const verdicts: string[] = []
  const writes = Array.from({ length: 20 }, (_, i) => db.put(`x${i}`, '1', { ttlMs: 60_000 }))
  for (const write of [...writes, db.put('x', '2')]) void verdict(write).then(text => { verdicts.push(text) })
  t.ok(await cluster.run(() => verdicts.length === 21, 3000))
  t.deepEqual([...new Set(verdicts)], ['LEVEL_TIMEOUT aborted'])
})

test('first writes that nobody awaited settle in order when the database closes at any time', { timeout }, async (t) => {
  for (const turns of [0, 1, 3, 10, 30]) {
    const db = new MemoryLevel<string, string>()
    const replicator = Replicator(db)
    const writes = [db.put('x', '1', { ttlMs: 60_000 }), db.put('x', '2'), db.put('x', '3', { ttlMs: 60_000 })].map(verdict)
    for (let i = 0; i < turns; i++) await new Promise(resolve => { setImmediate(resolve) })
    await db.close()
    const outcomes = await Promise.all(writes)
    await replicator.close()
    await db.open()
    const last = outcomes.lastIndexOf('resolved') + 1
    t.equal(await db.get('x'), last === 0 ? undefined : String(last), `${turns} turns: ${outcomes.join()}`)
    await db.close()
  }
})

test('time passes while nobody writes, while nodes are down, and over takeovers', { timeout }, async (t) => {
  const cluster = await started()
  const [leader, other] = inOrder(cluster) as [SimMachine, SimMachine]
  await cluster.until(other.db.put('x', '1', { ttlMs: 60_000 }))
  await cluster.run(() => false, 30_000)
  leader.kill()
  await cluster.run(() => false, 20_000)
  t.equal(await keysOf(cluster, other), 'x')
  for (const machine of cluster.machines) machine.cutPower()
  await cluster.run(() => false, 9000)
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  t.equal(await keysOf(cluster, cluster.machines[0] as SimMachine), 'x', '59 s')
  await cluster.run(() => false, 3000)
  for (const machine of cluster.machines) t.equal(await keysOf(cluster, machine), '')
})

test('a key goes also on a node that is alone and reads slowly', { timeout }, async (t) => {
  const cluster = await started({ names: ['a'], replicator: {}, disk: { readMs: 1000 } })
  const [a] = cluster.machines as [SimMachine]
  await cluster.until(a.db.put('x', '1', { ttlMs: 5000 }))
  await cluster.until(a.db.put('y', '1', { ttlMs: 20_000 }))
  a.kill()
  a.start()
  // No call of the program wakes it up.
  await cluster.run(() => false, 30_000)
  t.deepEqual(['x', 'y'].map(key => a.disk.get(key)), [undefined, undefined])
})

test('what goes travels with a copy', { timeout }, async (t) => {
  const cluster = await started({ replicator: { minConsensus: 1, logBytesMax: 65_536 } })
  const [a] = cluster.machines as [SimMachine]
  await cluster.until(a.db.put('x', '1', { ttlMs: 60_000 }))
  for (let i = 0; i < 60; i++) await cluster.until(a.db.put('y', 'y'.repeat(5000)))
  const d = cluster.addMachine('d', ['a'])
  d.start()
  await cluster.run(() => cluster.ready, 30_000)
  t.ok((await cluster.until(d.replicator.timeLeft('x')) ?? 0) > 10_000)
  const digests = await Promise.all([cluster.until(a.replicator.digest()), cluster.until(d.replicator.digest())])
  t.equal(digests[0].data, digests[1].data)
  for (const machine of cluster.machines.slice(0, 3)) machine.kill()
  await cluster.run(() => false, 1000)
  for (const machine of cluster.machines.slice(0, 2)) machine.start()
  await cluster.run(() => false, 65_000)
  t.equal(await keysOf(cluster, d), 'y')
})

test('an ephemeral key goes when its node stops, and when the cluster misses it', { timeout }, async (t) => {
  const cluster = await started({ names: ['a', 'b', 'c', 'd', 'e'] })
  const [leader, b, c] = inOrder(cluster) as [SimMachine, SimMachine, SimMachine]
  await cluster.until(Promise.all([leader.db.put('leader', '1', { ephemeral: true }), b.db.put('b', '1', { ephemeral: true }), c.db.put('c', '1', { ephemeral: true })]))
  await cluster.run(() => false, 60_000)
  t.equal(await keysOf(cluster, b), 'b c leader', 'nobody is missed who is there')
  await cluster.until(b.replicator.close())
  t.equal(await keysOf(cluster, c), 'c leader', 'at once, if it stops in order')
  leader.kill()
  await cluster.run(() => false, 8000)
  t.equal(await keysOf(cluster, c), 'c leader', 'not before its session is over')
  await cluster.run(() => false, 15_000)
  t.equal(await keysOf(cluster, c), 'c')
})

test('an ephemeral key of a dead node goes while another one is restarted again and again', { timeout }, async (t) => {
  const cluster = await started()
  const [leader, other] = inOrder(cluster) as [SimMachine, SimMachine]
  const tab = cluster.addMachine('tab', ['a', 'b', 'c'], { role: 'observer' })
  tab.start()
  await cluster.run(() => cluster.ready, 30_000)
  await cluster.until(tab.db.put('tab', '1', { ephemeral: true }))
  tab.kill()
  for (let i = 0; i < 6; i++) {
    await cluster.run(() => false, 6000)
    await cluster.until(other.db.close())
    other.kill()
    await cluster.run(() => false, 200)
    other.start()
  }
  t.equal(await keysOf(cluster, leader), '')
})

test('an ephemeral key goes also behind thousands that were deleted before', { timeout }, async (t) => {
  const cluster = await started()
  const [leader, b] = inOrder(cluster) as [SimMachine, SimMachine]
  const keys = Array.from({ length: 7000 }, (_, i) => `k${i}`)
  await cluster.until(b.db.batch([...keys, 'z'].map(key => ({ type: 'put', key, value: '1', ephemeral: true })) as never))
  await cluster.until(b.db.batch(keys.map(key => ({ type: 'del', key }))))
  t.equal(await keysOf(cluster, leader), 'z')
  b.kill()
  await cluster.run(() => false, 30_000)
  t.equal(await keysOf(cluster, leader), '')
})

test('a node whose ephemeral put has made no key of its own closes at once', { timeout }, async (t) => {
  const cluster = await started()
  const [a, b] = inOrder(cluster) as [SimMachine, SimMachine]
  const options = { ephemeral: true, idempotencyKey: 'once' }
  await cluster.until(a.db.put('x', '1', options))
  await cluster.until(b.db.put('x', '1', options))
  const { now } = cluster.world
  await cluster.until(b.replicator.close())
  t.ok(cluster.world.now - now < 1000, 'in virtual time')
  t.equal(await keysOf(cluster, a), 'x')
})

test('a start of a node ends what the one before owned', { timeout }, async (t) => {
  const cluster = await started()
  const [, b, c] = inOrder(cluster) as [SimMachine, SimMachine, SimMachine]
  await cluster.until(b.db.put('b', '1', { ephemeral: true }))
  b.kill()
  b.start()
  await cluster.run(() => cluster.ready, 30_000)
  await cluster.run(() => false, 1000)
  t.equal(await keysOf(cluster, c), '')
})

test('a node that is cut off knows that its keys are gone before anybody else does', { timeout }, async (t) => {
  const cluster = await started()
  const [, b, c] = inOrder(cluster) as [SimMachine, SimMachine, SimMachine]
  await cluster.until(b.db.put('b', '1', { ephemeral: true }))
  await cluster.run(() => b.replicator.ownedMs > 0, 1000)
  for (const other of cluster.machines) if (other !== b) { cluster.cut(other.name, b.name); cluster.cut(b.name, other.name) }
  let isGone = false
  const looking = (async () => { while ((await c.db.get('b')) !== undefined); isGone = true })()
  await cluster.run(() => b.replicator.ownedMs === 0, 30_000)
  t.notOk(isGone, 'it knows first')
  await cluster.until(looking)
  t.equal(b.replicator.ownedMs, 0)
  cluster.heal()
  await cluster.run(() => cluster.ready, 30_000)
  t.equal(await keysOf(cluster, b), '')
  await cluster.until(b.db.put('b', '2', { ephemeral: true }))
  await cluster.run(() => false, 30_000)
  t.equal(await keysOf(cluster, c), 'b', 'it can own again')
})

test('an observer owns, too', { timeout }, async (t) => {
  const cluster = await started()
  const [leader, b, c] = inOrder(cluster) as [SimMachine, SimMachine, SimMachine]
  // It reaches only one that passes on what it says.
  const tab = cluster.addMachine('tab', [b.name], { role: 'observer', minConsensus: undefined })
  tab.start()
  for (const other of [leader, c]) { cluster.cut(tab.name, other.name); cluster.cut(other.name, tab.name) }
  await cluster.until(tab.db.put('tab', '1', { ephemeral: true }))
  await cluster.run(() => false, 60_000)
  t.equal(await keysOf(cluster, c), 'tab')
  t.ok(tab.replicator.ownedMs > 0)
  tab.kill()
  await cluster.run(() => false, 25_000)
  t.equal(await keysOf(cluster, c), '')
})

test('a long key that is written again and again goes, though nothing else is written', { timeout }, async (t) => {
  const cluster = await started({ names: ['a'], replicator: {} })
  const [a] = cluster.machines as [SimMachine]
  const key = 'k'.repeat(10_000)
  // What that leaves behind is more than is looked through at once.
  for (let i = 0; i < 1000; i++) {
    await cluster.until(a.db.put(key, '1', { ttlMs: 5000 }))
    await cluster.run(() => false, 2)
  }
  await cluster.run(() => false, 7000)
  t.equal(await keysOf(cluster, a), '')
})

test('an observer knows the time of the log, and clears up after the keys', { timeout }, async (t) => {
  const cluster = await started({ replicator: { minConsensus: 1, log: 'store' } })
  const [a] = cluster.machines as [SimMachine]
  const tab = cluster.addMachine('tab', [a.name], { role: 'observer', minConsensus: undefined })
  tab.start()
  await cluster.until(tab.replicator.ready())
  await cluster.run(() => false, 60_000)
  await cluster.until(a.db.put('x', '1', { ttlMs: 60_000 }))
  await cluster.until(tab.replicator.sync())
  t.ok((await cluster.until(tab.replicator.timeLeft('x')) ?? 0) <= 60_000)
  await cluster.until(tab.db.put('own', '1', { ephemeral: true }))
  await cluster.run(() => false, 70_000)
  t.equal(await keysOf(cluster, tab), 'own')
  const from = cluster.world.now
  await cluster.until(tab.replicator.close())
  t.ok(cluster.world.now - from < 5000, 'it waits for the end of its key only')
  t.equal(await keysOf(cluster, a), '')
})

test('in a transaction and in batches; and what is refused', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close(); await db.close() })
  await replicator.transaction(tx => {
    void tx.put('a', '1', { ttlMs: 10_000 })
    void tx.put('b', '1', { ephemeral: true })
  })
  await db.batch().put('c', '1', { ttlMs: 10_000 }).put('d', '1').write()
  const left = await Promise.all(['a', 'b', 'c', 'd', 'x'].map(key => replicator.timeLeft(key)))
  t.deepEqual(left.map(ms => ms === null ? null : ms > 1000), [true, null, true, null, null])
  for (const ttlMs of [0, -1, 1.5, NaN, '5', 2 ** 60]) t.ok(await rejection(db.put('x', '1', { ttlMs: ttlMs as number })) instanceof TypeError, String(ttlMs))
  t.ok(await rejection(db.put('x', '1', { ttlMs: 5, ephemeral: true })) instanceof TypeError)
  for (const ephemeral of ['yes', 1]) t.ok(await rejection(db.put('x', '1', { ephemeral: ephemeral as unknown as boolean })) instanceof TypeError)
  t.equal(await verdict(db.put('b', '2')), 'resolved', 'a plain write ends it')
  await replicator.close()
  t.deepEqual(await db.keys().all(), ['a', 'b', 'c', 'd'])
})
