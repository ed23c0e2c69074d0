/** An observer joins a cluster that has keys with TTLs. Its member gives the right answers. */
import type { Test } from 'tape'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'

export interface LateJoin {
  readonly seed: number
  /** Whether the observer holds only the sublevel `users`. */
  readonly isPartial: boolean
  /** The sublevels whose keys, and so their expiry records too, fill more than a chunk. */
  readonly large: readonly string[]
  /** The time from the last write until the observer starts. */
  readonly quietMs: number
  readonly level?: number
  /** The releases that the two run, if not this version. */
  readonly member?: SimMachine['program']
  readonly observer?: SimMachine['program']
}

/** These come before, with and after the observer's own sublevel. */
export const SUBLEVELS = ['user', 'users', 'users2']
const KEYS = ['', 'count', 'kept', 'plain', 'zz']
/** Covers the delays of the network and of the disks. */
const SLACK_MS = 500

/** Resolves with the cluster of the member `a` and the observer `o`. */
export async function joinLate ({ seed, isPartial, large, quietMs, level, member = null, observer = null }: LateJoin): Promise<SimCluster> {
  const random = new Random(seed)
  const cluster = new SimCluster({ seed, names: ['a'], replicators: { a: { level } }, network: { bandwidth: 1e6 } })
  const a = cluster.machine('a')
  a.program = member
  await cluster.start().run(() => false, 5000)
  for (const name of SUBLEVELS) {
    const long = large.includes(name) ? Array.from({ length: 300 }, (_, i) => `long${i}`.padEnd(4000, '.')) : []
    const puts = [...KEYS, ...long].map(key =>
      ({ type: 'put' as const, key, value: '1', ...key !== 'plain' && { ttlMs: 600_000 + random.below(600_000) } }))
    await cluster.until(a.db.sublevel(name).batch(puts))
  }
  await cluster.until(a.replicator.sync())
  await cluster.run(() => false, quietMs)
  const o = cluster.addMachine('o', ['a'], { role: 'observer', ...isPartial && { sublevel: 'users' } })
  o.program = observer
  o.start()
  return cluster
}

async function timesLeft (cluster: SimCluster, name: string): Promise<Array<number | null>> {
  const { db, replicator } = cluster.machine(name)
  const keys = await cluster.until(cluster.machine('a').db.sublevel('users').keys().all())
  const options = { db: db.sublevel('users') }
  return await cluster.until(Promise.all(keys.map(key => replicator.timeLeft(key, options))))
}

/** The first pairs of times that differ. */
function differing (wanted: Array<number | null>, found: Array<number | null>): unknown[] {
  return wanted.map((ms, i) => [ms, found[i]])
    .filter(([a, b]) => a == null || b == null ? a !== b : Math.abs(a - b) > SLACK_MS).slice(0, 3)
}

export async function compareTtls (t: Test, cluster: SimCluster, when: string): Promise<void> {
  await cluster.until(cluster.machine('o').replicator.ready())
  t.deepEqual(differing(await timesLeft(cluster, 'a'), await timesLeft(cluster, 'o')), [], `timeLeft() ${when}`)
}

export async function compareKeptTtls (t: Test, cluster: SimCluster): Promise<void> {
  const { db, replicator } = cluster.machine('o')
  const users = db.sublevel('users')
  const before = await timesLeft(cluster, 'a')
  await cluster.until(Promise.all([replicator.increment('count', 1, { db: users }), users.put('kept', '2', { keepTtl: true })]))
  t.deepEqual(differing(before, await timesLeft(cluster, 'a')), [], 'increment() and keepTtl keep the deadlines')
  await cluster.until(users.put('zz', '2'))
  await compareTtls(t, cluster, 'after a put that removes a TTL')
}
