import tape from 'tape'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { seedsOr } from '../support/seeds.ts'

const timeout = 60_000

/** What each of these says from now on, like `a: notready`. */
function listen (machines: readonly SimMachine[]): string[] {
  const said: string[] = []
  for (const { name, replicator } of machines) {
    for (const event of ['ready', 'notready'] as const) replicator.on(event, () => { said.push(`${name}: ${event}`) })
  }
  return said
}

async function readyCluster (seed: number): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, replicator: { minConsensus: 1 } }).start()
  if (!await cluster.run(() => cluster.ready, 10_000)) throw new Error('not ready')
  return cluster
}

tape('members stay ready while others join, leave and lead', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 2)) {
    const cluster = await readyCluster(seed)
    const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
    const said = listen([a, b, c])
    const d = cluster.addMachine('d', ['a'])
    d.start()
    t.ok(await cluster.run(() => cluster.ready, 30_000), 'a member joins')

    // Most writes come from one that does not coordinate: then it will.
    const coordinator = a.replicator.stats().coordinator?.name
    const busy = coordinator === 'a' ? b : a
    for (let i = 0; busy.replicator.stats().coordinator?.name === coordinator && i < 100; i++) {
      await cluster.until(Promise.all(Array.from({ length: 30 }, (_, i) => busy.db.put(String(i), ''))))
      await cluster.run(() => false, 500)
    }
    t.equal(busy.replicator.stats().coordinator?.name, busy.name, 'the coordination changes hands')

    await cluster.until(d.leave())
    t.deepEqual(said, [], `seed ${seed}`)
  }
})

tape('a member says that it is not ready, if that lasts, and at once where too few are left', { timeout }, async (t) => {
  const cluster = await readyCluster(1)
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  const said = listen([a])
  // They are connected, and silent: they may be back in a moment.
  for (const machine of [b, c]) machine.pause()
  t.notOk(await cluster.run(() => said.length > 0, 1000))
  t.ok(await cluster.run(() => said.length > 0, 1000))
  t.match(a.replicator.stats().waitingFor, /^no answer from [bc] \([bc]:1\), [bc] \([bc]:1\)$/)
  for (const machine of [b, c]) machine.resume()
  t.ok(await cluster.run(() => cluster.ready, 10_000))
  t.deepEqual(said, ['a: notready', 'a: ready'])

  for (const machine of [b, c]) machine.kill()
  t.ok(await cluster.run(() => said.length === 3, 100), 'a member that is alone')
  t.equal(a.replicator.status, 'notready')
})

tape('what an observer writes while it is offline waits as long as its options say', { timeout }, async (t) => {
  const cluster = new SimCluster({
    seed: 1,
    names: ['a', 'b', 'c', 'o'],
    replicator: { minConsensus: 1 },
    replicators: { o: { role: 'observer', writeTimeoutMs: 600_000, failAfter: Infinity } }
  }).start()
  t.ok(await cluster.run(() => cluster.ready))
  const [a, b, c, o] = cluster.machines as [SimMachine, SimMachine, SimMachine, SimMachine]
  for (const member of [a, b, c]) {
    cluster.cut(member, o)
    cluster.cut(o, member)
  }
  await cluster.run(() => o.replicator.status === 'notready')
  const written = o.db.put('x', 'offline')
  await cluster.run(() => false, 120_000)
  t.equal(o.replicator.stats().queuedWrites, 1)
  cluster.heal()
  await cluster.until(written)
  t.equal(await cluster.until(a.db.get('x')), 'offline')
})

for (const [who, names] of [['a single node', ['a']], ['an observer', ['b', 'a']]] as const) {
  tape(`${who} whose database hangs is not ready, although its log commits`, { timeout }, async (t) => {
    const cluster = new SimCluster({
      seed: 1,
      names: [...names],
      peers: names.length === 1 ? {} : { b: [] },
      replicator: { writeTimeoutMs: 600_000 },
      replicators: names.length === 1 ? {} : { a: { role: 'observer' } }
    }).start()
    t.ok(await cluster.run(() => cluster.ready))
    const a = cluster.machine('a')
    const { replicator } = a
    await cluster.until(a.db.put('x', '1'))
    const said = listen([a])
    const { applied } = replicator.stats()
    const written = cluster.machine(names[0]).db.put('x', '2')
    t.ok(await cluster.run(() => replicator.stats().committed > applied, 1000))
    a.behaviour.hangs = true

    await cluster.run(() => false, 3000)
    t.match(replicator.stats().pause?.waitingFor ?? '', /^the database of this node/)
    t.ok(await cluster.run(() => replicator.status === 'notready', 20_000))
    t.match(replicator.stats().waitingFor, /^the database of this node/)
    a.behaviour.hangs = false
    await cluster.until(written)
    await cluster.run(() => false, 1000)
    t.deepEqual([said, replicator.stats().pause, replicator.stats().waitingFor], [['a: notready', 'a: ready'], null, ''])
  })
}
