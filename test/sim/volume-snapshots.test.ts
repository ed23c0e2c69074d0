/** Members that are restored from snapshots of different moments, and the steps of docs/backup.md for them. */
import test from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'

const timeout = 300_000
const REMEDY = /delete nothing.*recover from the latest snapshot alone/
const AHEAD = /has committed writes that the coordinator lacks/
/** Whose snapshots are taken, in this order: 0 is the first coordinator. */
const orders = [[0, 1], [1, 0], [1, 2], [0, 1, 2], [1, 0, 2], [1, 2, 0]]
/** Each 24 seeds have each order with and without autopilot, and with and without a failover between the snapshots. */

const waitingOf = (machine: SimMachine): string => machine.up ? machine.replicator.stats().waitingFor : ''
const isReady = (machine: SimMachine): boolean => machine.replicator.status === 'ready'

test('restored members get ready or name the remedy, and that leads to the latest data', { timeout }, async t => {
  let refusals = 0
  for (const seed of seedsOr(0, 23)) {
    const [hasAutopilot, hasFailover] = [6, 12].map(period => Math.floor(seed / period) % 2 === 0)
    const cluster = new SimCluster({ seed, replicator: hasAutopilot ? { autopilot: { members: 3 } } : { minConsensus: 1 } })
    const { machines, world: { random } } = cluster
    let falseAlarm = ''
    const runHealthy = async (done: () => boolean, limitMs?: number): Promise<boolean> => await cluster.run(() => {
      falseAlarm ||= machines.map(waitingOf).find(text => REMEDY.test(text)) ?? ''
      return done()
    }, limitMs)
    const isWhole = (): boolean => cluster.ready && machines.every(({ replicator }) => replicator.stats().live.length === 3)
    cluster.start()
    await runHealthy(isWhole)
    const coordinator = machines.find(({ replicator }) => replicator.stats().isCoordinator)!
    const roles = [coordinator, ...machines.filter(machine => machine !== coordinator)]

    let acknowledged = 0
    const snapshots = []
    for (const machine of orders[seed % orders.length]!.map(i => roles[i]!)) {
      if (hasFailover && snapshots.length === 1) {
        coordinator.kill()
        await runHealthy(() => false, random.below(2000))
        coordinator.start()
        await runHealthy(isWhole)
      }
      for (let i = random.below(5); i >= 0; i--) await cluster.until(machine.db.put(`key${++acknowledged}`, 'x'))
      // Some snapshots are of an idle node, and some in the middle of a write.
      const pending = machine.db.put('pending', 'x')
      await runHealthy(() => false, random.chance(0.5) ? 500 : random.below(4))
      snapshots.push({ machine, image: machine.image() })
      await cluster.until(pending)
    }
    const latest = snapshots.at(-1)!
    const hasAll = async (machine: SimMachine): Promise<boolean> =>
      (await cluster.until(machine.db.keys({ gte: 'key', lt: 'kez' }).all())).length === acknowledged

    for (const machine of machines) machine.kill()
    for (const { machine, image } of snapshots) {
      machine.restore(image)
      machine.start()
    }
    const restored = snapshots.map(({ machine }) => machine)
    // Members that get ready may have gone on from an earlier snapshot, as the manual says.
    if (!await cluster.run(() => restored.every(isReady), 10_000)) {
      const said = restored.map(waitingOf)
      t.ok(said.some(text => REMEDY.test(text)), `seed ${seed}: ${said.join(' / ')}`)
      if (restored.length === 2 && said.some(text => AHEAD.test(text))) {
        refusals++
        t.deepEqual(said.map(text => AHEAD.exec(text) && text.startsWith('this node')), [false, true], 'both name the later one')
      }
    }

    for (const machine of machines) {
      machine.kill()
      machine.wipe()
    }
    latest.machine.restore(latest.image)
    latest.machine.start()
    await runHealthy(() => false, 1000)
    await cluster.until(latest.machine.recover([latest.machine.name]))
    cluster.start()
    t.ok(await runHealthy(isWhole), `seed ${seed}: the steps lead to three live members`)
    await cluster.until(machines[0]!.db.put('after', 'x'))
    for (const machine of machines) t.ok(await hasAll(machine), `${machine.name} has all acknowledged writes`)
    t.equal(falseAlarm, '', 'no start, failover or recovery names the remedy')
    for (const machine of machines) machine.kill()
  }
  if (hasDefaultSeeds) t.ok(refusals > 0, 'some member has refused its coordinator')
})
