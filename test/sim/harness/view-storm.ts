/**
 * A run with as many view changes as possible for its cost, which only the model judges. Faults strike right after
 * steps of the protocol, so that proposals, changes of members and installs are left half done.
 */
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random, SimCluster } from '../../../lib/tools/sim/index.ts'
import { ModelCheck } from '../checkers/model-check.ts'
import { seededStore } from './seeded-store.ts'

/** How many storms `npm run model` runs on the real code. Each planted bug must show in one of these. */
export const STORMS = 100
const STORM_MS = 20_000
const EVENTS_MAX = 10_000
const MACHINES_MAX = 8

export async function runViewStorm (seed: number): Promise<ModelCheck> {
  const random = new Random(seed)
  const changesMembers = seed % 2 === 0
  const isLeaseFree = seed % 5 === 0
  const hasLateMessages = seed % 5 === 4
  const hasLateLeads = seed % 10 === 7
  const failureTimeoutMs = hasLateLeads ? 3000 : random.pick([150, 300, 1000])
  const delayMaxMs = random.pick([2, 20])
  const cluster = new SimCluster({
    seed,
    names: [...changesMembers || seed % 3 > 0 ? 'abc' : 'abcde'],
    replicator: {
      ...isLeaseFree ? {} : { minConsensus: 0 },
      consistency: 'strong',
      failureTimeoutMs,
      writeTimeoutMs: 1000
    },
    network: { delayMinMs: 0.1, delayMaxMs },
    disk: { ...seededStore(seed), syncMs: random.pick([2, 30]) },
    driftMax: 0.05
  })
  const { world } = cluster
  const check = new ModelCheck(cluster)
  const gone = new Set<SimMachine>()
  const running = (): SimMachine[] => cluster.machines.filter(({ up }) => up)

  /** Calls fail in many ways here, and other runs judge how. */
  function call (promise: Promise<unknown>, then = (): void => {}): void {
    promise.then(then, (error: Error) => { world.say(`a call has failed: ${error.message}`) })
  }

  function strike (machine: SimMachine): void {
    const others = cluster.machines.filter(other => other !== machine && !gone.has(other))
    const later = (undo: () => void): void => { world.schedule(random.pick([10, 300, 1500]) * random.next(), 'a fault ends', undo) }
    const kind = random.pick(['kill', 'cutPower', 'pause', 'isolate', 'cut', 'slow'] as const)
    if (kind === 'kill' || kind === 'cutPower') {
      machine[kind]()
      later(() => { if (!gone.has(machine)) machine.start() })
    } else if (kind === 'pause') {
      machine.pause()
      later(() => { machine.resume() })
    } else {
      for (const other of others.filter(() => kind === 'isolate' || random.chance(0.5))) {
        if (kind === 'slow') cluster.slow(machine, other, 30)
        else cluster.cut(machine, other)
        if (kind === 'isolate') cluster.cut(other, machine)
      }
      later(() => { cluster.heal() })
    }
  }

  /** Slows one link of each machine. What a proposer has sent on it may then arrive after a later proposal. */
  function slowRing (): void {
    for (const [i, machine] of cluster.machines.entries()) {
      cluster.slow(machine, cluster.machines.at(i - 1) as SimMachine, 0.7 * failureTimeoutMs / delayMaxMs)
    }
  }

  /** Holds LEAD back until the next view is proposed, but not for so long that the connection ends. */
  function delayLead (proposer: string, coordinator: string): void {
    cluster.cut(proposer, coordinator)
    world.schedule(0.8 * failureTimeoutMs, 'a fault ends', () => { cluster.heal() })
  }

  function changeMembers (machine: SimMachine): void {
    const { length } = cluster.machines
    if (length - gone.size > 3) {
      call(machine.leave({ force: true }), () => {
        gone.add(machine)
        machine.kill()
      })
    } else if (length < MACHINES_MAX) {
      cluster.addMachine(`m${length}`, running().map(({ name }) => name)).start()
    }
  }

  function onAnyMachine (action: (machine: SimMachine) => void): void {
    const machines = running().filter(({ process }) => process.running)
    if (machines.length > 0) action(random.pick(machines))
  }

  function repeat (meanMs: number, action: (machine: SimMachine) => void): void {
    world.schedule(2 * meanMs * random.next(), 'the storm goes on', () => {
      onAnyMachine(action)
      repeat(meanMs, action)
    })
  }

  try {
    await cluster.start().run(() => cluster.ready || check.problems.length > 0)
    const chances: Record<string, number> = { promise: 0.03, propose: 0.25, accept: 0.08, open: 0.15, cut: 0.3, prepare: 0.01 }
    check.steps.onStep = ([kind]) => {
      if (hasLateMessages && kind === 'promise') slowRing()
      if (hasLateLeads && kind === 'propose') cluster.heal()
      if (kind in chances && random.chance(chances[kind] as number)) {
        do world.schedule(5 * random.next(), 'a fault', () => { onAnyMachine(strike) })
        while (random.chance(0.3))
      }
    }
    if (hasLateLeads) check.steps.onLead = delayLead
    repeat(60, ({ db }) => { call(db.put('key', 'value')) })
    repeat(changesMembers ? 2000 : 700, strike)
    if (changesMembers) repeat(500, changeMembers)
    await cluster.run(() => check.problems.length > 0 || world.events > EVENTS_MAX, STORM_MS)
    // The model goes far beyond the bounds of its searches here.
    const violation = check.steps.model.violation()
    if (violation !== null) check.problems.push(violation)
    return check
  } finally {
    check.stop()
  }
}
