import tape from 'tape'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import type { SimCluster, SimMachine } from '../../lib/tools/sim/index.ts'
import type { SlowMember } from '../../index.ts'
import type { SlowSetup } from './harness/slow-load.ts'
import { Load, startCluster } from './harness/slow-load.ts'
import type { Slowdown } from './harness/slowdowns.ts'
import { freezes, hasSlowDisk, hasSlowLinks, stutters } from './harness/slowdowns.ts'
import { seedsOr } from '../support/seeds.ts'

// What one slow member costs the others, and its own callers. All times are virtual.

const timeout = 300_000
const EVERY_MS = 70

const pass = (cluster: SimCluster, ms: number): Promise<boolean> => cluster.run(() => false, ms)
const isLearner = (machine: SimMachine): boolean => slownessOf(machine, machine)?.learner === true

function slownessOf (machine: SimMachine, seenBy: SimMachine): SlowMember | undefined {
  return seenBy.replicator.stats().slowMembers.find(({ name }) => name === machine.name)
}

function demotionsIn ({ machines }: SimCluster): number {
  return machines.reduce((sum, machine) => sum + (slownessOf(machine, machine)?.demotions ?? 0), 0)
}

/** Returns a function that gives the fewest live members of any view since. */
function watchLive (cluster: SimCluster): () => number {
  let fewest = cluster.machines.length
  for (const machine of cluster.machines) machine.onView = ({ live }) => { fewest = Math.min(fewest, live.length) }
  return () => fewest
}

/** The longest write on the other members, after a follower or the coordinator has frozen. */
async function longestAfterFreeze (setup: SlowSetup, leads: boolean): Promise<number> {
  const { cluster, coordinator, followers } = await startCluster(setup)
  const victim = leads ? coordinator : followers[(setup.seed ?? 0) % 2] as SimMachine
  const load = new Load(cluster, cluster.machines.filter(machine => machine !== victim), 3 * EVERY_MS)
  await pass(cluster, 1000)
  freezes(victim, cluster)
  await pass(cluster, 100)
  await cluster.until(cluster.machines.find(machine => machine !== victim)?.db.put('after', '') as Promise<void>)
  await pass(cluster, 300)
  return load.longestMs
}

/** A cluster in which one follower is a learner, and stays one. */
async function withLearner (setup: SlowSetup = {}): Promise<Record<'learner' | 'coordinator' | 'other', SimMachine> & {
  cluster: SimCluster
  endSlowdown: () => void
}> {
  const { cluster, coordinator, followers: [learner, other] } = await startCluster(setup)
  const load = new Load(cluster, [coordinator], EVERY_MS)
  const endSlowdown = stutters(200, 1000)(learner, cluster)
  if (!await cluster.run(() => isLearner(learner), 5000)) throw new Error('no demotion')
  load.stop()
  return { cluster, learner, coordinator, other, endSlowdown }
}

tape('a frozen member delays no write for more than a second', { timeout }, async (t) => {
  for (const leads of [false, true]) {
    for (const [seed, nodes] of [[1, 3], [2, 3], [3, 5]] as const) {
      const ms = await longestAfterFreeze({ seed, nodes }, leads)
      t.ok(ms <= 1000, `${leads ? 'the coordinator' : 'a follower'} of ${nodes}: ${ms} ms`)
    }
    const far = await longestAfterFreeze({ delayMs: 75 }, leads)
    t.ok(far <= 2500, `at round trips of 150 ms: ${far} ms`)
  }
})

const recurring: ReadonlyArray<[name: string, leads: boolean, slowdown: Slowdown, cause: SlowMember['cause']]> = [
  ['a follower blocks for 2 s every 10 s', false, stutters(2000, 10_000), 'process'],
  ['a follower blocks for 200 ms each second', false, stutters(200, 1000), 'process'],
  ['the coordinator blocks for 200 ms each second', true, stutters(200, 1000), 'process'],
  ['a follower runs for 20 ms in each 100, as under a CPU limit', false, stutters(80, 100), 'process'],
  ['a follower has 50 ms more delay each way', false, hasSlowLinks(201), 'network'],
  ['a follower has fsyncs of about 50 ms', false, hasSlowDisk(250), 'disk'],
  ['the coordinator has such fsyncs', true, hasSlowDisk(250), 'disk']
]

for (const [name, leads, slowdown, cause] of recurring) {
  tape(`${name}: the others do not wait, and it serves its own callers`, { timeout }, async (t) => {
    const { cluster, coordinator, followers: [follower, other] } = await startCluster()
    const victim = leads ? coordinator : follower
    const load = new Load(cluster, cluster.machines.filter(machine => machine !== victim), EVERY_MS)
    const reads = new Load(cluster, [victim], 330, ({ db }) => db.get(other.name))
    const writes = new Load(cluster, [victim], 410)
    victim.replicator.on('notready', () => { t.fail('it stays ready') })
    await pass(cluster, 200)
    const endSlowdown = slowdown(victim, cluster)
    await pass(cluster, 12_700)

    t.ok(load.longestMs <= 1000, `the longest write: ${load.longestMs} ms`)
    t.ok(load.quantile(0.9, 5000) <= 40, `p90 after 5 s: ${load.quantile(0.9, 5000)} ms`)
    t.ok(reads.quantile(0.5) <= 500, `its own median read: ${reads.quantile(0.5)} ms`)
    t.ok(writes.quantile(0.5) <= 500, `its own median write: ${writes.quantile(0.5)} ms`)
    t.same([...load.errors, ...reads.errors, ...writes.errors], [])
    for (const machine of cluster.machines) {
      const [slow, ...more] = machine.replicator.stats().slowMembers
      t.same([slow?.name, slow?.cause, slow?.learner, more], [victim.name, cause, true, []], `${machine.name} names it`)
    }

    endSlowdown()
    for (const each of [load, reads, writes]) each.stop()
    t.ok(await cluster.run(() => !isLearner(victim), 13_000), 'it is promoted when it keeps up')
    await pass(cluster, 500)
    t.equal(other.replicator.stats().live.length, 3)
    t.equal(slownessOf(victim, other)?.cause, null)
  })
}

tape('a learner behind a slow link stays one until the link is fast', { timeout }, async (t) => {
  const { cluster, coordinator, followers: [victim, other] } = await startCluster()
  const load = new Load(cluster, [coordinator, other], 2 * EVERY_MS)
  const endSlowdown = hasSlowLinks(201)(victim, cluster)
  t.ok(await cluster.run(() => isLearner(victim), 3000), 'it is demoted')
  const { epoch } = coordinator.replicator.stats()
  await pass(cluster, 8000)
  t.ok(load.quantile(0.9, 2000) <= 40, `p90 after 2 s: ${load.quantile(0.9, 2000)} ms`)
  load.stop()
  await pass(cluster, 60_000)
  t.same([coordinator.replicator.stats().epoch, isLearner(victim)], [epoch, true], 'no view change, also at rest')
  endSlowdown()
  t.ok(await cluster.run(() => !isLearner(victim), 2000), 'it is promoted soon after')
})

tape('a learner behind a slow link is promoted when it is needed, or no slower than the rest', { timeout }, async (t) => {
  for (const event of ['the coordinator dies', 'the follower dies', 'all links are slow'] as const) {
    const { cluster, coordinator, followers: [victim, other] } = await startCluster()
    const writer = event === 'the coordinator dies' ? other : coordinator
    const load = new Load(cluster, [writer], 2 * EVERY_MS)
    hasSlowLinks(201)(victim, cluster)
    await pass(cluster, 5000)
    t.ok(isLearner(victim))
    if (event === 'all links are slow') hasSlowLinks(201)(other, cluster)
    else (writer === other ? coordinator : other).kill()
    await pass(cluster, 2500)
    t.ok(writer.replicator.stats().live.includes(victim.replicator.stats().id), event)
    t.ok(load.longestMs <= 1800, `the longest write: ${load.longestMs} ms`)
  }
})

tape('a member under a CPU limit is never reported as a slow disk', { timeout }, async (t) => {
  for (const stoppedMs of [50, 70, 90]) {
    const { cluster, coordinator, followers: [victim] } = await startCluster({ seed: stoppedMs })
    const load = new Load(cluster, [coordinator], 23)
    // An ordinary disk, whose appends often end while the process is stopped.
    for (const machine of cluster.machines) hasSlowDisk(60)(machine, cluster)
    stutters(stoppedMs, 100)(victim, cluster)
    await pass(cluster, 3000)
    // Stops of 50 ms differ little from such a disk, so it takes up to about 4 s to single the member out.
    await cluster.run(() => slownessOf(victim, coordinator)?.cause === 'process', 3000)
    load.stop()
    const causes = cluster.machines.flatMap(({ replicator }) => replicator.trace())
      .flatMap(event => event.event === 'lag' ? [event.cause] : [])
    t.notOk(causes.includes('disk'), `stopped for ${stoppedMs} ms in each 100: ${causes.join()}`)
    t.equal(slownessOf(victim, coordinator)?.cause, 'process')
  }
})

tape('a learner has linearizable reads, transactions, feeds, locks and ephemeral keys', { timeout }, async (t) => {
  const { cluster, learner, coordinator, other } = await withLearner()
  const { db, replicator } = learner
  const fed = (async () => {
    for await (const { changes } of replicator.changes({ gte: 'fed', lte: 'fed' })) {
      if (changes !== undefined && changes.length > 0) return changes.map(({ key }) => key)
    }
    return []
  })()
  for (let i = 0; i < 10; i++) {
    await cluster.until(coordinator.db.put('counter', String(i)))
    t.equal(await cluster.until(i % 2 === 0 ? db.get('counter') : db.values({ gte: 'counter' }).all().then(([v]) => v)), `${i}`)
  }
  const [before] = await cluster.until(Promise.all([db.get('counter'), db.put('counter', '0')]))
  t.equal(before, '9', 'a read does not see a write that is called after it')

  const increments = [learner, other].flatMap(({ replicator }) => Array.from({ length: 5 }, () =>
    replicator.transaction(async tx => { await tx.put('counter', String(Number(await tx.get('counter')) + 1)) })))
  await cluster.until(Promise.all(increments))
  t.equal(await cluster.until(db.get('counter')), '10')

  await cluster.until(other.db.put('fed', 'news'))
  t.same(await cluster.until(fed), ['fed'])

  await cluster.until(db.put('owned', '', { ephemeral: true }))
  const held = await cluster.until(acquire(replicator, 'job'))
  const next = acquire(other.replicator, 'job')
  // Longer than a session.
  await pass(cluster, 17_000)
  t.ok(held.held, 'it keeps its lock')
  await cluster.until(held.release())
  t.ok((await cluster.until(next)).token > held.token, 'and passes it on')
  t.equal(await cluster.until(other.db.get('owned')), '')
  t.same([replicator.status, replicator.stats().readable, replicator.stats().sync], ['ready', true, null])
  t.same([isLearner(learner), demotionsIn(cluster)], [true, 1], 'it was a learner throughout')
})

tape('a learner is admitted at once when it is needed', { timeout }, async (t) => {
  for (const fail of ['kill', 'pause'] as const) {
    for (const leads of [false, true]) {
      const { cluster, learner, coordinator, other } = await withLearner()
      const [victim, survivor] = leads ? [coordinator, other] : [other, coordinator]
      const load = new Load(cluster, [survivor], EVERY_MS)
      await pass(cluster, 500)
      victim[fail]()
      await pass(cluster, 2500)
      // The last demotion has doubled the patience with the next member.
      t.ok(load.longestMs <= 1800, `${fail} of ${leads ? 'the coordinator' : 'a follower'}: ${load.longestMs} ms`)
      t.ok(survivor.replicator.stats().live.includes(learner.replicator.stats().id))
    }
  }
})

tape('a learner answers the reads that were called before it closes', { timeout }, async (t) => {
  const { cluster, learner, coordinator, endSlowdown } = await withLearner()
  endSlowdown()
  await cluster.until(coordinator.db.put('key', 'value'))
  await pass(cluster, 300)
  t.ok(isLearner(learner))
  const reading = learner.db.get('key').catch(({ code }: { code: string }) => code)
  t.equal((await cluster.until(Promise.all([reading, learner.db.close()])))[0], 'value')
})

tape('a learner that falls behind adds no failure tolerance', { timeout }, async (t) => {
  const { cluster, learner, coordinator, endSlowdown } = await withLearner()
  const tolerance = (): number | null => coordinator.replicator.stats().failureTolerance
  endSlowdown()
  await pass(cluster, 300)
  t.same([isLearner(learner), tolerance()], [true, 1], 'while it follows the log')
  const endSlowDisk = hasSlowDisk(1000)(learner, cluster)
  for (let i = 0; i < 8; i++) await cluster.until(coordinator.db.put(`key ${i}`, 'x'.repeat(600_000)))
  t.ok(await cluster.run(() => learner.replicator.stats().sync !== null, 3000), 'it falls behind')
  await pass(cluster, 5)
  t.same([isLearner(learner), tolerance()], [true, 0])
  endSlowDisk()
  t.ok(await cluster.run(() => tolerance() === 1, 10_000), 'until it has caught up')
})

tape('members join and leave, and the level rises, beside a learner', { timeout }, async (t) => {
  const joining = await withLearner()
  joining.cluster.addMachine('d', [joining.coordinator.name]).start()
  t.ok(await joining.cluster.run(() => joining.cluster.ready, 3000), 'a node joins')
  await joining.cluster.until(joining.other.leave(), 3000)
  t.equal(joining.coordinator.replicator.stats().members.length, 3, 'a live member leaves')

  const { cluster, learner, coordinator } = await withLearner()
  await cluster.until(learner.leave(), 3000)
  t.equal(coordinator.replicator.stats().members.length, 2, 'the learner leaves')

  const old = await startCluster({ options: { level: 2 } })
  const [first, , slow] = old.cluster.machines as [SimMachine, SimMachine, SimMachine]
  for (const machine of old.cluster.machines) {
    machine.kill()
    machine.options = { minConsensus: 1 }
  }
  stutters(200, 1000, 1000)(slow, old.cluster.start())
  t.ok(await old.cluster.run(() => first.replicator.stats().level === 4, 8000), 'a slow member does not hold the level back')
  const load = new Load(old.cluster, [first], EVERY_MS)
  t.ok(await old.cluster.run(() => isLearner(slow), 8000), 'an upgraded cluster has learners')
  load.stop()
})

tape('a member is waited for if demotion is off, or minConsensus or an older release needs it', { timeout }, async (t) => {
  // The same seed gives the same roles.
  const { followers: [{ name: c }, { name: b }] } = await startCluster()
  const setups: Record<string, SlowSetup> = {
    'demotion is off': { optionsOf: { [c]: { demotion: 'off' } } },
    'minConsensus is 2': { options: { minConsensus: 2 } },
    'it is older': { optionsOf: { [c]: { level: 3 } } },
    'the other follower is older': { optionsOf: { [b]: { level: 3 } } }
  }
  for (const [name, setup] of Object.entries(setups)) {
    const { cluster, coordinator } = await startCluster(setup)
    const fewestLive = watchLive(cluster)
    const load = new Load(cluster, [coordinator], EVERY_MS)
    const slow = cluster.machine(c)
    const endSlowdown = freezes(slow, cluster)
    await pass(cluster, 2000)
    const during = slownessOf(slow, coordinator)
    endSlowdown()
    await pass(cluster, 300)
    t.ok(fewestLive() === 3 && load.longestMs > 1900, `${name}: ${load.longestMs} ms`)
    if (name === 'it is older') continue
    t.same([during?.cause, slownessOf(slow, coordinator)?.cause], ['silent', 'process'], 'the operator sees who it is')
  }
})

tape('a majority, and minConsensus + 1 members, stay live beside two slow members', { timeout }, async (t) => {
  for (const [nodes, minConsensus, needed] of [[3, 0, 2], [5, 3, 4], [5, 1, 3]] as const) {
    for (const slowdown of [stutters(700, 1000), hasSlowDisk(250)]) {
      const { cluster, coordinator, followers } = await startCluster({ nodes, options: { minConsensus, consistency: 'strong' } })
      const fewestLive = watchLive(cluster)
      const load = new Load(cluster, [coordinator], EVERY_MS)
      for (const machine of followers.slice(0, 2)) slowdown(machine, cluster)
      await pass(cluster, 7000)
      t.ok(fewestLive() >= needed, `${fewestLive()} of ${nodes} with minConsensus ${minConsensus}`)
      if (nodes - needed === 2) t.ok(load.quantile(0.9, 5000) <= 40, `both are demoted: ${load.quantile(0.9, 5000)} ms`)
    }
  }
})

tape('nobody is demoted where all machines are starved alike, or far apart', { timeout }, async (t) => {
  const inTurn = (forMs: number, everyMs: number) => (i: number) => stutters(forMs, everyMs, i * everyMs / 3)
  const loads: Record<string, (i: number) => Slowdown> = {
    'all block together for 200 ms': () => stutters(200, 1000),
    'all block together for 2 s': () => stutters(2000, 3000),
    'all block in turn for 200 ms': inTurn(200, 1000),
    'all run for a third of the time': inTurn(60, 90),
    'all disks are slow': () => hasSlowDisk(250)
  }
  for (const [name, slowdownOf] of Object.entries(loads)) {
    const { cluster } = await startCluster()
    const { epoch } = cluster.machine('a').replicator.stats()
    const load = new Load(cluster, cluster.machines, 2 * EVERY_MS)
    for (const [i, machine] of cluster.machines.entries()) slowdownOf(i)(machine, cluster)
    await pass(cluster, 11_500)
    t.same([cluster.machine('a').replicator.stats().epoch, load.errors], [epoch, []], `${name}: no view change`)
  }
  const { cluster } = await startCluster({ delayMs: 75 })
  const load = new Load(cluster, cluster.machines, EVERY_MS)
  await pass(cluster, 5000)
  t.same([cluster.machines.flatMap(({ replicator }) => replicator.stats().slowMembers), load.errors], [[], []])
})

tape('a member that was always far away keeps its local reads, and one hiccup demotes nobody', { timeout }, async (t) => {
  const { followers: [{ name: c }, { name: b }] } = await startCluster()
  const far = await startCluster({ prepare: cluster => { hasSlowLinks(200)(cluster.machine(c), cluster) } })
  const load = new Load(far.cluster, [far.coordinator], EVERY_MS)
  await pass(far.cluster, 4000)
  t.same([demotionsIn(far.cluster), load.quantile(0.5) >= 100], [0, true])
  stutters(250, 60_000)(far.cluster.machine(b), far.cluster)
  await pass(far.cluster, 2000)
  t.equal(demotionsIn(far.cluster), 0)
})

tape('a slow start does not count as the distance of a member', { timeout }, async (t) => {
  const spared: number[] = []
  for (const seed of seedsOr(1, 8)) {
    // The first grants are slow, and later ones wait for a heartbeat.
    const ends: Array<() => void> = []
    const prepare = (cluster: SimCluster): void => { ends.push(...cluster.machines.map(machine => hasSlowLinks(180)(machine, cluster))) }
    const { cluster, coordinator, followers: [victim] } = await startCluster({ seed, prepare })
    for (const end of ends) end()
    const load = new Load(cluster, [coordinator], 20)
    await pass(cluster, 2000)
    hasSlowLinks(101)(victim, cluster)
    if (!await cluster.run(() => isLearner(victim), 4000)) spared.push(seed)
    load.stop()
  }
  t.same(spared, [], 'a member whose link gets 50 ms slower is demoted')
})
