import tape from 'tape'
import type { CoreCluster } from '../support/core-cluster.ts'
import { sampler } from '../support/tier.ts'
import { founded, membersOf, walk, writesOfAll } from './members.ts'

const timeout = 120_000

/**
 * Two of three are gone for good, and the third lacks what they wrote last. An observer has that; others joined too late to get in: one
 * beside the members, one in the place of a dead one, and one that only votes.
 */
function bereft (): CoreCluster {
  const cluster = founded('abc', 1)
  cluster.crash('c')
  cluster.pass(3000)
  cluster.join('o', { observer: true })
  cluster.write('a', 'y', 'lost')
  cluster.settleAmong('abo')
  for (const name of 'ab') {
    cluster.crash(name)
    cluster.node(name).gone = true
  }
  cluster.start('c')
  cluster.join('d')
  cluster.join('e', { replaces: 'a' })
  cluster.join('w', { witness: true })
  cluster.pass(3000)
  cluster.forget()
  return cluster
}

tape('who is no member follows the survivors, whatever it holds', { timeout }, async (t) => {
  const cluster = bereft()
  t.equal(cluster.node('o').disk.data.get('y'), 'lost')
  t.notOk(cluster.node('d').core?.ready)
  cluster.recover('c', 'c')
  t.deepEqual(cluster.settle(), [])
  t.equal(cluster.node('c').core?.knownView?.members.length, 4, 'all but the observer')
  t.deepEqual([...'cdeo'].map(name => cluster.node(name).disk.data.get('y')), [undefined, undefined, undefined, undefined])
  t.ok([...'cdeow'].every(name => cluster.node(name).core?.complete), 'nobody waits for a copy that it does not get')
  t.deepEqual(cluster.nodes.flatMap(({ denied }) => denied), [])
  t.deepEqual(writesOfAll(cluster), [])
})

tape('one of them dies, or the survivor, at whatever step of that', { timeout }, async (t) => {
  const prepare = (): CoreCluster => {
    const cluster = bereft()
    cluster.recover('c', 'c')
    return cluster
  }
  const steps = walk(prepare(), Infinity)
  const isSampled = sampler()
  for (let at = 0; at <= Math.min(steps, 120); at += 3) {
    for (const victim of 'cdeow') {
      if (!isSampled()) continue
      const cluster = prepare()
      walk(cluster, at)
      cluster.crash(victim, at % 3)
      cluster.run()
      cluster.start(victim)
      // As people would.
      if (membersOf(cluster, 'c').includes('a')) cluster.recover('c', 'c')
      const problems = cluster.settle().concat(writesOfAll(cluster), cluster.nodes.flatMap(({ denied }) => denied))
      if (problems.length === 0 && cluster.node('o').disk.data.get('y') === undefined) continue
      t.fail(`${victim} dies at step ${at}: ${problems.join('; ')}\n${cluster.transcript.slice(-100).join('\n')}`)
      return
    }
  }
  t.pass(`${steps} steps`)
})

tape('what one of them had applied before says nothing afterwards', { timeout }, async (t) => {
  const cluster = founded('abc', 1)
  cluster.crash('c')
  cluster.pass(3000)
  // It follows the log, and has to wait until that one is gone.
  const d = cluster.join('d', { replaces: 'b' })
  cluster.pass(500)
  for (let i = 0; i < 10; i++) {
    cluster.write('a', 'y', `lost ${i}`)
    cluster.settleAmong('ab')
  }
  cluster.pass(500)
  // The last step is still on its way to its disk when it hears of the survivor.
  d.stalled = true
  cluster.write('a', 'y', 'lost')
  cluster.pass(200)
  for (const name of 'ab') {
    cluster.crash(name)
    cluster.node(name).gone = true
  }
  cluster.start('c')
  cluster.run()
  cluster.forget()
  t.ok(d.persists.length > 0)
  cluster.recover('c', 'c')
  cluster.pass(200)
  d.stalled = false
  t.deepEqual(cluster.settle(), [])
  t.deepEqual(d.denied, [])
  t.equal(membersOf(cluster, 'c'), 'cd')
  t.deepEqual(writesOfAll(cluster), [])
})
