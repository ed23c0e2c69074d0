/** The locks and ephemeral keys of clients. */
import tape from 'tape'
import type { Lock } from '../../lib/add-ons/lock/index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import type { SimCluster, SimMachine } from '../../lib/tools/sim/index.ts'
import type { SimClient } from './harness/client-sockets.ts'
import { readyCluster } from './harness/client-sockets.ts'
import { Congestion } from './harness/congestion.ts'

const timeout = { timeout: 600_000 }
const ephemeral = { ephemeral: true } as object

const pass = (cluster: SimCluster, ms: number): Promise<boolean> => cluster.run(() => false, ms)
const codeOf = (call: Promise<unknown>): Promise<string> => call.then(() => 'resolves', (error: { code: string }) => error.code)
const puts = (keys: string[], value = 'x'): Array<{ type: 'put', key: string, value: string }> => keys.map(key => ({ type: 'put', key, value }))

/** Cuts the holder off, and resolves when another client has the lock. */
async function takeOver (cluster: SimCluster, holder: SimClient, waiter: SimClient): Promise<boolean> {
  let next: Lock | undefined
  void acquire(waiter.db, 'job').then(taken => { next = taken })
  return await cluster.run(() => {
    for (const { calls } of holder.connections) calls.stalledUntil = Infinity
    return next !== undefined
  }, 120_000)
}

for (const delayMs of [2000, 3200]) {
  tape(`leases: a lock has one holder although its renewal went through a follower that is ${delayMs} ms behind`, timeout, async (t) => {
    const { cluster, sockets } = await readyCluster({ seed: delayMs, replicator: { failureTimeoutMs: 10_000, writeTimeoutMs: 60_000 } })
    const congestion = new Congestion(cluster)
    const coordinator = congestion.coordinator as SimMachine
    const follower = cluster.machines.find(machine => machine !== coordinator) as SimMachine
    const [holder, waiter] = [follower, coordinator].map(({ name }) =>
      sockets.connect(`client of ${name}`, { peers: [`${name}:1`], timeoutMs: 60_000 })) as [SimClient, SimClient]
    await cluster.until(holder.db.put('first', 'x'))
    const lock = await cluster.until(acquire(holder.db, 'job'))
    congestion.begin(follower, delayMs)
    for (const renewal of ['first', 'second']) {
      const end = cluster.world.now + holder.db.ownedMs
      t.ok(await cluster.run(() => cluster.world.now + holder.db.ownedMs > end + 1000, 13_000), `the ${renewal} renewal`)
    }
    t.deepEqual([lock.held, holder.connections.length], [true, 1], 'it holds the lock through the follower')
    congestion.end()
    t.deepEqual([await takeOver(cluster, holder, waiter), lock.held, lock.signal.aborted], [true, false, true])
  })
}

for (const leaseMs of [1000, 15_000, 60_000]) {
  tape(`leases: with leaseMs ${leaseMs}, a lock outlasts a blocked event loop, and passes on in time`, timeout, async (t) => {
    const { cluster, sockets } = await readyCluster({ seed: 1 })
    const [holder, waiter] = [sockets.connect('holder', { leaseMs }), sockets.connect('waiter')]
    const lock = await cluster.until(acquire(holder.db, 'job'))
    await pass(cluster, 6000)
    holder.process.pause()
    await pass(cluster, 0.85 * leaseMs - Math.min(5000, leaseMs / 3))
    holder.process.resume()
    await pass(cluster, 6000)
    t.ok(lock.held, 'it is still held')

    const since = cluster.world.now
    t.deepEqual([await takeOver(cluster, holder, waiter), lock.held, lock.signal.aborted], [true, false, true])
    t.ok(cluster.world.now - since < leaseMs + 1000, 'the next holder waits no longer than the lease')
  })
}

/** Each begins to keep the key 'bad' from being renewed. */
const obstacles: Record<string, (cluster: SimCluster, client: SimClient, isOn: () => boolean) => void> = {
  'is overwritten all the time' ({ machines }, _, isOn) {
    const write = async ({ db, process }: SimMachine): Promise<void> => {
      while (isOn()) await Promise.all([db.put('bad', 'other'), new Promise<void>(resolve => process.setTimer(resolve, 40))])
    }
    for (const machine of machines) void write(machine)
  },
  'is claimed by a slow transaction' ({ machines }, _, isOn) {
    const [{ replicator, process }, { db }] = machines as [SimMachine, SimMachine]
    void codeOf(replicator.transaction(async tx => {
      await tx.getMany(['bad', 'other'])
      if (isOn()) await db.put('other', 'x')
      await new Promise<void>(resolve => process.setTimer(resolve, 10_000))
      tx.put('result', 'x')
    }, { timeoutMs: 60_000 }))
  },
  'is put again and again by its client' (_, { db, process }, isOn) {
    const write = async (): Promise<void> => {
      for (; isOn(); await new Promise<void>(resolve => process.setTimer(resolve, 200))) await db.put('bad', 'y', ephemeral)
    }
    void write()
  }
}

for (const [what, begin] of Object.entries(obstacles)) {
  tape(`leases: a key that ${what} costs no other key or lock`, timeout, async (t) => {
    const { cluster, sockets } = await readyCluster({ seed: 2, network: { delayMinMs: 5, delayMaxMs: 20 }, replicator: { writeTimeoutMs: 60_000 } })
    const client = sockets.connect('client')
    const others = Array.from({ length: 20 }, (_, i) => `key${i}`)
    const lock = await cluster.until(acquire(client.db, 'job'))
    await cluster.until(client.db.batch(puts([...others.slice(0, 7), 'bad', ...others.slice(7)]), ephemeral))
    let isOn = true
    begin(cluster, client, () => isOn)
    await pass(cluster, 35_000)
    isOn = false
    t.deepEqual([lock.held, await cluster.until(client.db.hasMany(others))], [true, others.map(() => true)])
    t.ok(await cluster.until(client.db.has('bad')), 'it is there itself')
  })
}

tape('leases: keys that are too large for one write are renewed and deleted in several', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 3, replicator: { writeBytesMax: 65_536, valueBytesMax: 32_768, keyBytesMax: 1024 } })
  const [{ db }, other] = [sockets.connect('client'), sockets.connect('other')]
  const keys = ['a', 'b', 'c', 'd', 'e']
  for (const key of keys) await cluster.until(db.put(key, 'x'.repeat(30_000), ephemeral))
  const signal = await cluster.until(db.owning())
  await pass(cluster, 20_000)
  t.deepEqual([signal.aborted, await cluster.until(other.db.keys().all())], [false, keys])
  await cluster.until(db.close())
  t.deepEqual(await cluster.until(other.db.keys().all()), [])
})

tape('leases: a client whose only key never gets due keeps owning it', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 4 })
  const { db } = sockets.connect('client')
  await cluster.until(db.put('key', 'x', ephemeral))
  const signal = await cluster.until(db.owning())
  for (let i = 0; i < 20; i++) await cluster.until(db.put('key', 'x', ephemeral)).then(() => pass(cluster, 1000))
  t.notOk(signal.aborted)
})

tape('leases: an idempotency key of an ephemeral put tells a repetition from another write', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 5 })
  const [{ db }, { db: other }] = [sockets.connect('client'), sockets.connect('other', { leaseMs: 30_000 })]
  const node = (cluster.machines[0] as SimMachine).db
  const put = (on: Pick<typeof db, 'put'>, key: string, value: string, idempotencyKey: string, isEphemeral = true): Promise<string> =>
    codeOf(on.put(key, value, { idempotencyKey, ...isEphemeral && ephemeral } as object))
  await cluster.until(put(db, 'a', '1', 'client'))
  // These share groups of the log.
  await cluster.until(Promise.all([...Array.from({ length: 9 }, (_, i) => node.put(`n${i}`, 'x')), put(node, 'b', '1', 'node'), put(node, 'c', '1', 'lasting', false)]))
  const repeated = [put(db, 'a', '1', 'client'), put(other, 'a', '1', 'client'), put(db, 'b', '1', 'node')]
  const reused = [put(db, 'z', '1', 'client'), put(db, 'a', '2', 'client'), put(db, 'b', '2', 'node'), put(db, 'c', '1', 'lasting')]
  t.deepEqual(await cluster.until(Promise.all(repeated)), repeated.map(() => 'resolves'))
  t.deepEqual(await cluster.until(Promise.all(reused)), reused.map(() => 'LEVEL_KEY_REUSED'))
  t.deepEqual(await cluster.until(db.getMany(['a', 'b', 'z'])), ['1', '1', undefined])
})
