import tape from 'tape'
import { CoreCluster } from '../support/core-cluster.ts'
import type { CoreNode } from '../support/core-cluster.ts'
import { sampler, scaled } from '../support/tier.ts'
import { membersOf, writesOfAll } from './members.ts'

// Clusters of old and new nodes, upgraded one after the other.

const timeout = 120_000

function levelsOf (cluster: CoreCluster): number[] {
  return cluster.nodes.map(({ core }) => core?.knownView?.level ?? 0)
}

/** Runs so many steps while the level rises. Returns false if it had risen before. */
function runSteps (cluster: CoreCluster, count: number): boolean {
  let steps = 0
  for (let ticks = 0; ticks < 400; ticks++) {
    cluster.run(() => steps++ === count)
    if (steps > count) return true
    if (levelsOf(cluster).every(level => level === 2)) return false
    cluster.tick(50)
  }
  throw new Error('the level does not rise')
}

function upgrade (cluster: CoreCluster, name: string): void {
  cluster.stop(name)
  cluster.run()
  cluster.end(name)
  delete cluster.levels[name]
  cluster.start(name)
}

for (const minConsensus of [null, 1]) {
  const kind = minConsensus === null ? 'free of leases' : 'with leases'

  tape(`${kind}: a cluster works as its oldest member does, and rises with the last one`, { timeout }, async (t) => {
    const cluster = new CoreCluster('abc', { minConsensus, levels: { a: 1, b: 1, c: 1 } }).startAll()
    t.deepEqual(cluster.settle(), [])
    t.deepEqual(writesOfAll(cluster), [])
    for (const [i, name] of ['a', 'b', 'c'].entries()) {
      t.deepEqual(levelsOf(cluster), [1, 1, 1])
      upgrade(cluster, name)
      t.deepEqual(cluster.settle(), [])
      t.deepEqual(writesOfAll(cluster), [], `after ${i + 1}`)
    }
    t.deepEqual(levelsOf(cluster), [2, 2, 2])
    for (const { disk } of cluster.nodes) t.deepEqual(disk.lineage, cluster.node('a').disk.lineage, 'one lineage')
    t.ok(cluster.node('a').disk.lineage.lines.length > 0)
  })

  tape(`${kind}: whoever dies while the level rises, and comes back`, { timeout }, async (t) => {
    let deaths = 0
    const isSampled = sampler()
    for (const victim of 'abc') {
      for (let step = 0; ; step += 3) {
        if (!isSampled()) continue
        const cluster = new CoreCluster('abc', { minConsensus, levels: { c: 1 } }).startAll()
        if (cluster.settle().length > 0) throw new Error('it is not founded')
        cluster.write('a', 'x', 'before')
        upgrade(cluster, 'c')
        if (!runSteps(cluster, step)) break
        if (cluster.node(victim).core !== null) cluster.crash(victim, (step / 3) % 3)
        deaths++
        cluster.start(victim)
        const wrong = [...cluster.settle(), ...writesOfAll(cluster)]
        if (wrong.length > 0 || levelsOf(cluster).some(level => level !== 2)) {
          t.fail(`${victim} at step ${step}: ${wrong.join(', ')} ${levelsOf(cluster).join(' ')}`)
          return
        }
      }
    }
    t.ok(deaths > scaled(50), `${deaths} deaths`)
  })
}

tape('a node that is put back to the old version is refused, or refuses to start, and the others go on', { timeout }, async (t) => {
  const isSampled = sampler()
  for (let step = 0; ; step += 3) {
    if (!isSampled()) continue
    const cluster = new CoreCluster('abc', { minConsensus: 1, levels: { c: 1 } }).startAll()
    cluster.settle()
    upgrade(cluster, 'c')
    if (!runSteps(cluster, step)) break
    cluster.crash('c', (step / 3) % 3)
    cluster.levels.c = 1
    cluster.start('c')
    const others = cluster.nodes.filter(({ name }) => name !== 'c')
    const wrong = cluster.settle(undefined, others)
    if (wrong.length > 0) return t.fail(`step ${step}: ${wrong.join(', ')}`)
    const known = others.map(({ core }) => core?.knownView?.level)
    // Either it had not risen, and c takes part as before; or it had, and c is out until it is upgraded again.
    const isOut = known[0] === 2
    t.deepEqual(known, isOut ? [2, 2] : [1, 1])
    if (isOut) {
      if (cluster.node('c').core !== null) cluster.crash('c')
      delete cluster.levels.c
      cluster.start('c')
    }
    const late = [...cluster.settle(), ...writesOfAll(cluster)]
    if (late.length > 0) return t.fail(`step ${step}, at last: ${late.join(', ')}`)
  }
})

tape('who joins or observes has to know the level', { timeout }, async (t) => {
  const cluster = new CoreCluster('ab', { minConsensus: 1 }).startAll()
  t.deepEqual(cluster.settle(), [])
  cluster.levels.c = cluster.levels.d = 1
  cluster.join('c')
  cluster.join('d', { observer: true })
  const members = cluster.nodes.filter(({ name }) => 'ab'.includes(name))
  t.deepEqual(cluster.settle(undefined, members), [])
  t.equal(membersOf(cluster, 'a'), 'ab')
  t.equal((cluster.node('d') as CoreNode).core?.knownView, null, 'it hears of nothing')
})
