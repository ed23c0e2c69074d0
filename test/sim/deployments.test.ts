/**
 * Random deployments under autopilot, with and without faults. `SEEDS=first-last` runs other seeds.
 * A new kind of trouble is an entry in `steps` or `faults`, and a new invariant one in `checks`.
 */
import test from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { copyFromDamagedSource } from './harness/damaged-source.ts'
import { cloneSteps } from './harness/clones.ts'
import { DEAD_AFTER_MS, dnsFailures, Fleet } from './harness/fleet.ts'

const STEPS = 3
/** Without faults, no step pauses writes for longer, except those that stop or cut off nodes. */
const PAUSE_MS = 1500
const pausingSteps = ['stopAll', 'copyFromDamagedSource', 'namesake', 'cloneAll', 'revert']

type Step = (fleet: Fleet, random: Random, settle: () => Promise<void>) => Promise<void>
type Fault = (fleet: Fleet, random: Random) => void
type Check = (fleet: Fleet) => Promise<string | null> | string | null

/** Damage is repaired once an hour. */
function pickUnrepaired (fleet: Fleet, random: Random): SimMachine | null {
  const machines = fleet.deployed.filter(({ disk }) => disk.autopilot.state?.repairedAt == null)
  return machines.length === 0 ? null : random.pick(machines)
}

/** When each name of a fleet may fail again. */
const dnsQuietUntil = new WeakMap<Fleet, Map<string, number>>()

/** A name fails for some seconds, and then works long enough for each node to notice: longer denials are believed. */
function breakName (fleet: Fleet, random: Random, name: string): void {
  const { world } = fleet.cluster
  const quietUntil = dnsQuietUntil.get(fleet) ?? new Map<string, number>()
  if (world.now < (quietUntil.get(name) ?? 0)) return
  const ms = random.skewed(500, 12_000)
  dnsQuietUntil.set(fleet, quietUntil.set(name, world.now + ms + 31_000))
  fleet.failDns(name, random.pick(dnsFailures))
  world.schedule(ms, 'resolves again', () => { fleet.failDns(name, null) })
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
    if (random.chance(0.7)) {
      // Green has a name of its own, and blue's fails just then.
      breakName(fleet, random, fleet.dnsNames.at(-1) as string)
      fleet.dnsNames.push(`service${fleet.dnsNames.length}`)
    }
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
  copyFromDamagedSource,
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
  ...cloneSteps,
  async scale (fleet, random, settle) {
    const old = fleet.deployed
    fleet.members = fleet.members === 3 ? 5 : 3
    if (fleet.members === 5) fleet.add(2)
    await fleet.roll(random.chance(0.5) ? old : old.slice(0, 3), settle)
    fleet.undeploy(...old.slice(3))
    await fleet.terminate(old.slice(3))
  },
  /** A scheduler takes a machine that is cut off for dead, and starts an empty one with its name. */
  async namesake (fleet, random, settle) {
    const { members, deployed } = fleet
    // In the last two, each write needs every member: the cluster is about to grow, or has no autopilot yet.
    const phase = random.pick(['steady', 'growing', 'manual'])
    if (phase === 'growing') fleet.members = 2 * members - 1
    if (phase === 'manual') fleet.manual = deployed
    if (phase !== 'steady') await fleet.roll(deployed, settle)
    const old = random.pick(deployed)
    fleet.separate([old], deployed.filter(machine => machine !== old))
    await fleet.wait(random.below(3000))
    const [twin] = fleet.add(1, { name: old.options.name ?? old.name }) as [SimMachine]
    fleet.undeploy(twin)
    fleet.separate([old], [twin])
    await fleet.wait(2000 + random.below(6000))
    fleet.cluster.heal()
    const hasWon = (): boolean => twin.replicator.status === 'ready'
    if (!await fleet.until(() => hasWon() || fleet.isSettled, 300_000)) throw new Error(fleet.describe())
    const loser = hasWon() ? old : twin
    fleet.deploy([...deployed, twin].filter(machine => machine !== loser))
    loser.kill()
    loser.wipe()
    fleet.members = members
    fleet.manual = []
    if (phase !== 'steady') await fleet.roll(fleet.deployed, settle)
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
  dns (fleet, random) {
    breakName(fleet, random, random.pick(fleet.dnsNames))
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
  ({ reads: { stale, answered } }) => stale.length === 0 && answered > 0 ? null : `stale reads: ${stale.slice(0, 3).join()}`,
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
  fleet.startReads()
  const problems: string[] = []
  let stopFaults = (): void => {}

  const settle = async (): Promise<void> => {
    if (await fleet.settle(hasFaults ? 5000 : 60_000)) return
    stopFaults()
    if (await fleet.settle()) return
    // Old nodes that were stopped during a fault may not have left: their disks are kept for this.
    const old = fleet.cluster.machines.filter(machine => !fleet.deployed.includes(machine) && machine.disk.size > 0)
      .filter(machine => !fleet.withoutClients.has(machine))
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
      return [`${name}: ${(error as Error).message} (${fleet.clusterIds.size} clusters)`]
    }
    for (const machine of fleet.cluster.machines) if (!fleet.deployed.includes(machine)) machine.wipe()
    const pauseMs = fleet.takePause()
    if (!hasFaults && !pausingSteps.includes(name) && pauseMs > PAUSE_MS) {
      problems.push(`${name} paused writes for ${pauseMs} ms`)
    }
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
  const seeds = searchSeeds(20, 2)
  const reached = new Set<string>()
  for (const seed of seeds) t.deepEqual(await runSeed(seed, reached), [], `seed ${seed}`)
  t.comment(`reached: ${[...reached].sort().join(', ')}`)
  if (!hasDefaultSeeds || seeds.length < 20) return
  for (const action of ['join', 'replace', 'remove', 'leave', 'set-aside']) t.ok(reached.has(action), action)
})
