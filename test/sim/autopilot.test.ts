/** Each rule of spec/autopilot.md, with the failure that it prevents. */
import test from 'tape'
import { runOnOne } from '../../lib/add-ons/lock/index.ts'
import { codes, ReplicatorError } from '../../lib/base/errors.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { nodeOf } from '../support/hidden.ts'
import { errorCode } from '../support/toolkit.ts'
import { DEAD_AFTER_MS, FAILURE_MS, Fleet } from './harness/fleet.ts'
import { stutters } from './harness/slowdowns.ts'

const timeout = 300_000

const membersAt = (machine: SimMachine): number => machine.replicator.stats().members.length
const waitingAt = (machine: SimMachine): string => machine.replicator.stats().waitingFor
const damageAt = (machine: SimMachine): string[] =>
  machine.replicator.stats().scrub.damage.map(({ name, state, code }) => `${name} ${state} ${code}`)
const actionsOf = (fleet: Fleet): string[] => fleet.events.splice(0).map(({ action }) => action).sort()

async function grown (seed: number, added: number): Promise<[Fleet, ...SimMachine[]]> {
  const [fleet] = await Fleet.founded(seed)
  fleet.add(added)
  await fleet.settle()
  fleet.takeActions()
  return [fleet, ...fleet.deployed]
}

test('no read sees the empty store of a set-aside', { timeout }, async t => {
  const [fleet, a] = await Fleet.founded(1)
  await fleet.cluster.until(a.db.put('k', 'v'))
  nodeOf(a.replicator).fail(new ReplicatorError(codes.corruption, 'Damaged by a test'))
  const seen = new Set<unknown>()
  t.ok(await fleet.cluster.run(() => {
    try {
      seen.add(a.db.getSync('k'))
    } catch (error) {
      seen.add((error as ReplicatorError).code)
    }
    return a.replicator.status === 'ready'
  }))
  t.deepEqual([...seen], ['LEVEL_INCOMPLETE', 'v'])
})

test('a dead member stays until enough others are live', { timeout }, async t => {
  const [fleet, a, , c] = await Fleet.founded(1)
  c.kill()
  await fleet.wait(DEAD_AFTER_MS + 2000)
  t.equal(membersAt(a), 3, 'two live members remove nobody')
  fleet.undeploy(c)
  fleet.add(1)
  t.ok(await fleet.settle(3000), 'it goes when its successor is live')
  t.deepEqual(fleet.events.map(({ action, member }) => `${action} ${member.name}`), ['join m4', 'remove m3'])
})

test('a member is dead after deadAfterMs in which the cluster has worked', { timeout }, async t => {
  const [fleet, ...machines] = await grown(2, 2)
  const [a, b, c, , e] = machines as [SimMachine, SimMachine, SimMachine, SimMachine, SimMachine]
  for (const machine of [b, c, e]) machine.kill()
  await fleet.wait(DEAD_AFTER_MS + 1000)
  for (const machine of [b, c]) fleet.start(machine)
  await fleet.wait(DEAD_AFTER_MS - 2000)
  t.equal(membersAt(a), 5, 'the outage does not count')
  t.ok(await fleet.until(() => membersAt(a) === 4, 6000), 'the time after it does')
})

test('old nodes that are killed one by one do not use up the majority', { timeout }, async t => {
  const [fleet, ...machines] = await grown(3, 3)
  const blue = machines.slice(0, 3)
  fleet.undeploy(...blue)
  blue[0]?.kill()
  blue[1]?.kill()
  await fleet.wait(4.5 * FAILURE_MS)
  blue[2]?.kill()
  t.ok(await fleet.settle(6000), fleet.describe())
})

test('old nodes leave although most of the new ones are learners', { timeout }, async t => {
  const [fleet, ...machines] = await grown(3, 3)
  const [blue, slow] = [machines.slice(0, 3), machines.slice(4)]
  const ends = slow.map(machine => stutters(300, 600)(machine, fleet.cluster))
  const learners = (): number => blue[0]?.replicator.stats().slowMembers.filter(({ learner }) => learner).length ?? 0
  t.ok(await fleet.until(() => learners() === 2, 20_000), 'two new nodes are demoted')
  for (const end of ends) end()
  fleet.undeploy(...blue)
  await fleet.terminate(blue)
  t.ok(await fleet.settle(6000), fleet.describe())
  t.deepEqual(await fleet.lost(), [])
})

test('a full shutdown removes nobody, and neither does a restart of one of three', { timeout }, async t => {
  const [fleet, a] = await grown(4, 1) as [Fleet, SimMachine]
  const closed = a.db.close()
  await fleet.wait(150)
  await fleet.terminate(fleet.deployed, 50)
  await closed
  for (const machine of fleet.deployed) fleet.start(machine)
  t.ok(await fleet.settle(), 'four start again')
  t.deepEqual(fleet.takeActions(), [])

  const two = fleet.deployed.slice(2)
  await fleet.terminate(two)
  t.equal(membersAt(a), 3, 'of two that close, one leaves')
  for (const machine of two) fleet.start(machine)
  t.ok(await fleet.settle(), 'that one comes back by itself')
  t.deepEqual(actionsOf(fleet), ['join', 'leave', 'set-aside'])
  t.deepEqual(await fleet.lost(), [])
})

test('the largest option members counts', { timeout }, async t => {
  const [fleet, a, b] = await Fleet.founded(5)
  fleet.members = 5
  fleet.add(2)
  await fleet.settle()
  await fleet.terminate([a])
  t.equal(membersAt(b), 5, 'an old node does not shrink a growing cluster')
})

test('damaged data stay while no majority works without them', { timeout }, async t => {
  const [fleet, a, b] = await Fleet.founded(6)
  b.kill()
  a.kill()
  fleet.damage(a)
  const before = a.image().store
  const errors: Error[] = []
  a.onError = error => { if ('trace' in error && error.trace !== undefined) errors.push(error) }
  fleet.start(a)
  await fleet.wait(3000)
  const { status, failure } = a.replicator.stats()
  t.deepEqual([status, failure, errors], ['notready', null, []])
  t.match(waitingAt(a), /LEVEL_LOG_CORRUPT.*until a majority of its cluster works without them.*m2/)
  t.deepEqual(fleet.takeActions(), ['m1 wait'])
  t.equal(await fleet.cluster.until(errorCode(a.db.put('k', 'v'))), 'LEVEL_TIMEOUT', 'a write does not hang')
  t.equal(await errorCode(() => a.db.getSync('k')), 'LEVEL_INCOMPLETE')
  t.deepEqual(a.image().store, before, 'nothing has changed')

  const [write, ready] = [a.db.put('held', 'v'), a.replicator.ready()]
  fleet.start(b)
  await fleet.cluster.until(Promise.all([write, ready]))
  t.deepEqual(fleet.takeActions(), ['m1 replace', 'm1 set-aside'])
  t.deepEqual(a.disk.autopilot.damaged?.store, before, 'the data are kept')
  t.deepEqual(a.replicator.stats().autopilot?.actions, { join: 0, replace: 1, remove: 0, leave: 0, wait: 1, 'set-aside': 1 })

  a.kill()
  fleet.damage(a)
  fleet.start(a)
  await fleet.wait(3000)
  t.match(waitingAt(a), /until an hour after the last damage/)
  await fleet.terminate([a])
  a.jumpClock(3_600_000)
  fleet.start(a)
  t.ok(await fleet.settle(), 'an hour later')

  a.kill()
  fleet.damage(a)
  a.jumpClock(-86_400_000)
  fleet.start(a)
  t.ok(await fleet.settle(), 'a clock that was set back by a day does not make it wait for a day')
})

test('another cluster does not displace the last copy', { timeout }, async t => {
  const [fleet, a, b, c] = await Fleet.founded(7)
  for (const machine of [a, b, c]) machine.kill()
  fleet.deploy([])
  fleet.add(3)
  await fleet.settle()
  fleet.damage(a)
  fleet.start(a)
  await fleet.wait(3000)
  t.deepEqual(fleet.takeActions(), ['m1 wait'])
})

test('with two of three disks lost, the nodes wait for a person, and say so', { timeout }, async t => {
  const [fleet, a, b, c] = await Fleet.founded(8)
  for (const machine of [b, c]) machine.kill()
  for (const machine of [b, c]) {
    machine.wipe()
    fleet.start(machine)
  }
  await fleet.wait(DEAD_AFTER_MS + 1000)
  for (const machine of [a, b, c]) t.match(waitingAt(machine), /data of m2, m3 are lost.*call recover\(\) on m1$/)
  t.deepEqual(fleet.takeActions(), ['m1 wait', 'm2 wait', 'm3 wait'])
  t.equal(fleet.clusterIds.size, 1)
  await fleet.cluster.until(a.recover(['m1']))
  t.ok(await fleet.settle(), 'after recover(), the others join')
  t.deepEqual(await fleet.lost(), [])
})

test('two damaged nodes follow the third after recover()', { timeout }, async t => {
  const [fleet, a, b, c] = await Fleet.founded(16)
  for (const machine of [b, c]) machine.kill()
  for (const machine of [b, c]) {
    fleet.damage(machine)
    fleet.start(machine)
  }
  await fleet.wait(3000)
  t.deepEqual(fleet.takeActions(), ['m2 wait', 'm3 wait'])
  await fleet.cluster.until(a.recover(['m1']))
  t.ok(await fleet.settle(), fleet.describe())
  t.deepEqual(await fleet.lost(), [])
})

test('an existing cluster turns autopilot on, one node at a time, and rises to level 4', { timeout }, async t => {
  const fleet = new Fleet(17)
  const names = ['a', 'b', 'c']
  fleet.deploy(names.map(name => fleet.cluster.addMachine(name, names, { level: 3 })))
  fleet.cluster.start()
  for (const machine of fleet.deployed) {
    await fleet.settle()
    await fleet.terminate([machine])
    machine.options = {}
    fleet.start(machine)
  }
  await fleet.settle()
  const [a, b] = fleet.deployed as [SimMachine, SimMachine]
  fleet.add(1)
  await fleet.settle()
  fleet.undeploy(a)
  await fleet.terminate([a])
  t.deepEqual([fleet.takeActions(), b.replicator.stats().level], [['a leave', 'm1 join'], 4])
  t.deepEqual(await fleet.lost(), [])
})

test('a failure that a copy would not cure is left to a person', { timeout }, async t => {
  const [fleet, a] = await Fleet.founded(9)
  a.kill()
  a.options = { schema: { newest: 3, oldest: 2 } }
  fleet.start(a)
  await fleet.wait(1000)
  t.equal(a.replicator.stats().failure?.code, 'LEVEL_UPGRADE_NEEDED')
  t.deepEqual(fleet.takeActions(), [])
})

test('a node that a person has removed stays out', { timeout }, async t => {
  const [fleet, ...machines] = await grown(10, 3)
  const [a, , , d, e, f] = machines as [SimMachine, SimMachine, SimMachine, SimMachine, SimMachine, SimMachine]
  for (const machine of [e, f]) machine.kill()
  fleet.damage(f)
  fleet.undeploy(d, e, f)
  await fleet.cluster.until(Promise.all(['m4', 'm5', 'm6'].map(name => a.removePeer(name))))
  await fleet.wait(1000)
  t.equal(d.replicator.stats().failure?.code, 'LEVEL_REMOVED', 'one that was running')
  await fleet.terminate([d, ...fleet.deployed])
  for (const machine of machines) fleet.start(machine)
  await fleet.wait(3000)
  for (const machine of [d, e]) {
    const { status, failure } = machine.replicator.stats()
    t.deepEqual([status, failure?.code], ['failed', 'LEVEL_REMOVED'], `${machine.name}, after a restart of all`)
  }
  t.equal(f.replicator.stats().failure?.code, 'LEVEL_LOG_CORRUPT', 'also one that cannot read its store')
  t.equal(await fleet.cluster.until(errorCode(e.db.put('k', 'v'))), 'LEVEL_REMOVED')
  t.deepEqual(fleet.takeActions(), [])
})

test('two nodes with one name do not replace each other in turn', { timeout }, async t => {
  const [fleet, a, b, c] = await Fleet.founded(11)
  const [twin] = fleet.add(1, { name: 'm1' }) as [SimMachine]
  await fleet.wait(3000)
  t.match(waitingAt(twin), /another node with this name is a member, and answers/)
  fleet.separate([a], [b, c, twin])
  t.ok(await fleet.until(() => twin.replicator.status === 'ready'), 'the twin takes the place of a silent member')
  fleet.cluster.heal()
  await fleet.wait(DEAD_AFTER_MS + 2000)
  t.match(waitingAt(a), /another node has taken its name/)
  t.deepEqual(fleet.takeActions(), ['m1 wait', 'm4 replace', 'm4 wait'])
  fleet.undeploy(twin)
  twin.kill()
  await fleet.wait(DEAD_AFTER_MS - 1000)
  t.notOk(a.disk.autopilot.removed, 'a restart of the twin would change nothing')
  t.ok(await fleet.settle(), 'when the twin is gone, the first node returns')
})

test('empty nodes found no cluster while a listed address does not answer', { timeout }, async t => {
  for (const isListed of [false, true]) {
    const [fleet, ...blue] = await Fleet.founded(12)
    const green = fleet.add(3)
    for (const machine of isListed ? green : []) {
      machine.kill()
      machine.discovery = []
      machine.peers = ['m1', ...green.map(({ name }) => name)]
      fleet.start(machine)
    }
    fleet.separate(blue, green)
    await fleet.wait(isListed ? 12_000 : 2000)
    fleet.cluster.heal()
    t.ok(await fleet.settle(10_000), isListed ? 'in peers' : 'in the DNS')
    t.equal(fleet.clusterIds.size, 1)
  }
})

test('nodes that have known a cluster found none', { timeout }, async t => {
  const [fleet, ...machines] = await Fleet.founded(13)
  for (const machine of machines) machine.kill()
  for (const machine of machines) {
    machine.restore({ ...machine.image(), store: [], files: [] })
    fleet.start(machine)
  }
  await fleet.wait(2000)
  t.deepEqual(machines.map(({ replicator }) => replicator.stats().cluster), ['', '', ''])
  t.match(waitingAt(machines[0]), /has known a cluster, and founds none/)
  t.equal(await errorCode(() => machines[0].db.getSync('key 1')), 'LEVEL_INCOMPLETE', 'an empty store is no state')
})

test('a process may die at any moment of setting data aside', { timeout }, async t => {
  const [fleet, a] = await Fleet.founded(14)
  t.ok(await fleet.until(() => a.disk.autopilot.state != null), 'it has stored the name of its cluster')
  a.kill()
  fleet.damage(a)
  const { store } = a.image()
  // Each start gets further than the one before.
  for (let ms = 0; a.disk.autopilot.moving == null; ms += 3) {
    if (ms > 1000) throw new Error('No start begins to move the data')
    fleet.start(a)
    await fleet.wait(100 + ms)
    a.kill()
  }
  for (let ms = 0; ms < 30; ms += 3) {
    fleet.start(a)
    await fleet.wait(ms)
    a.cutPower()
  }
  fleet.start(a)
  t.ok(await fleet.settle())
  t.deepEqual(a.disk.autopilot.damaged?.store, store)
  t.deepEqual(await fleet.lost(), [])
  t.ok(fleet.takeActions().includes('m1 set-aside'), 'a start that finishes the move reports it')
  t.deepEqual(fleet.deployed.map(damageAt), Array(3).fill(['m1 set-aside LEVEL_LOG_CORRUPT']), 'once, with its cause')
  t.equal(typeof a.disk.autopilot.state?.repairedAt, 'number', 'the hourly limit knows of it')
})

test('every member reports a set-aside, until it is acknowledged or 30 days old', { timeout }, async t => {
  const [fleet, a, b, c] = await Fleet.founded(18)
  const assertReports = async (expected: string[], when: string): Promise<void> => {
    await fleet.settle()
    await fleet.wait(100)
    t.deepEqual([a, b, c].map(damageAt), [expected, expected, expected], when)
  }
  const damage = (machine: SimMachine): void => {
    nodeOf(machine.replicator).fail(new ReplicatorError(codes.corruption, 'A block is bad. Do something'))
  }
  damage(a)
  await fleet.wait(50)
  t.deepEqual(damageAt(b), ['m1 stopped LEVEL_CORRUPTION'])
  await assertReports(['m1 set-aside LEVEL_CORRUPTION'], 'after the repair')
  for (const machine of [a, b, c]) machine.cutPower()
  for (const machine of [a, b, c]) fleet.start(machine)
  await assertReports(['m1 set-aside LEVEL_CORRUPTION'], 'after a power cut')
  const { complete, damage: [report] } = await fleet.cluster.until(c.replicator.scrub())
  t.deepEqual([complete, report?.name, report?.cause], [true, 'm1', 'A block is bad'], 'in the result of a scrub')

  t.equal(await fleet.cluster.until(b.replicator.acknowledgeDamage()), 0, 'another node cannot end it')
  fleet.separate([c], [a, b])
  await fleet.wait(3 * FAILURE_MS)
  t.equal(await fleet.cluster.until(a.replicator.acknowledgeDamage()), 1)
  fleet.cluster.heal()
  await assertReports([], 'it ends also on a member that was away')
  a.cutPower()
  fleet.start(a)
  await assertReports([], 'for good')

  damage(b)
  await assertReports(['m2 set-aside LEVEL_CORRUPTION'], 'the next one')
  for (const machine of [a, b, c]) machine.jumpClock(30 * 86_400_000)
  await assertReports([], 'after 30 days')
})

test('a node that starts on an earlier identity of its name is as quick as an empty one', { timeout }, async t => {
  for (const isDamaged of [false, true]) {
    const [fleet, a] = await Fleet.founded(19)
    a.kill()
    if (isDamaged) fleet.damage(a)
    const earlier = a.image()
    a.wipe()
    fleet.start(a)
    await fleet.settle()
    a.kill()
    a.restore(earlier)
    fleet.start(a)
    t.ok(await fleet.settle(DEAD_AFTER_MS / 2), fleet.describe())
    t.deepEqual(await fleet.lost(), [])
  }
})

test('a damaged node whose state file is damaged too is known by its name', { timeout }, async t => {
  const [fleet, a] = await Fleet.founded(20)
  a.kill()
  fleet.damage(a)
  a.restore({ ...a.image(), autopilot: { state: { cluster: '', id: '', repairedAt: null, expulsions: [] } } })
  a.options = { name: 'stranger' }
  fleet.start(a)
  await fleet.wait(3000)
  t.deepEqual(fleet.takeActions(), ['m1 wait'], 'a cluster without that name is no evidence')
  a.kill()
  a.options = {}
  fleet.start(a)
  t.ok(await fleet.settle(DEAD_AFTER_MS / 2), fleet.describe())
})

test('sublevels, feeds, tasks and locks go on when the node restarts', { timeout }, async t => {
  const [fleet, a, ...others] = await grown(15, 1) as [Fleet, SimMachine, ...SimMachine[]]
  const { db, replicator, process } = a
  const sublevel = db.sublevel('sub')
  const seen = new Set<string>()
  let [turns, ended, closed] = [0, 0, 0]
  const onEnd = (): void => { ended++ }
  replicator.on('closed', () => { closed++ })
  ;(async () => {
    for await (const item of replicator.changes<string, string>()) {
      for (const [key] of item.entries ?? []) seen.add(key)
      for (const { key } of item.changes ?? []) seen.add(key)
    }
  })().then(onEnd, onEnd)
  const untilAborted = (signal: AbortSignal): Promise<unknown> =>
    new Promise(resolve => { signal.addEventListener('abort', resolve) })
  replicator.task(untilAborted).then(onEnd, onEnd)
  runOnOne(replicator, 'job', signal => { turns++; return untilAborted(signal) }).then(onEnd, onEnd)
  await fleet.until(() => turns === 1)
  const { id } = replicator.stats()

  fleet.separate([a], others)
  await fleet.until(() => membersAt(others[0] as SimMachine) === 3)
  fleet.cluster.heal()
  t.ok(await fleet.settle())
  t.deepEqual(actionsOf(fleet), ['join', 'remove', 'set-aside'])
  t.ok(a.process === process && replicator.stats().id !== id, 'a new node in the same process')
  t.ok(await fleet.until(() => turns === 2), 'the lock is taken again')
  await fleet.cluster.until(sublevel.put('k', 'v'))
  await fleet.wait(100)
  t.deepEqual([...fleet.acknowledged, '!sub!k'].filter(key => !seen.has(key)), [], 'the feed has missed nothing')
  t.deepEqual({ ended, closed }, { ended: 0, closed: 0 })
  await fleet.terminate([a])
  t.equal(ended, 3, 'a shutdown ends them')
})
