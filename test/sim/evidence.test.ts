/** What autopilot must hear before it founds a cluster, or takes a member out. See spec/evidence.md. */
import test from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { errorCode } from '../support/toolkit.ts'
import { dnsFailures, Fleet } from './harness/fleet.ts'

const timeout = 300_000

const waitingAt = (machine: SimMachine): string => machine.replicator.stats().waitingFor

test('green founds no cluster while the name of blue fails', { timeout }, async t => {
  for (const [i, failure] of dnsFailures.entries()) {
    const [fleet] = await Fleet.founded(i + 1)
    fleet.failDns('service', failure)
    fleet.dnsNames.push('green')
    const [green] = fleet.add(3) as [SimMachine]
    await fleet.wait(2000)
    t.match(waitingAt(green), /^waiting for all listed nodes: service/, failure)
    fleet.failDns('service', null)
    t.ok(await fleet.settle(), 'green joins')
    t.equal(fleet.clusterIds.size, 1)
  }
})

test('a first cluster does without a name that DNS has denied for 30 s, and with no other', { timeout }, async t => {
  for (const [i, failure] of dnsFailures.entries()) {
    const fleet = new Fleet(i + 1)
    // The second of a fleet's names is one with SRV records.
    fleet.dnsNames.push('unused', 'green')
    fleet.failDns('unused', failure)
    fleet.add(3)
    t.notOk(await fleet.settle(29_000), `${failure}: not at once`)
    t.equal(await fleet.settle(6000), ['ENOTFOUND', 'ENODATA', 'empty'].includes(failure), 'only after denials')
  }
})

test('a failed lookup breaks a series of denials', { timeout }, async t => {
  const fleet = new Fleet(1)
  fleet.dnsNames.push('green')
  fleet.add(3)
  await fleet.wait(2000)
  fleet.failDns('service', 'ESERVFAIL')
  await fleet.wait(3000)
  fleet.failDns('service', null)
  t.notOk(await fleet.settle(30_000))
  t.ok(await fleet.settle())
})

/** Cuts off `old`, and starts an empty machine with its name. */
function startNamesake (fleet: Fleet, old: SimMachine): SimMachine {
  fleet.undeploy(old)
  const [twin] = fleet.add(1, { name: old.name }) as [SimMachine]
  fleet.separate([old], fleet.deployed)
  return twin
}

test('members keep their leases where each write needs all, so a namesake is safe', { timeout }, async t => {
  const [fleet, a, , c] = await Fleet.founded(1)
  fleet.members = 5
  await fleet.roll(fleet.deployed)
  startNamesake(fleet, c)
  t.ok(await fleet.settle(), 'it needs no operator')
  await fleet.cluster.until(a.db.put('k', 'v'))
  t.equal(await fleet.cluster.until(errorCode(c.db.get('k'))), 'LEVEL_TIMEOUT', 'the old member does not read')
})

test('only an operator declares a member of a lease-free view dead', { timeout }, async t => {
  // Members at level 3 do not hear that the namesake has autopilot.
  for (const options of [{}, { level: 3 }]) {
    const fleet = new Fleet(2)
    const names = ['a', 'b', 'c']
    const machines = names.map(name => fleet.cluster.addMachine(name, names, options))
    const [a, , c] = machines as [SimMachine, SimMachine, SimMachine]
    fleet.manual = machines
    fleet.deploy(machines)
    for (const machine of machines) fleet.start(machine)
    await fleet.settle()
    const twin = startNamesake(fleet, c)
    t.notOk(await fleet.settle(15_000), 'the namesake waits')
    t.match(waitingAt(twin), /may still serve reads.*remove it with force/)
    c.kill()
    await fleet.cluster.until(a.removePeer('c', { force: true }))
    t.ok(await fleet.settle(), 'it joins after that')
    t.deepEqual(await fleet.lost(), [])
  }
})

test('a member that answers to any other keeps its place', { timeout }, async t => {
  const fleet = new Fleet(3)
  // Otherwise, the member that hears both would take over.
  const machines = fleet.add(3, { coordinator: 'fixed' }) as [SimMachine, ...SimMachine[]]
  t.ok(await fleet.settle())
  const { coordinator } = machines[0].replicator.stats()
  const leader = machines.find(({ replicator }) => replicator.stats().id === coordinator?.id) as SimMachine
  const [old, other] = machines.filter(machine => machine !== leader) as [SimMachine, SimMachine]
  const [twin] = fleet.add(1, { name: old.name }) as [SimMachine]
  fleet.separate([old], [twin])
  await fleet.wait(500)
  fleet.separate([old], [leader])
  await fleet.wait(10_000)
  t.deepEqual(other.replicator.stats().coordinator, coordinator, 'the coordinator does not hear it')
  t.match(waitingAt(twin), /is a member, and answers/)
  fleet.undeploy(old)
  old.kill()
  t.ok(await fleet.settle(), 'the namesake takes its place when it has stopped')
})

test('shrinking copies no node again', { timeout }, async t => {
  for (const [size, restarted] of [[5, 5], [4, 3]] as const) {
    const fleet = new Fleet(size + restarted)
    fleet.members = size
    const machines = fleet.add(size)
    await fleet.settle()
    fleet.members = 3
    await fleet.roll(machines.slice(0, restarted))
    t.deepEqual(fleet.takeActions(), [], `${restarted} of ${size} restart with the lower number`)
    const surplus = restarted === size ? machines.slice(0, 2) : machines.slice(3)
    fleet.undeploy(...surplus)
    await fleet.terminate(surplus, 0)
    t.ok(await fleet.settle(1000), 'the surplus leaves as it closes')
  }
})
