import tape from 'tape'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { MachineOptions, SimMachine } from '../../lib/tools/sim/index.ts'

const timeout = 60_000

/** Three that list one another; a minute is more than they wait for one that does not come. */
function three (replicator: MachineOptions): { cluster: SimCluster, machines: [SimMachine, SimMachine, SimMachine] } {
  const cluster = new SimCluster({ seed: 1, replicator })
  return { cluster, machines: cluster.machines as [SimMachine, SimMachine, SimMachine] }
}

function bringData ({ disk }: SimMachine, value: string): void {
  disk.sync(disk.write([{ key: 'x', value: new TextEncoder().encode(value) }]))
}

tape('so many founders as were asked for begin without the others', { timeout }, async (t) => {
  const { cluster, machines: [a, b, c] } = three({ minConsensus: 1, founders: 2 })
  a.start()
  await cluster.run(() => false, 60_000)
  t.match(a.replicator.stats().waitingFor, /^1 of 3 listed nodes is there, and 2 can begin without the others: b:1 .*, c:1 /)
  b.start()
  await cluster.run(() => false, 8000)
  t.match(a.replicator.stats().waitingFor, /^2 of 3 listed nodes are there; beginning without c:1 \(.*\) in \d+ s$/)
  const write = b.db.put('x', '1')
  await cluster.until(Promise.all([write, a.replicator.ready(), b.replicator.ready()]))
  t.equal(a.replicator.stats().members.length, 2)

  c.start()
  await cluster.until(c.replicator.ready())
  t.equal(await cluster.until(c.db.get('x')), '1', 'the latecomer joins')
  t.equal(c.replicator.stats().members.length, 3)
})

tape('a latecomer keeps its data, and founders with data wait for all', { timeout }, async (t) => {
  const late = three({ minConsensus: 1, founders: 2, overwrite: true })
  const [a, b, c] = late.machines
  bringData(c, 'precious')
  for (const machine of [a, b]) machine.start()
  await late.cluster.until(a.replicator.ready())
  c.start()
  await late.cluster.run(() => c.replicator.status === 'failed', 10_000)
  const { lastError } = c.replicator.stats()
  t.equal((lastError as { code?: string } | null)?.code, 'LEVEL_HAS_DATA')
  t.match(String(lastError), /'founders'/, 'although it was told to overwrite them')
  t.equal(c.db.getSync('x'), 'precious')

  const early = three({ minConsensus: 1, founders: 2 })
  bringData(early.machines[0], 'precious')
  for (const machine of early.machines.slice(0, 2)) machine.start()
  await early.cluster.run(() => false, 60_000)
  for (const { replicator } of early.machines.slice(0, 2)) t.match(replicator.stats().waitingFor, /^waiting for all listed nodes: founders hold data.* c:1 /)
  early.machines[2].start()
  await early.cluster.until(early.machines[2].replicator.ready())
  t.equal(await early.cluster.until(early.machines[2].db.get('x')), 'precious')
})

tape('nobody begins without anybody unless a person says so', { timeout }, async (t) => {
  for (const [options, missing] of [[{ minConsensus: 1 }, 'founders'], [{ founders: 2 }, 'minConsensus']] as const) {
    const { cluster, machines: [a, b] } = three(options)
    for (const machine of [a, b]) machine.start()
    await cluster.run(() => false, 60_000)
    t.equal(a.replicator.stats().members.length, 0)
    t.match(a.replicator.stats().waitingFor, new RegExp(`^waiting for all listed nodes: c:1 .* see the option '${missing}'$`))
  }
})

tape('a node without peers is a cluster of its own, and says so to those that began without it', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { consistency: 'strong', minConsensus: 0, founders: 1 }, peers: { a: [] } })
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  for (const machine of [b, c]) machine.start()
  await cluster.until(b.replicator.ready())
  await cluster.until(b.db.put('x', 'of b'))
  a.start()
  await cluster.until(a.db.put('x', 'of a'))
  await cluster.run(() => false, 60_000)
  t.deepEqual(await cluster.until(Promise.all([a, b, c].map(({ db }) => db.get('x')))), ['of a', 'of b', 'of b'], 'nobody gives up its data')
  for (const { replicator } of [a, b, c]) t.equal((replicator.stats().lastError as { code?: string } | null)?.code, 'LEVEL_CLUSTER_MISMATCH')
})
