import { Random } from '../../lib/tools/sim/random.ts'
import { CoreCluster } from './core-cluster.ts'

export interface FoundingRun {
  readonly cluster: CoreCluster
  readonly problems: readonly string[]
  /** Some founded without the others. */
  readonly isPartial: boolean
}

/**
 * Nodes found a cluster, with everything that happens in a random order, while they crash, lose their sessions and come back. In the end, when all are
 * there, they have to be one cluster. With `old`, some run the first release: these may be bound to one another for good, but never to a second cluster.
 */
export function foundingChaos (seed: number, old = false): FoundingRun {
  const random = new Random(seed)
  const names = 'abcde'.slice(0, random.pick([2, 3, 3, 4, 5]))
  // Whoever founds does it with this one: so there is one cluster to be founded.
  const hub = random.pick([...names])
  const listOf = (name: string): string => [...names].filter(other => other !== name && (other === hub || random.chance(0.4))).join('')
  const cluster = new CoreCluster(names, {
    minConsensus: 1,
    lists: Object.fromEntries([...names].map(name => [name, listOf(name)])),
    old: old ? [...names].filter(() => random.chance(0.5)).join('') : ''
  })
  trouble(cluster, random)
  return { ...end(cluster, random, !old), isPartial: false }
}

/**
 * The same of nodes that all list one another, of which some may begin without the others. They are split into two again and again, for longer than
 * they wait for one another.
 */
export function splitFounding (seed: number, old = false): FoundingRun {
  const random = new Random(seed)
  const names = 'abcde'.slice(0, random.pick([2, 3, 3, 4, 5]))
  const cluster = new CoreCluster(names, {
    minConsensus: random.below(2),
    lists: Object.fromEntries([...names].map(name => [name, names])),
    founders: 1 + random.below(names.length),
    old: old ? [...names].filter(() => random.chance(0.3)).join('') : ''
  })
  let isPartial = false
  for (let i = 0; i < 3; i++) {
    const side = [...names].filter(() => random.chance(0.5)).join('')
    cluster.apart.clear()
    for (const one of side) {
      for (const other of names) {
        if (side.includes(other)) continue
        cluster.apart.add(`${one}>${other}`)
        cluster.disconnect(one, other)
      }
    }
    connectAll(cluster)
    trouble(cluster, random)
    if (random.chance(0.7)) {
      connectAll(cluster)
      wait(cluster, random, 12_000)
      isPartial ||= cluster.nodes.some(({ disk }) => disk.view !== null && disk.view.members.length < names.length)
    }
  }
  cluster.apart.clear()
  return { ...end(cluster, random, true), isPartial }
}

/** Steps in a random order, and what goes wrong meanwhile. */
function trouble (cluster: CoreCluster, random: Random): void {
  const chance = random.pick([0, 0.02, 0.05])
  for (let i = 0; i < 300; i++) {
    const [one, other] = [random.pick(cluster.nodes), random.pick(cluster.nodes)]
    if (one.core === null) {
      if (random.chance(0.1)) cluster.start(one.name)
    } else if (random.chance(chance)) cluster.crash(one.name, random.below(3))
    else if (random.chance(chance)) cluster.disconnect(one.name, other.name)
    else if (random.chance(2 * chance) && one !== other) cluster.connect(one.name, other.name)
    else if (random.chance(0.02)) cluster.tick(50)
    const possible = cluster.steps()
    if (possible.length > 0) random.pick(possible).run()
  }
}

function connectAll (cluster: CoreCluster): void {
  for (const { name } of cluster.nodes) for (const other of cluster.nodes) if (name < other.name) cluster.connect(name, other.name)
}

/** Some are up, and nothing goes wrong. */
function wait (cluster: CoreCluster, random: Random, milliseconds: number): void {
  for (let passed = 0; passed < milliseconds; passed += 100) {
    cluster.tick(100)
    for (let i = random.below(40); i > 0; i--) {
      const possible = cluster.steps()
      if (possible.length > 0) random.pick(possible).run()
    }
  }
}

function end (cluster: CoreCluster, random: Random, isFounded: boolean): Omit<FoundingRun, 'isPartial'> {
  cluster.startAll()
  connectAll(cluster)
  const problems = isFounded ? cluster.settle(steps => random.pick(steps)) : []
  if (!isFounded) cluster.pass(5000)
  if (cluster.clusters.size > 1) problems.push(`${cluster.clusters.size} clusters are founded`)
  return { cluster, problems }
}
