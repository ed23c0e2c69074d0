/** Clones of running members: see "Identity" in spec/wire.md. */
import test from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { cloneOf, testCopyOf } from './harness/clones.ts'
import { DEAD_AFTER_MS, Fleet } from './harness/fleet.ts'
import { seedsOr } from '../support/seeds.ts'

const timeout = 120_000

const idOf = (machine: SimMachine): string => machine.replicator.stats().id
const isReady = (machine: SimMachine): boolean => machine.replicator.status === 'ready'
const failureOf = (machine: SimMachine): unknown => machine.replicator.stats().failure?.code

/** Three members without autopilot, and a machine that is down and has an image of the running `c`. */
async function withImage (seed: number): Promise<[SimCluster, SimMachine, SimMachine, SimMachine, SimMachine]> {
  const cluster = new SimCluster({ seed, replicator: { minConsensus: 1, failureTimeoutMs: 5000 } }).start()
  await cluster.run(() => cluster.ready)
  await cluster.run(() => false, 500)
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  const clone = cluster.addMachine('clone', ['a', 'b'])
  clone.restore(c.image())
  await cluster.until(a.db.put('after the image', 'paid'))
  return [cluster, a, b, c, clone]
}

test('a clone stops, and its original goes on, also after a restart', { timeout }, async t => {
  for (const factor of [1, 300]) {
    const [cluster, a, b, c, clone] = await withImage(1)
    for (const other of [a, b]) cluster.slow(other, c, factor)
    clone.start()
    await cluster.run(() => false, 3000)
    t.deepEqual([failureOf(clone), isReady(c)], ['LEVEL_STALE_IDENTITY', true], `links ${factor} times as slow`)
    c.kill()
    c.start()
    t.ok(await cluster.run(() => isReady(c), 10_000))
    t.equal(await cluster.until(c.db.get('after the image')), 'paid')
  }
})

test('a member that has met the clone first takes the original back', { timeout }, async t => {
  for (const seed of seedsOr(1, 4)) {
    const [cluster, a, b, c, clone] = await withImage(seed)
    for (const [x, y] of [[a, c], [b, clone]] as const) cluster.cut(x, y)
    a.kill()
    a.start()
    clone.start()
    await cluster.run(() => a.replicator.trace().some(event => event.event === 'up' && event.start === 2))
    cluster.heal()
    await cluster.run(() => false, 15_000)
    t.deepEqual([failureOf(clone), failureOf(c), a.replicator.stats().live.length], ['LEVEL_STALE_IDENTITY', undefined, 3])
  }
})

test('a restart after a power cut does not wait for its half-open connections to time out', { timeout }, async t => {
  for (const [how, limitMs] of [['in place', 100], ['elsewhere', 600]] as const) {
    const [cluster, , , c, other] = await withImage(2)
    c.cutPower()
    other.restore(c.image())
    const machine = how === 'in place' ? c : other
    machine.start()
    const sessions = (): number => machine.replicator.trace().filter(({ event }) => event === 'up').length
    t.ok(await cluster.run(() => sessions() === 2, limitMs), how)
    t.ok(await cluster.run(() => isReady(machine), 5000))
  }
})

test('under autopilot, a clone joins as a new node', { timeout }, async t => {
  // One of them is the coordinator.
  for (const index of [0, 1, 2]) {
    const [fleet] = await Fleet.founded(1)
    const original = fleet.deployed[index] as SimMachine
    const id = idOf(original)
    fleet.takeActions()
    const clone = cloneOf(fleet, original)
    fleet.deploy([...fleet.deployed, clone])
    fleet.start(clone)
    t.ok(await fleet.settle(5000))
    t.deepEqual(fleet.takeActions(), [`${clone.name} join`, `${clone.name} set-aside`])
    t.equal(idOf(original), id)
    t.deepEqual(await fleet.lost(), [])
  }
})

test('a clone with the name of its original waits, also while that restarts', { timeout }, async t => {
  const [fleet, , , c] = await Fleet.founded(2)
  const id = idOf(c)
  const clone = cloneOf(fleet, c)
  clone.options = { ...clone.options, name: c.name }
  fleet.start(clone)
  await fleet.wait(4000)
  t.match(clone.replicator.stats().waitingFor, /LEVEL_STALE_IDENTITY.*its name/)
  c.kill()
  await fleet.wait(DEAD_AFTER_MS / 2)
  fleet.start(c)
  t.ok(await fleet.settle(5000))
  t.equal(idOf(c), id)
})

test('clones that list only one another leave the originals alone, also one that is down', { timeout }, async t => {
  const [fleet, , , c] = await Fleet.founded(3)
  await fleet.wait(1000)
  const ids = fleet.deployed.map(idOf)
  const clones = testCopyOf(fleet).reverse()
  c.kill()
  for (const clone of clones) {
    clone.start()
    await fleet.wait(1000)
  }
  t.ok(clones.every(isReady), 'they work as a cluster of their own')
  for (const clone of clones) {
    clone.kill()
    clone.start()
  }
  await fleet.wait(1000)
  fleet.start(c)
  t.ok(await fleet.settle(5000))
  t.deepEqual(fleet.deployed.map(idOf), ids)
  t.deepEqual(await fleet.lost(), [])
})

test('a member that has moved, and lists only new addresses, finds its cluster', { timeout }, async t => {
  for (const restartAfterMs of [null, 1000, 5000]) {
    const [cluster, a, , c, moved] = await withImage(5)
    c.kill()
    moved.restore(c.image())
    moved.peers = ['new1', 'new2']
    moved.start()
    if (restartAfterMs !== null) {
      await cluster.run(() => false, restartAfterMs)
      moved.kill()
      moved.start()
    }
    t.ok(await cluster.run(() => isReady(moved), 12_000), `with a restart after ${restartAfterMs} ms`)
    t.equal(await cluster.until(moved.db.get('after the image')), 'paid')
    await cluster.run(() => false, 1000)
    t.deepEqual(a.replicator.stats().peers.map(({ live }) => live), [true, true], 'the probe has left')
  }
})

test('two of five that move together find the others, also after they have met and restarted', { timeout }, async t => {
  const cluster = new SimCluster({ seed: 6, names: [...'abcde'], replicator: { minConsensus: 2 } }).start()
  await cluster.run(() => cluster.ready)
  await cluster.run(() => false, 500)
  const moved = cluster.machines.slice(0, 2).map((old, i) => {
    old.kill()
    const machine = cluster.addMachine(`new${i}`, [`new${1 - i}`])
    machine.restore(old.image())
    return machine
  })
  for (const machine of moved) machine.start()
  await cluster.run(() => false, 2000)
  for (const machine of moved) {
    machine.kill()
    machine.start()
  }
  t.ok(await cluster.run(() => moved.every(isReady), 15_000))
})

test('a lone copy that has found its original running never takes its place', { timeout }, async t => {
  const [cluster, a, , c, copy] = await withImage(7)
  copy.peers = ['new1', 'new2']
  copy.start()
  await cluster.run(() => false, 5000)
  c.kill()
  await cluster.run(() => false, 15_000)
  copy.kill()
  copy.start()
  await cluster.run(() => false, 15_000)
  t.deepEqual([copy.replicator.status, a.replicator.stats().live.length], ['notready', 2])
  c.start()
  t.ok(await cluster.run(() => isReady(c), 10_000))
})

test('a lone copy stays out while a member has a session with its original, or that restarts', { timeout }, async t => {
  const [cluster, a, b, c, copy] = await withImage(8)
  copy.peers = ['new1', 'new2']
  for (const other of [a, copy]) cluster.cut(other, c)
  copy.start()
  await cluster.run(() => false, 20_000)
  c.kill()
  await cluster.run(() => false, 4000)
  t.notOk([a, b].some(({ replicator }) => replicator.trace().some(event => event.event === 'up' && event.start === 2)))
  cluster.heal()
  c.start()
  await cluster.run(() => false, 20_000)
  t.deepEqual([copy.replicator.status, failureOf(copy), isReady(c)], ['notready', undefined, true])
})

test('copies that have a majority stay apart, however long an original is down', { timeout }, async t => {
  const [fleet, , , c] = await Fleet.founded(9)
  await fleet.wait(1000)
  const clones = testCopyOf(fleet).reverse()
  c.kill()
  for (const clone of clones) {
    clone.start()
    await fleet.wait(5000)
  }
  await fleet.wait(20_000)
  const hosts = clones.flatMap(({ replicator }) => replicator.stats().peers.map(({ address }) => address?.host))
  t.deepEqual(new Set(hosts), new Set(clones.map(({ name }) => name)))
  t.ok(clones.every(isReady))
})

test('clones that the originals dial do not stop them', { timeout }, async t => {
  const [fleet] = await Fleet.founded(4)
  await fleet.wait(1000)
  const [originals, ids] = [fleet.deployed, fleet.deployed.map(idOf)]
  const clones = testCopyOf(fleet)
  for (const clone of clones) clone.start()
  await fleet.until(() => clones.every(isReady))
  for (const original of originals) for (const { name } of clones) original.replicator.addPeer(`${name}:1`)
  await fleet.wait(3000)
  t.ok(fleet.isSettled)
  t.deepEqual(originals.map(idOf), ids)
})
