/** The writes of a client share batches and nodes, but no fate. `SEEDS=1-500` runs other seeds. */
import tape from 'tape'
import type { ReplicatorError } from '../../index.ts'
import type { Client } from '../../lib/add-ons/client/index.ts'
import type { SimClusterOptions } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import type { SimClient, SimConnection } from './harness/client-sockets.ts'
import { ClientSockets, drawPieceBytes, tenants } from './harness/client-sockets.ts'
import { seededStore } from './harness/seeded-store.ts'

const timeout = { timeout: 3_600_000 }
const MINUTE = 60_000
const FAILURE_MS = 400
/** After an outage, a client needs at most this long for its back-off, a stalled dial, a settlement and its queue. */
const RECOVERY_MS = 2500

async function readyCluster (options: SimClusterOptions): Promise<{ cluster: SimCluster, sockets: ClientSockets }> {
  const cluster = new SimCluster(options)
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  return { cluster, sockets }
}

function pause ({ process }: SimClient, ms: number): Promise<void> {
  return new Promise(resolve => { process.setTimer(resolve, ms) })
}

/** Each kind of call. `code`: the error that it has deserved. */
const kinds = {
  put: { code: '', call: (db: Client, key: string) => db.put(key, 'v') },
  keyed: { code: '', call: (db: Client, key: string) => db.put(key, 'v', { idempotencyKey: key }) },
  large: { code: 'LEVEL_TOO_LARGE', call: (db: Client, key: string) => db.put(key, 'v'.repeat(2000)) },
  increment: { code: '', call: (db: Client, _: string, timeoutMs: number) => db.increment('count', 1, { timeoutMs }) },
  overflow: { code: 'LEVEL_NOT_A_NUMBER', call: (db: Client, _: string, timeoutMs: number) => db.increment('count', Number.MAX_SAFE_INTEGER, { timeoutMs }) },
  transaction: { code: '', call: (db: Client, key: string, timeoutMs: number) => db.transaction(tx => { void tx.put(key, 'v') }, { timeoutMs }) }
}

interface Call {
  readonly kind: keyof typeof kinds
  readonly key: string
  readonly calledAt: number
  readonly deadline: number
  endedAt?: number
  result?: unknown
  error?: ReplicatorError
}

/** Bursts of calls go on through an outage. Resolves with the calls, and the broken promises. */
async function runMix (seed: number): Promise<{ calls: Call[], problems: string[] }> {
  const random = new Random(seed)
  const network = { delayMinMs: 0.02, delayMaxMs: random.pick([0.5, 5]) }
  const { cluster, sockets } = await readyCluster({ seed, disk: seededStore(seed), network, replicator: { minConsensus: 1, valueBytesMax: 1000, failureTimeoutMs: 1000 } })
  const { world } = cluster
  const plainMs = random.pick([1500, 4000])
  sockets.pieceBytes = drawPieceBytes(seed)
  const { db, connections } = sockets.connect('client', { timeoutMs: plainMs, failureTimeoutMs: FAILURE_MS })
  await cluster.until(db.put('count', '1'))
  const [observer, applied] = [cluster.machine('a'), [] as string[]]
  const following = (async () => {
    for await (const { changes = [] } of observer.replicator.changes({ gte: 'k', lt: 'l' })) applied.push(...changes.map(({ key }) => String(key)))
  })()
  await cluster.run(() => false, 100)

  const outage = random.pick(['resets', 'stalls', 'lost answers', 'no quorum'] as const)
  const from = world.now + 500 + random.next() * 500
  // On a slow line, the batch that meets the outage has calls of different ages.
  if (random.chance(0.7)) sockets.faults = { stall: 1, stallsMs: [100], reset: 0 }
  const to = from + plainMs * random.pick([0.3, 0.9, 1.2, 2.2])
  const hold = (): boolean => {
    if (world.now < from || world.now >= to) return false
    for (const { calls, answers } of connections) {
      if (outage === 'stalls') calls.stalledUntil = to
      if (outage === 'lost answers') answers.stalledUntil = to
    }
    return false
  }
  const frozen = outage === 'no quorum' ? ['b', 'c'].map(name => cluster.machine(name)) : []
  world.schedule(from - world.now, 'the outage begins', () => {
    sockets.heal()
    if (outage === 'resets') sockets.faults = { stall: 0, stallsMs: [], reset: random.pick([0.2, 1]) }
    for (const machine of frozen) machine.pause()
  })
  world.schedule(to - world.now, 'the outage ends', () => {
    sockets.heal()
    for (const machine of frozen) machine.resume()
  })

  const calls: Call[] = []
  const drawn = ['put', 'put', 'put', 'put', 'increment', 'increment', ...Object.keys(kinds).filter(() => random.chance(0.7))] as Array<Call['kind']>
  while (world.now < to + 500) {
    for (let burst = 1 + random.below(5); burst > 0; burst--) {
      const [kind, key] = [random.pick(drawn), `k${String(calls.length).padStart(5, '0')}`]
      const timeoutMs = isPlain(kind) ? plainMs : random.pick([20, 500, plainMs, 20_000])
      const call: Call = { kind, key, calledAt: world.now, deadline: world.now + timeoutMs }
      calls.push(call)
      void kinds[kind].call(db, key, timeoutMs).then(result => ({ result }), error => ({ error }))
        .then(ending => Object.assign(call, ending, { endedAt: world.now }))
    }
    await cluster.run(hold, random.pick([1, 30, 30, 200]))
  }
  await cluster.run(() => calls.every(({ endedAt }) => endedAt !== undefined), MINUTE)
  await cluster.run(() => false, 5000)
  const count = Number(await cluster.until(db.get('count'))) - 1
  const closing = observer.replicator.close()
  await cluster.until(Promise.allSettled([following, closing]))

  // Members that wake up need an election, for which there is no fixed time.
  const healthyAt = to + RECOVERY_MS + (frozen.length > 0 ? 5000 : 0)
  const problems = calls.flatMap(call => {
    const problem = judge(call, applied.filter(key => key === call.key).length, healthyAt, latestEnd(call, calls))
    return problem === null ? [] : [`${outage}: ${call.kind} ${call.key} ${problem} (${call.error?.code}, ${call.error?.message})`]
  })
  const plain = applied.filter(key => isPlain((calls[Number(key.slice(1))] as Call).kind))
  if (plain.join() !== [...plain].sort().join()) problems.push('plain writes are out of order')
  const increments = calls.filter(({ kind, error }) => kind === 'increment' && error?.outcome !== 'aborted')
  const sums = increments.flatMap(({ result }) => result ?? [])
  if (new Set(sums).size < sums.length || count < sums.length || count > increments.length) {
    problems.push(`the counter has risen by ${count}, after ${sums.length} to ${increments.length} increments`)
  }
  return { calls, problems }
}

function isPlain (kind: Call['kind']): boolean { return ['put', 'keyed', 'large'].includes(kind) }

/** Once more than 32 plain writes have waited, the time of one counts from the last commit before it: see spec/client.md#batches. */
function latestEnd (call: Call, calls: Call[]): number {
  if (!isPlain(call.kind)) return call.deadline
  const plain = calls.filter(({ kind }) => isPlain(kind))
  const waitingAt = (time: number): number => plain.filter(({ calledAt, endedAt = Infinity }) => calledAt <= time && time <= endedAt).length
  const commits = plain.slice(0, plain.indexOf(call)).flatMap(({ error, endedAt }) => error === undefined ? endedAt ?? [] : [])
  const isInBacklog = commits.some(time => time > call.calledAt && waitingAt(time) > 32)
  return isInBacklog ? Math.max(...commits) + call.deadline - call.calledAt : call.deadline
}

function judge ({ kind, deadline, endedAt = Infinity, error }: Call, applied: number, healthyAt: number, latest: number): string | null {
  const { code } = kinds[kind]
  if (endedAt > latest + FAILURE_MS / 2 + 5) return `ends ${endedAt - latest} ms after its deadline`
  if (applied > (code !== '' || error?.outcome === 'aborted' ? 0 : 1)) return `is applied ${applied} times`
  if (error === undefined) return code !== '' ? 'succeeds' : applied === 0 && kind !== 'increment' ? 'is lost' : null
  if (error.code === code) return null
  // Repeated resets at one step of the handshake look like old nodes: see spec/client.md.
  const isMistaken = error.code === 'LEVEL_UPGRADE_NEEDED' && !hasDefaultSeeds
  if (endedAt < deadline - 1 && !isMistaken) return `fails ${deadline - endedAt} ms before its deadline`
  if (error.outcome === undefined) return 'has no outcome'
  return deadline > healthyAt && !isMistaken ? 'fails although the cluster was back in time' : null
}

tape('client writes: in any mix of deadlines, bad writes and outages, each call has its own fate', timeout, async (t) => {
  const seeds = searchSeeds(24, 2)
  const seen = new Set<string>()
  for (const seed of seeds) {
    const { calls, problems } = await runMix(seed)
    t.deepEqual(problems.slice(0, 3), [], `seed ${seed}: ${calls.length} calls. ${problems[0] ?? ''}`)
    for (const { kind, error } of calls) seen.add(`${kind} ${error === undefined ? 'ok' : `${error.code} ${error.outcome}`}`)
  }
  if (!hasDefaultSeeds || seeds.length < 24) return
  const wanted = ['put ok', 'put LEVEL_TIMEOUT aborted', 'put LEVEL_TIMEOUT unknown', 'large LEVEL_TOO_LARGE aborted', 'overflow LEVEL_NOT_A_NUMBER aborted']
  t.deepEqual(wanted.filter(ending => !seen.has(ending)), [], 'the seeds reach each ending')
})

tape('client writes: a write of unknown outcome cannot commit after a later keyed write', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1 })
  const { db, connections } = sockets.connect('client', { timeoutMs: 500 })
  await cluster.until(db.put('key', 'first'))
  const { calls } = connections.at(-1) as SimConnection
  calls.stalledUntil = cluster.world.now + 10_000
  const { outcome } = await cluster.until(db.put('key', 'old').catch(error => error))
  await cluster.run(() => false, 2000)
  await cluster.until(db.put('key', 'new', { idempotencyKey: 'once' }))
  await cluster.run(() => false, 15_000)
  t.deepEqual([outcome, await cluster.until(db.get('key'))], ['unknown', 'new'])
})

tape('client writes: a call that times out leaves the connection to the others', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, network: { delayMinMs: 0.02, delayMaxMs: 0.05 } })
  const { db, process, connections } = sockets.connect('client', { peers: ['b:1'] })
  await cluster.until(db.put('count', '0'))
  // The node's transaction waits for a write that cannot commit.
  cluster.machine('c').pause()
  const blocking = cluster.machine('a').db.put('count', '1')
  await cluster.run(() => false, 5)
  const failed = db.increment('count', 1, { timeoutMs: 20 }).catch(error => error)
  await cluster.run(() => false, 5)
  // As the client sees it, the node's timer fires a millisecond early, which those of Node.js do.
  const now = process.now.bind(process)
  process.now = () => now() - 1
  const { code, outcome } = await cluster.until(failed)
  cluster.machine('c').resume()
  await cluster.until(blocking)
  t.deepEqual([code, outcome, await cluster.until(db.get('count')), connections.length], ['LEVEL_TIMEOUT', 'aborted', '1', 1])
})

for (const rows of [0, 1100]) {
  tape(`client writes: contended transactions of ${rows + 1} writes hold up no put, and no other tenant`, timeout, async (t) => {
    const { cluster, sockets } = await readyCluster({ seed: 1 })
    const connect = (name: string, tenant: number, host: string) => sockets.connect(name, { secret: tenants[tenant]?.secret as string, peers: [`${host}:1`] })
    let [commits, isOver] = [0, false]
    const workers = [...'abcabc'].map(async (host, i) => {
      const client = connect(`worker${i}`, 0, host)
      for (;;) {
        await client.db.transaction(async tx => {
          const count = Number(await tx.get('count') ?? 0)
          await pause(client, 200)
          for (let row = 0; row < rows; row++) void tx.put(`row${row}`, 'v')
          void tx.put('count', String(count + 1))
        }, { timeoutMs: MINUTE })
        commits++
        if (isOver) return
      }
    })
    const [same, other] = [connect('same', 0, 'a').db, connect('other', 1, 'b').db]
    await cluster.until(Promise.all([same.ready(), other.ready()]))
    await cluster.run(() => commits >= 4)
    const calls = { 'a put of the contended key': () => same.put('count', '0'), "another tenant's put": () => other.put('count', '0'), "another tenant's transaction": () => other.increment('count') }
    for (const [name, call] of Object.entries(calls)) {
      let longestMs = 0
      for (let i = 0; i < 4; i++) {
        const began = cluster.world.now
        await cluster.until<unknown>(call())
        longestMs = Math.max(longestMs, cluster.world.now - began)
        await cluster.run(() => false, 130)
      }
      t.ok(longestMs < 100, `${name} takes less than one run of a function: ${longestMs.toFixed(0)} ms`)
    }
    isOver = true
    await cluster.until(Promise.all(workers))
  })
}

tape('client writes: the first write after an idle or suspended time works on a connection that has died', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, names: ['a'], replicator: { minConsensus: 0, consistency: 'strong', failureTimeoutMs: 30_000 } })
  const clients = (['put', 'keyed', 'increment', 'transaction'] as const).flatMap(kind => [false, true].map(isSuspended =>
    ({ kind, isSuspended, ...sockets.connect(`${kind}-${isSuspended}`) })))
  await cluster.until(Promise.all(clients.map(({ db }) => db.put('first', 'v'))))
  // A gateway has forgotten the connections, and tells neither side.
  for (const { calls, answers } of clients.flatMap(({ connections }) => connections)) calls.isEnded = answers.isEnded = true
  for (const { process, isSuspended } of clients) if (isSuspended) process.suspend()
  await cluster.run(() => false, 60 * MINUTE)
  for (const { kind, name, db, process } of clients) {
    process.resume()
    t.equal(await cluster.until(kinds[kind].call(db, name, 10_000).then(() => 'ok', ({ message }) => message)), 'ok', name)
  }
  t.equal(await cluster.until(cluster.machine('a').db.get('count')), '2')
})
