import tape from 'tape'
import type { ReplicatorOptions } from '../../lib/config/options.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'

// Pins the distances of docs/guarantees.md#leases. All times are virtual.

const timeout = 120_000
const READS = 200

async function moveApart (cluster: SimCluster, roundTripMs: number): Promise<SimCluster> {
  Object.assign(cluster.fabric.behaviour, { delayMinMs: roundTripMs / 2, delayMaxMs: roundTripMs / 2 + 1 })
  await cluster.run(() => false, 20_000)
  return cluster
}

function startApart (roundTripMs: number, replicator: ReplicatorOptions = { minConsensus: 1 }): Promise<SimCluster> {
  return moveApart(new SimCluster({ seed: 1, replicator }).start(), roundTripMs)
}

/** The share of reads that find no lease. They are evenly spread, and do not wait for each other. */
async function waitingShare (cluster: SimCluster): Promise<number> {
  const reads: Array<Promise<unknown>> = []
  let waiting = 0
  for (let i = 0; i < READS; i++) {
    const { db, replicator } = cluster.machines[i % 3] as SimMachine
    if (!replicator.stats().readable) waiting++
    reads.push(db.get('key'))
    await cluster.run(() => false, 37)
  }
  await cluster.until(Promise.all(reads))
  return waiting / READS
}

function reasonsOf ({ machines }: SimCluster): string[] {
  return machines.map(({ replicator }) => replicator.stats().waitingFor)
}

tape('no read waits for a lease at a round trip of 250 ms, and about half of them do at 440 ms', { timeout }, async t => {
  t.equal(await waitingShare(await startApart(250)), 0)
  const cluster = await startApart(440)
  const share = await waitingShare(cluster)
  t.ok(share > 0.35 && share < 0.65, `a share of ${share} waits`)
  t.deepEqual(reasonsOf(cluster), ['', '', ''], 'all are ready')
})

tape('at 600 ms no member gets ready, and each names the round trips that it measures now', { timeout }, async t => {
  const cluster = await startApart(600)
  t.notOk(await cluster.run(() => cluster.machines.some(({ replicator }) => replicator.status === 'ready'), 20_000))
  for (const reason of reasonsOf(cluster)) {
    t.match(reason, /^the round trip is too long for a lease: 60\d ms to [abc] \S+, 60\d ms to [abc] \S+$/)
  }
  t.deepEqual(reasonsOf(await moveApart(cluster, 2)), ['', '', ''], 'they get ready on a shorter route')
  for (const reason of reasonsOf(await moveApart(cluster, 1000))) t.match(reason, /: 100\d ms to .*, 100\d ms to /)
})

tape('one distant member of three is the only one that is not ready', { timeout }, async t => {
  const cluster = new SimCluster({ seed: 1, network: { delayMinMs: 1, delayMaxMs: 1 }, replicator: { minConsensus: 1 } })
  for (const near of ['a', 'b']) {
    cluster.fabric.slow(near, 'c', 300)
    cluster.fabric.slow('c', near, 300)
  }
  await cluster.start().run(() => false, 20_000)
  t.match(reasonsOf(cluster).join('|'), /^\|\|the round trip is too long/)
  await cluster.until(cluster.machine('a').db.put('key', 'value'))
  t.ok(await cluster.run(() => cluster.ready, 10_000), 'once it delays a write, it becomes a learner')
  t.equal(await cluster.until(cluster.machine('c').db.get('key')), 'value')
})

tape('members that all need each other have no leases, and work at 600 ms', { timeout }, async t => {
  t.equal(await waitingShare(await startApart(600, {})), 0)
})

tape('a member does not blame the round trip for silent peers', { timeout }, async t => {
  const cluster = await startApart(250)
  const [a, ...others] = cluster.machines as [SimMachine, ...SimMachine[]]
  for (const machine of others) machine.pause()
  t.notOk(await cluster.run(() => a.replicator.stats().waitingFor.includes('round trip'), 10_000))
  t.equal(a.replicator.status, 'notready')
})
