/**
 * Random deployments under autopilot, with and without faults. `DEPLOYMENT_SEEDS=first-last` runs other seeds.
 * A new kind of trouble is an entry in `steps` or `faults`, and a new invariant one in `checks`.
 */
import test from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { scaled } from '../support/tier.ts'
import { DEAD_AFTER_MS, Fleet } from './harness/fleet.ts'

const STEPS = 3
/** Without faults, no step but a full shutdown pauses writes for longer. */
const PAUSE_MS = 1500

type Step = (fleet: Fleet, random: Random, settle: () => Promise<void>) => Promise<void>
type Fault = (fleet: Fleet, random: Random) => void
type Check = (fleet: Fleet) => Promise<string | null> | string | null

/** Damage is repaired once an hour. */
function pickUnrepaired (fleet: Fleet, random: Random): SimMachine | null {
  const machines = fleet.deployed.filter(({ disk }) => disk.autopilot.state?.repairedAt == null)
  return machines.length === 0 ? null : random.pick(machines)
}

/** Each begins in a settled cluster. */
const steps: Record<string, Step> = {
  async lose (fleet, random) {
    const machine = random.pick(fleet.deployed)
    machine.kill()
    machine.wipe()
    await fleet.wait(random.below(2000))
    fleet.start(machine)
  },
  async replace (fleet, random) {
    const machine = random.pick(fleet.deployed)
    fleet.undeploy(machine)
    machine.kill()
    machine.wipe()
    await fleet.wait(random.below(2000))
    fleet.add(1)
  },
  async surge (fleet, random, settle) {
    const old = random.pick(fleet.deployed)
    fleet.add(1)
    await settle()
    fleet.undeploy(old)
    await fleet.terminate([old])
  },
  async blueGreen (fleet, random, settle) {
    const blue = fleet.deployed
    // The network may let the new machines in only a moment later.
    fleet.separate(fleet.add(fleet.members), blue)
    await fleet.wait(random.below(1000))
    fleet.cluster.heal()
    await settle()
    fleet.undeploy(...blue)
    await fleet.terminate(blue)
  },
  async restart (fleet, random) {
    const machine = random.pick(fleet.deployed)
    await fleet.terminate([machine])
    fleet.start(machine)
  },
  async damage (fleet, random) {
    const machine = pickUnrepaired(fleet, random)
    if (machine === null) return
    machine.kill()
    fleet.damage(machine)
    fleet.start(machine)
  },
  async rollBack (fleet, random, settle) {
    const machine = pickUnrepaired(fleet, random)
    if (machine === null) return
    machine.kill()
    const image = machine.image()
    fleet.start(machine)
    await settle()
    await fleet.wait(100)
    await settle()
    machine.kill()
    machine.restore(image)
    fleet.start(machine)
  },
  async scale (fleet, _, settle) {
    const old = fleet.deployed
    fleet.members = fleet.members === 3 ? 5 : 3
    if (fleet.members === 5) fleet.add(2)
    for (const machine of old.slice(0, 3)) {
      await settle()
      await fleet.terminate([machine])
      fleet.start(machine)
    }
    await settle()
    fleet.undeploy(...old.slice(3))
    await fleet.terminate(old.slice(3))
  },
  async stopAll (fleet, random) {
    await fleet.terminate(fleet.deployed)
    for (const machine of fleet.deployed) {
      await fleet.wait(random.below(DEAD_AFTER_MS))
      fleet.start(machine)
    }
  }
}

/** Each may strike at any moment of a step, and ends by itself. */
const faults: Record<string, Fault> = {
  partition (fleet, random) {
    const { cluster, cluster: { machines, world } } = fleet
    const side = machines.filter(() => random.chance(0.4))
    fleet.separate(side, machines.filter(machine => !side.includes(machine)))
    world.schedule(random.skewed(100, 2 * DEAD_AFTER_MS), 'heals', () => { cluster.heal() })
  },
  crash (fleet, random) {
    const machine = random.pick(fleet.deployed)
    if (!machine.up) return
    if (random.chance(0.5)) machine.kill()
    else machine.cutPower()
    fleet.cluster.world.schedule(random.skewed(10, 2 * DEAD_AFTER_MS), 'restarts', () => {
      if (fleet.deployed.includes(machine)) fleet.start(machine)
    })
  }
}

/** What must hold at the end of a run. Each returns what is wrong, or null. */
const checks: readonly Check[] = [
  fleet => fleet.deployed.length === fleet.members && fleet.isSettled ? null : fleet.describe(),
  fleet => fleet.clusterIds.size === 1 ? null : `${fleet.clusterIds.size} clusters`,
  fleet => fleet.fewestMembers >= 3 ? null : `a view had ${fleet.fewestMembers} members`,
  async fleet => {
    const lost = await fleet.lost()
    return lost.length === 0 && fleet.acknowledged.length > 0 ? null : `lost ${lost.slice(0, 3).join()}`
  }
]

/** Draws faults, a few seconds apart. Returns a function that ends them. */
function startFaults (fleet: Fleet, random: Random): () => void {
  const { world } = fleet.cluster
  let isActive = true
  const next = (): void => {
    // Most steps are over within a second, so faults come in bursts.
    world.schedule(random.chance(0.6) ? random.below(700) : random.below(25_000), 'fault', () => {
      if (!isActive) return
      random.pick(Object.values(faults))(fleet, random)
      next()
    })
  }
  next()
  return () => { isActive = false }
}

/** Returns what went wrong. */
async function runSeed (seed: number, reached: Set<string>): Promise<string[]> {
  const random = new Random(seed)
  const hasFaults = seed % 4 !== 0
  const [fleet] = await Fleet.founded(seed)
  const problems: string[] = []
  let stopFaults = (): void => {}

  const settle = async (): Promise<void> => {
    if (await fleet.settle(hasFaults ? 5000 : 60_000)) return
    stopFaults()
    if (await fleet.settle()) return
    // Old nodes that were stopped during a fault may not have left: their disks are kept for this.
    const old = fleet.cluster.machines.filter(machine => !fleet.deployed.includes(machine) && machine.disk.size > 0)
    if (!hasFaults || old.length === 0) throw new Error(fleet.describe())
    reached.add('revival')
    fleet.deploy([...fleet.deployed, ...old])
    for (const machine of old) fleet.start(machine)
    await fleet.settle()
    fleet.undeploy(...old)
    await fleet.terminate(old)
    if (!await fleet.settle()) throw new Error(`after a revival: ${fleet.describe()}`)
  }

  const names = Object.keys(steps)
  for (let i = 0; i < STEPS; i++) {
    const name = i === 0 ? names[seed % names.length] as string : random.pick(names)
    fleet.cluster.world.say(`step: ${name}`)
    if (hasFaults) stopFaults = startFaults(fleet, random.fork())
    try {
      await steps[name]?.(fleet, random, settle)
      await settle()
      stopFaults()
      await fleet.wait(300)
      await settle()
    } catch (error) {
      return [`${name}: ${(error as Error).message}`]
    }
    for (const machine of fleet.cluster.machines) if (!fleet.deployed.includes(machine)) machine.wipe()
    const pauseMs = fleet.takePause()
    if (!hasFaults && name !== 'stopAll' && pauseMs > PAUSE_MS) problems.push(`${name} paused writes for ${pauseMs} ms`)
  }

  fleet.cluster.heal()
  await fleet.wait(3000)
  await settle()
  for (const { action } of fleet.events) reached.add(action)
  const before = [fleet.views, fleet.events.length].join()
  await fleet.wait(1.5 * DEAD_AFTER_MS)
  if ([fleet.views, fleet.events.length].join() !== before) problems.push('the cluster does not stay quiet')
  for (const check of checks) {
    const problem = await check(fleet)
    if (problem !== null) problems.push(problem)
  }
  return problems
}

test('autopilot takes a cluster through random deployments', { timeout: 3_600_000 }, async t => {
  const chosen = process.env['DEPLOYMENT_SEEDS']?.split('-').map(Number)
  const [first = 1, last = first] = chosen ?? [1, scaled(20, 0.5)]
  const reached = new Set<string>()
  for (let seed = first; seed <= last; seed++) t.deepEqual(await runSeed(seed, reached), [], `seed ${seed}`)
  t.comment(`reached: ${[...reached].sort().join(', ')}`)
  if (last - first < 19) return
  for (const action of ['join', 'replace', 'remove', 'leave', 'set-aside']) t.ok(reached.has(action), action)
})
