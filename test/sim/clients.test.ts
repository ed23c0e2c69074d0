/** Clients without a copy. `SEEDS=1-500` runs other seeds; with one seed, `TRANSCRIPT=1` shows what happens. */
import tape from 'tape'
import type { Lock } from '../../lib/add-ons/lock/index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import { searchSeeds } from '../support/tier.ts'
import type { SimConnection } from './harness/client-sockets.ts'
import { readyCluster } from './harness/client-sockets.ts'
import { runClients } from './harness/run-clients.ts'

const timeout = { timeout: 3_600_000 }
const MINUTE = 60_000

tape('clients: a write that arrives at any moment of its settlement takes effect once', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, replicator: { failureTimeoutMs: 10_000 } })
  const { world } = cluster
  const { db, connections } = sockets.connect('client')
  let count = await cluster.until(db.increment('count'))
  for (let afterMs = 0; afterMs < 40; afterMs++) {
    // The first attempt arrives while the next connection stalls: before, between or after the settlement and the retry.
    const first = connections.at(-1) as SimConnection
    first.calls.stalledUntil = world.now + 1600
    const sum = db.increment('count')
    await cluster.run(() => connections.at(-1) !== first)
    await cluster.run(() => false, afterMs)
    ;(connections.at(-1) as SimConnection).calls.stalledUntil = first.calls.stalledUntil + 100
    if (await cluster.until(sum) !== ++count) return t.fail(`${await sum} in place of ${count}, with a stall after ${afterMs} ms`)
    await cluster.run(() => false, 1000)
  }
  t.equal(await cluster.until(db.get('count')), String(count))
})

tape('clients: a node with local reads that wakes after its exclusion gives no stale answer', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, replicator: { reads: 'local', minConsensus: 1 } })
  const writer = sockets.connect('writer', { peers: ['a:1'], timeoutMs: MINUTE })
  const reader = sockets.connect('reader', { peers: ['b:1'], timeoutMs: MINUTE, failureTimeoutMs: MINUTE })
  await cluster.until(writer.db.put('key', 'old').then(() => reader.db.get('key')))
  for (const from of ['a', 'c']) cluster.cut(from, 'b')
  cluster.machine('b').suspend()
  await cluster.until(writer.db.put('key', 'new'))
  const read = reader.db.get('key')
  await cluster.run(() => false, 100)
  cluster.machine('b').resume()
  t.equal(await cluster.until(read), 'new')
})

tape('clients: a client that is cut off has lost its lock before another gets it', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, driftMax: 0.02 })
  const [holder, waiter] = [sockets.connect('holder'), sockets.connect('waiter')]
  const lock = await cluster.until(acquire(holder.db, 'job'))
  let next: Lock | undefined
  void acquire(waiter.db, 'job').then(taken => { next = taken })
  const isTaken = await cluster.run(() => {
    for (const { calls } of holder.connections) calls.stalledUntil = 10 * MINUTE
    return next !== undefined
  })
  t.deepEqual([isTaken, lock.held, lock.signal.aborted], [true, false, true])
})

tape('clients: a client leaves a node whose disk fails its reads', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, replicator: { minConsensus: 1 } })
  const { db, connections } = sockets.connect('client')
  await cluster.until(db.put('count', '1'))
  const calls = [() => db.get('count').then(Number), () => db.increment('count'), () => db.transaction(async tx => Number(await tx.get('count')) + 1)]
  for (const [i, call] of calls.entries()) {
    await cluster.run(() => false, 5000)
    const { machine } = connections.at(-1) as SimConnection
    machine.behaviour.failedReads = 1
    t.equal(await cluster.until(call()), i + 1)
    t.notEqual(connections.at(-1)?.machine, machine, 'the client has moved')
    machine.behaviour.failedReads = 0
  }
})

tape('clients: under faults, reads are linearizable, and writes take effect once and in order', timeout, async (t) => {
  const seeds = searchSeeds(30, 2)
  const onLine = process.env.TRANSCRIPT === undefined ? null : (line: string) => { console.log(line) }
  for (const seed of seeds) {
    const { theme, problems, claims, connections, held } = await runClients(seed, onLine)
    const outcomes = [...claims.history, ...claims.puts, ...claims.increments].map(({ outcome }) => outcome)
    const [ok, unknown] = ['ok', 'unknown'].map(wanted => outcomes.filter(outcome => outcome === wanted).length) as [number, number]
    const summary = `seed ${seed}, ${theme}: ${ok} of ${outcomes.length} calls succeed, ${unknown} unknown, ${connections} connections, ${held} locks`
    t.deepEqual(problems.slice(0, 3), [], problems.length === 0 ? summary : `${summary}: ${problems[0]?.split('\n')[0]}`)
    if (ok === 0 || (theme === 'locks' && held === 0)) t.fail(`seed ${seed} shows nothing`)
  }
})

tape('clients: the end of a transaction that reaches its node after it was settled has no effect', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, replicator: { minConsensus: 1 } })
  const { db, connections } = sockets.connect('client', { timeoutMs: MINUTE })
  await cluster.until(db.put('key', 'first'))
  const { machine, calls } = connections.at(-1) as SimConnection
  const wakesAt = cluster.world.now + 20_000
  // Nobody writes what it reads, so only its receipt can stop it.
  await cluster.until(db.transaction(async tx => {
    await tx.get('absent')
    calls.stalledUntil = wakesAt
    void tx.put('key', 'old')
  }))
  await cluster.until(db.put('key', 'new'))
  t.ok(connections.at(-1)?.machine !== machine && cluster.world.now < wakesAt, 'the client has moved during the stall')
  await cluster.run(() => false, wakesAt + 2000 - cluster.world.now)
  t.equal(await cluster.until(machine.db.get('key')), 'new')
})

// After 10 minutes, the receipts have expired.
for (const [fault, minutes] of [['stall', 1], ['stall', 11], ['pause', 1], ['pause', 11], ['suspend', 11]] as const) {
  tape(`clients: calls that reach their node after a ${fault} of ${minutes} min have no effect`, timeout, async (t) => {
    const { cluster, sockets } = await readyCluster({ seed: minutes, replicator: { minConsensus: 1, failureTimeoutMs: 10_000 } })
    const { db, connections } = sockets.connect('client', { timeoutMs: MINUTE })
    await cluster.until(db.put('key', 'first'))

    const { machine, calls } = connections.at(-1) as SimConnection
    const wakesAt = cluster.world.now + minutes * MINUTE
    if (fault === 'stall') calls.stalledUntil = wakesAt
    else machine[fault]()
    const [sum] = await cluster.until(Promise.all([db.increment('count'), db.put('key', 'old')]))
    await cluster.until(db.put('key', 'new'))
    t.notEqual(connections.at(-1)?.machine, machine, 'the client has moved')

    await cluster.run(() => false, wakesAt - cluster.world.now)
    machine.resume()
    await cluster.run(() => false, 30_000)
    t.ok(await cluster.run(() => cluster.ready), 'all nodes are ready')
    t.deepEqual([sum, ...await cluster.until(machine.db.getMany(['count', 'key']))], [1, '1', 'new'])
  })
}
