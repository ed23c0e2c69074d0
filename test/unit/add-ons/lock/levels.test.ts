import test from 'tape'
import { acquire, runOnOne, tryAcquire } from '../../../../lib/add-ons/lock/index.ts'
import type { Lock } from '../../../../lib/add-ons/lock/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { MachineOptions, SimMachine } from '../../../../lib/tools/sim/index.ts'
import { hiddenKeys, placesOf } from '../../../support/hidden.ts'

// Locks move into the hidden space when the cluster rises to level 3.

const timeout = 60_000

/** A cluster at level 2 that only c holds back, and an observer. */
async function upgraded (observer: MachineOptions, seed = 1): Promise<[SimCluster, SimMachine, SimMachine, SimMachine]> {
  const cluster = new SimCluster({ seed, replicator: { minConsensus: 1, level: 2 } }).start()
  await cluster.run(() => cluster.ready)
  for (const machine of ['a', 'b'].map(name => cluster.machine(name))) {
    machine.kill()
    machine.options = { minConsensus: 1 }
    machine.start()
    await cluster.run(() => cluster.ready)
  }
  const tab = cluster.addMachine('tab', ['a', 'b', 'c'], { role: 'observer', level: undefined, ...observer })
  tab.start()
  await cluster.run(() => cluster.ready)
  return [cluster, cluster.machine('a'), cluster.machine('b'), tab]
}

async function rise (cluster: SimCluster, { replicator }: SimMachine): Promise<void> {
  const pinned = cluster.machine('c')
  await cluster.until(pinned.replicator.close())
  pinned.kill()
  pinned.options = { minConsensus: 1 }
  pinned.start()
  await cluster.run(() => replicator.stats().level > 2)
  await cluster.until(replicator.sync())
}

test('an old observer that is locked out by the rise keeps its lock until it knows that it is over', { timeout }, async (t) => {
  const [cluster, a, , tab] = await upgraded({ level: 2 })
  const old = await cluster.until(acquire(tab.replicator, 'x'))
  await rise(cluster, a)
  t.ok(old.held)
  t.equal(await cluster.until(tryAcquire(a.replicator, 'x')), null)
  const lock = await cluster.until(acquire(a.replicator, 'x'))
  t.ok(old.signal.aborted && !old.held)
  t.ok(lock.token > old.token)
  t.deepEqual(await cluster.until(a.db.keys().all()), [])
})

test('those in the old line come first, in their order', { timeout }, async (t) => {
  const [cluster, a, b, tab] = await upgraded({})
  const first = await cluster.until(acquire(a.replicator, 'x'))
  const order: string[] = []
  const use = async ({ name, replicator }: SimMachine): Promise<void> => {
    const lock = await acquire(replicator, 'x')
    order.push(name)
    await lock.release()
  }
  const second = use(b)
  await cluster.run(() => false, 1000)
  await rise(cluster, a)
  await cluster.until(tab.replicator.sync())
  const third = use(tab)
  await cluster.run(() => false, 1000)
  t.deepEqual([order, first.held, (await cluster.until(hiddenKeys(a.replicator, 'locks'))).length], [[], true, 1])
  await cluster.until(Promise.all([first.release(), second, third]))
  t.deepEqual(order, ['b', 'tab'])
  t.deepEqual(await cluster.until(placesOf(tab.replicator)), [])
})

test('an old place that commits after the rise does not hold the lock beside a hidden one', { timeout }, async (t) => {
  // Whether the old place still commits depends on the timing, so the seeds run until it does.
  let isWritten = false
  for (let seed = 1; seed <= 20 && !isWritten; seed++) {
    const [cluster, a, , tab] = await upgraded({}, seed)
    // Its node is a known writer already.
    await cluster.until(tab.db.put('warm', ''))
    for (const name of 'abc') cluster.cut('tab', name)
    const late: Lock[] = []
    const asked = acquire(tab.replicator, 'x').then(lock => late.push(lock))
    await cluster.run(() => false, 100)
    await rise(cluster, a)
    const lock = await cluster.until(acquire(a.replicator, 'x'))
    tab.db.on('write', () => { isWritten = true })
    cluster.heal()
    await cluster.run(() => false, 20_000)
    t.deepEqual([late, lock.held], [[], true])
    t.deepEqual(await cluster.until(a.db.keys().all()), ['warm'], 'the old place is taken back')
    await cluster.until(Promise.all([lock.release(), asked]))
    t.ok((late[0] as Lock).token > lock.token)
  }
  t.ok(isWritten, 'the old place was written')
})

test("at level 3, locks and the user's data do not see each other", { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } }).start()
  const { db, replicator } = cluster.machine('a')
  const part = cluster.addMachine('part', ['a'], { role: 'observer', sublevel: 'mine' })
  part.start()
  await cluster.until(db.sublevel('locks').put('job/1', 'mine'))
  const seen: unknown[] = []
  const feed = (async () => {
    for await (const { changes = [] } of replicator.changes()) if (seen.push(...changes.map(({ key }) => key)) > 0) return
  })()
  db.on('write', operations => seen.push(...operations))
  await cluster.until(runOnOne(replicator, 'job', async (signal, lock) => {
    t.deepEqual([await db.keys().all(), seen], [['!locks!job/1'], []])
    db.removeAllListeners('write')
    await db.clear()
    t.equal(await tryAcquire(cluster.machine('b').replicator, 'job'), null)
    t.ok(lock.held, 'clear() takes no lock away')
    t.deepEqual(await hiddenKeys(part.replicator, 'locks'), [], 'an observer of a sublevel keeps none of it')
  }))
  await cluster.until(feed)
  t.deepEqual(seen, ['!locks!job/1'])
  t.equal(await cluster.until(acquire(part.replicator, 'job').catch(({ code }) => code)), 'LEVEL_NOT_SUPPORTED')
})
