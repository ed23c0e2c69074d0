import tape from 'tape'
import { Random } from '../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'
import { clusterOf } from './harness/cluster-of.ts'
import { damage, damageKinds, replicaOf } from './harness/damage.ts'
import { Nemesis } from './harness/nemesis.ts'
import { drawSettings, faultKinds, SMALL_LOG } from './harness/settings.ts'
import { noTrials, storeTrials } from './harness/trials.ts'

const seeds = seedsOr(1, scaled(10))
const timeout = 600_000
const FAULTS_MS = 8000
const KEYS = 12

/**
 * Background scrubs run all the time, under writes and the simulator's faults, while one member is damaged again and
 * again. No other member may be blamed, and in the end all replicas are equal and have what was written.
 */
async function run (seed: number): Promise<{ problems: string[], repairs: number }> {
  const random = new Random(seed ^ 0x5c2b)
  const nodes = random.pick([3, 3, 5])
  const drawn = drawSettings(seed, false)
  const settings = {
    ...drawn,
    ...noTrials,
    ...storeTrials(seed),
    // At the highest rates, no node runs for long enough to scrub.
    faults: Object.fromEntries(faultKinds.map(kind => [kind, Math.min(drawn.faults[kind], 0.3)])) as typeof drawn.faults,
    nodes,
    minConsensus: Array.from({ length: nodes }, () => (nodes - 1) / 2),
    durability: 'disk' as const,
    // Of three members, one that needs a copy cannot tell which of the other two is right.
    logBytesMax: nodes === 5 && random.chance(0.5) ? SMALL_LOG : 2 ** 28,
    failureTimeoutMs: 500,
    writeTimeoutMs: 2000,
    delayMaxMs: Math.min(drawn.delayMaxMs, 20),
    syncMs: Math.min(drawn.syncMs, 10),
    bandwidth: 100_000,
    queueMax: 1000,
    observers: null
  }
  const cluster = clusterOf(settings)
  const { machines, world } = cluster
  const victim = random.pick(machines)
  const problems: string[] = []
  let repairs = 0
  const blame = (machine: SimMachine): void => { if (machine !== victim) problems.push(`${machine.name} is blamed`) }
  for (const machine of machines) {
    machine.options = { ...machine.options, scrubIntervalMs: 1000, scrubBytesPerSecond: Infinity }
    machine.onError = ({ code, message }: Error & { code?: string }) => {
      if (code === 'LEVEL_INTERNAL') problems.push(message)
      if (code !== 'LEVEL_DAMAGED') return
      repairs++
      blame(machine)
    }
  }
  await cluster.start().run(() => cluster.ready)
  // Nothing writes these again, so only a repair can bring them back. They take several steps.
  for (let i = 0; i < KEYS; i++) {
    await cluster.until(victim.db.put(`${i}-cold`, String(i).repeat(30_000), i % 3 === 0 ? { ttlMs: 1e9 } : {}))
  }
  await cluster.run(() => false, 500)
  const coldOf = (machine: SimMachine): string => replicaOf(machine).filter(line => line.includes('-cold')).join()
  const cold = coldOf(victim)

  const ignore = (): void => {}
  const scope = { targets: machines, mayRun: () => true, isBeyondRepair: () => false }
  const nemesis = new Nemesis(cluster, settings, { onDown: ignore, onResume: ignore }, scope)
  let isActive = true
  const repeat = (meanMs: number, action: () => void): void => {
    world.schedule(2 * meanMs * random.next(), 'the test', () => {
      if (!isActive) return
      action()
      repeat(meanMs, action)
    })
  }
  repeat(15, () => {
    const machine = random.pick(machines)
    if (!machine.up || !machine.process.running || machine.db.status !== 'open') return
    if (machine.replicator.stats().scrub.repairing) blame(machine)
    const key = `${random.below(KEYS)}-hot`
    const lifetime = random.pick([{}, {}, { ttlMs: 300 }, { ttlMs: 1e9 }, { ephemeral: true }])
    const value = String(world.now).padEnd(500)
    void (random.chance(0.2) ? machine.db.del(key) : machine.db.put(key, value, lifetime)).catch(ignore)
  })
  repeat(700, () => {
    // A write would hide a torn batch from the node.
    if (victim.disk.torn) return
    damage(victim, random.pick(damageKinds), `${random.below(KEYS)}-${random.pick(['hot', 'cold'])}`)
  })
  nemesis.start()
  await cluster.run(() => false, FAULTS_MS)
  isActive = false
  nemesis.stop()

  const isHealed = (): boolean => cluster.ready && new Set(machines.map(each => replicaOf(each).join())).size === 1
  for (let seconds = 0; seconds < 90 && (seconds < 3 || !isHealed()); seconds++) await cluster.run(() => false, 1000)
  if (!isHealed()) problems.push(`not healed: ${machines.map(({ replicator }) => replicator.status).join()}`)
  if (machines.some(machine => coldOf(machine) !== cold)) problems.push('the damage has stayed, or spread')
  return { problems: [...new Set([...problems, ...nemesis.problems])], repairs }
}

tape('planted divergence is repaired under all other faults, and no healthy node is blamed', { timeout }, async t => {
  let total = 0
  for (const seed of seeds) {
    const { problems, repairs } = await run(seed)
    t.same(problems, [], `seed ${seed}`)
    total += repairs
  }
  if (hasDefaultSeeds) t.ok(total >= seeds.length / 2, `${total} repairs`)
})
