/** Disks fill up at random moments and get room again. Nobody restarts anything. */
import test from 'tape'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { restarting } from './harness/restarting.ts'

const timeout = 240_000
const silent = { debug () {}, info () {}, warn () {}, error () {} }

/** Returns what went wrong, and whether a node has waited long enough to report a failure. */
async function run (seed: number): Promise<{ problems: string[], hasFailed: boolean }> {
  const random = new Random(seed)
  const replicator = { minConsensus: 1, logger: silent, writeTimeoutMs: 2000, logBytesMax: 512 * 1024, log: random.pick(['files', 'store'] as const) }
  const cluster = new SimCluster({ seed, names: ['a', 'b', 'c'], replicator })
  const { machines } = cluster
  let hasFailed = false
  for (const machine of machines) {
    machine.program = restarting
    machine.onError = () => { hasFailed ||= machine.replicator.status === 'failed' }
    machine.start()
  }
  const acknowledged: string[] = []
  const value = 'x'.repeat(3000)
  let count = 0
  async function writeFor (ms: number): Promise<void> {
    for (let i = 0; i < 10; i++) {
      const key = `key ${count++}`
      random.pick(machines).db.put(key, value).then(() => acknowledged.push(key), () => {})
      await cluster.run(() => false, random.next() * ms / 5)
    }
  }

  for (let round = 0; round < 3; round++) {
    await writeFor(random.pick([5, 1000]))
    const full = random.chance(0.5) ? machines : [random.pick(machines)]
    for (const { behaviour } of full) behaviour.full = true
    await writeFor(random.pick([20, 500, 5000]))
    for (const { behaviour } of full) behaviour.full = false
  }
  const isWhole = (): boolean => machines.every(({ replicator }) => replicator.status === 'ready')
  // A failed compaction comes to light only with a later write.
  for (let i = 0; i < 2; i++) {
    await writeFor(1000)
    if (!await cluster.run(isWhole, 90_000)) return { problems: [`seed ${seed}: a node has not come back`], hasFailed }
  }
  const problems: string[] = []
  const keys = [...acknowledged]
  for (const { name, db } of machines) {
    if ((await cluster.until(db.getMany(keys))).some(found => found !== value)) problems.push(`seed ${seed}: ${name} has lost a write`)
  }
  if (keys.length === 0) problems.push(`seed ${seed}: nothing was written`)
  return { problems, hasFailed }
}

test('full disks: all nodes come back by themselves, with each acknowledged write', { timeout }, async t => {
  const results = []
  for (const seed of searchSeeds(20, 2)) results.push(await run(seed))
  t.deepEqual(results.flatMap(({ problems }) => problems), [])
  if (hasDefaultSeeds) t.ok(results.some(({ hasFailed }) => hasFailed), 'also after they have reported a failure')
})
