import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { GoingKeys, TTL_MAX_MS } from '../checkers/going-keys.ts'
import { Groups } from '../checkers/groups.ts'
import { Locks } from './locks.ts'
import { Nemesis } from './nemesis.ts'
import { NodeErrors } from '../checkers/node-errors.ts'
import { isObserver } from './observers.ts'
import { OneOrder } from '../checkers/one-order.ts'
import type { SimResult } from './result.ts'
import { resultOf } from './result.ts'
import type { SimSettings } from './settings.ts'

const SAFETY_MS = 120_000
const SAFETY_EVENTS = 15_000
const LOOK_MS = 100
/** Where members are excluded and admitted, there are back-offs of up to 30 s. */
const LIMIT_MS = 300_000
const SESSION_MS_MIN = 10_000

/**
 * A run of its own for what depends on long times: locks, and keys that go by themselves. Under all faults, nobody may
 * hold what another one holds; and when all is well, whoever stands in line gets the lock, and what is to go is gone,
 * within a stated time.
 */
export async function runLocks (cluster: SimCluster, settings: SimSettings): Promise<SimResult> {
  const { world, machines } = cluster
  const order = new OneOrder(new Groups())
  const errors = new NodeErrors()
  const locks = new Locks(cluster, settings)
  const keys = new GoingKeys(cluster, settings, machine => locks.runsOnTime(machine))
  const nemesis = new Nemesis(cluster, settings, {
    onDown: machine => { order.onDown(machine) },
    onResume: machine => { locks.onResume(machine) }
  }, { targets: machines, mayRun: () => true, isBeyondRepair: () => false })
  for (const machine of machines) {
    machine.disk.onBatch = (changes) => {
      order.onBatch(machine, changes)
      keys.onBatch(changes)
    }
    errors.watch(machine, false)
  }

  // A quarter stay at level 2, a quarter rise from there, and the others begin at the newest level.
  const kind = settings.seed % 4
  const pinned = machines.find(machine => !isObserver(machine)) as SimMachine
  if (kind < 2) await foundAtLevel2(cluster, pinned)
  for (const machine of machines) order.onDown(machine)
  cluster.start()
  nemesis.start()
  let riseAt = kind === 1 ? world.now + new Random(settings.seed).skewed(1000, SAFETY_MS / 4) : Infinity
  const known = new Set<SimMachine['process']>()
  const look = (): void => {
    for (const machine of machines) {
      if (!machine.up || known.has(machine.process)) continue
      known.add(machine.process)
      locks.add(machine)
      keys.add(machine)
    }
    if (world.now >= riseAt) {
      riseAt = Infinity
      nemesis.restart(pinned, () => { pinned.options = { ...pinned.options, level: undefined } })
    }
    locks.check()
    world.schedule(LOOK_MS, 'looks at the locks', look)
  }
  look()
  await cluster.run(() => world.events > SAFETY_EVENTS, SAFETY_MS)

  world.say('the safety phase is over')
  locks.stop()
  keys.stop()
  nemesis.stop()
  const problem = await finish(cluster, settings, locks, keys)
  const problems = [...[locks, keys, order, errors, nemesis].flatMap(({ problems }) => problems), ...problem === null ? [] : [problem]]
  return { ...resultOf(settings, problems), held: locks.held, events: world.events, virtualMs: Math.round(world.now), faults: nemesis.injected, traceHash: world.traceHash }
}

/** Leaves all machines down, with the disks of a cluster at level 2. Only `pinned` keeps that level as its option. */
async function foundAtLevel2 (cluster: SimCluster, pinned: SimMachine): Promise<void> {
  for (const machine of cluster.machines) machine.options = { ...machine.options, level: 2 }
  await cluster.start().run(() => cluster.ready)
  for (const machine of cluster.machines) {
    machine.kill()
    if (machine !== pinned) machine.options = { ...machine.options, level: undefined }
  }
}

async function finish (cluster: SimCluster, { failureTimeoutMs }: SimSettings, locks: Locks, keys: GoingKeys): Promise<string | null> {
  const isReady = (): boolean => cluster.machines.every(machine => machine.up && machine.replicator.status === 'ready')
  if (!await cluster.run(isReady, LIMIT_MS)) return 'locks: the nodes do not get ready'
  // Whoever leads now may have begun to count a moment ago.
  const sessionMs = Math.max(SESSION_MS_MIN, 3 * failureTimeoutMs)
  const limitMs = 1.1 * Math.max(sessionMs, TTL_MAX_MS) + 5000
  if (!await cluster.run(() => locks.busy.length === 0, limitMs)) return `locks: ${limitMs} ms after all is well, these wait: ${locks.busy.join(', ')}`
  if (!await cluster.run(() => keys.late.length === 0, limitMs)) return `going keys: ${keys.late.slice(0, 5).join(', ')} should be gone`
  return null
}
