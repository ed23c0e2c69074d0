import { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { keepWriting, pauseBound } from '../checkers/pauses.ts'

/** Makes a machine run another version from its next start on. */
export type Downgrade = (machine: SimMachine) => void

export interface Setup {
  readonly seed: number
  readonly nodes: number
  readonly failureTimeoutMs?: number
  /** For a random part of the machines. */
  readonly downgrade?: Downgrade | undefined
  readonly delayMs?: number
  /** Not with a `downgrade` to a release, which refuses the option. */
  readonly demotion?: 'auto' | 'off'
}

export async function readyCluster (setup: Setup): Promise<SimCluster> {
  const { seed, nodes, failureTimeoutMs, downgrade, delayMs, demotion } = setup
  const cluster = new SimCluster({
    seed,
    names: [...'abcde'].slice(0, nodes),
    replicator: { minConsensus: 1, failureTimeoutMs, failAfter: Infinity, ...demotion && { demotion } },
    network: delayMs === undefined ? {} : { delayMinMs: delayMs, delayMaxMs: delayMs }
  })
  for (const machine of shuffled(cluster.machines, new Random(seed ^ 0x01d)).slice(0, 1 + seed % (nodes - 1))) downgrade?.(machine)
  cluster.start()
  if (!await cluster.run(() => cluster.ready)) throw new Error(`seed ${seed}: the cluster does not get ready`)
  await cluster.run(() => false, 1000)
  return cluster
}

/** The coordinator, or any other; then the rest, in random order. */
export function victimFirst (cluster: SimCluster, leads: boolean, random: Random): SimMachine[] {
  const machines = shuffled(cluster.machines, random)
  const victim = machines.find(machine => machine.replicator.stats().isCoordinator === leads) as SimMachine
  return [victim, ...machines.filter(machine => machine !== victim)]
}

/** The longest wait of a client on one surviving machine, after `fail` has happened to a member. */
export async function pauseAfter (setup: Setup, leads: boolean, fail: (machine: SimMachine) => void): Promise<number> {
  const cluster = await readyCluster(setup)
  const random = new Random(setup.seed ^ 0xfa11)
  const [victim, writer] = victimFirst(cluster, leads, random) as [SimMachine, SimMachine]
  const stop = keepWriting(cluster, [writer], 20)
  await cluster.run(() => false, 100 + 150 * random.next())
  fail(victim)
  await cluster.run(() => false, 100)
  await cluster.until(writer.db.put('after', ''))
  return stop()
}

const kinds = ['flap', 'reset', 'stutter', 'crash', 'close'] as const

/** A minority fails again and again, each member in its own way and rhythm. Returns what is wrong. */
export async function underFailingMinority (setup: Setup & { readonly failureTimeoutMs: number }): Promise<string | null> {
  const { seed, nodes, failureTimeoutMs } = setup
  const cluster = await readyCluster(setup)
  const random = new Random(seed ^ 0xf1a9)
  const healthy = victimFirst(cluster, random.chance(0.5), random)
  const failing = healthy.splice(0, nodes === 5 && random.chance(0.8) ? 2 : 1)
  const cutOff = new Set<SimMachine>()
  const trouble = (machine: SimMachine, kind: typeof kinds[number], begins: boolean): void => {
    if (kind === 'flap') {
      cutOff[begins ? 'add' : 'delete'](machine)
      cluster.heal()
      for (const one of cutOff) {
        for (const other of cluster.machines) {
          cluster.cut(one, other)
          cluster.cut(other, one)
        }
      }
    } else if (kind === 'reset') {
      if (begins) for (const other of healthy) cluster.reset(machine, other)
    } else if (kind === 'stutter') machine[begins ? 'pause' : 'resume']()
    // Its process ends before the database may have closed.
    else if (begins && kind === 'close') machine.db.close().catch(() => {})
    else {
      machine.kill()
      if (!begins) machine.start()
    }
  }

  const stories = failing.map(machine => {
    const kind = random.pick(kinds)
    const badMs = random.pick([20, 200, 0.45 * failureTimeoutMs, 0.9 * failureTimeoutMs, 1.5 * failureTimeoutMs])
    const goodMs = random.pick([2, 10, 50, 300, 1000, failureTimeoutMs])
    const turn = (begins: boolean): void => {
      trouble(machine, kind, begins)
      const ms = begins ? badMs * (0.9 + 0.2 * random.next()) : 2 * goodMs * random.next()
      cluster.world.schedule(ms, 'the trouble goes on', () => { turn(!begins) })
    }
    cluster.world.schedule(failureTimeoutMs * random.next(), 'the trouble begins', () => { turn(true) })
    return `${machine.name}: ${kind} for ${badMs} ms, then well for ${goodMs} ms`
  })
  const stop = keepWriting(cluster, healthy, failureTimeoutMs / 10)
  await cluster.run(() => false, 15 * failureTimeoutMs)
  const [longest, bound] = [Math.round(stop()), pauseBound(failing.length, failureTimeoutMs)]
  return longest <= bound ? null : `seed ${seed}, ${nodes} nodes: a pause of ${longest} ms exceeds ${bound}; ${stories.join('; ')}`
}

function shuffled<T> (items: readonly T[], random: Random): T[] {
  return items.map(item => ({ item, rank: random.next() })).sort((a, b) => a.rank - b.rank).map(({ item }) => item)
}
