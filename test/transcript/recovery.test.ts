import tape from 'tape'
import type { CoreCluster } from '../support/core-cluster.ts'
import { sampler } from '../support/tier.ts'
import { founded, walk, writesOfAll } from './members.ts'

const timeout = 120_000

/** Two of three are told to go on alone. */
function recovering (): CoreCluster {
  const cluster = founded('abc', 1)
  cluster.crash('c')
  cluster.node('c').gone = true
  cluster.pass(3000)
  for (const name of 'ab') cluster.recover(name, 'ab')
  return cluster
}

/** It dies, and the caller on the other one is told that the time is over. */
function giveUp (cluster: CoreCluster, victim: string, other: string): void {
  cluster.crash(victim)
  cluster.pass(200)
  cluster.recover(other, '')
  cluster.start(victim)
}

tape('a recovery that is given up half-way stops nobody', { timeout }, async (t) => {
  const sizes = new Set<number | undefined>()
  const isSampled = sampler()
  for (let at = 0; at < 50; at++) {
    for (const [victim, other] of [['a', 'b'], ['b', 'a']] as const) {
      if (!isSampled()) continue
      const cluster = recovering()
      walk(cluster, at)
      giveUp(cluster, victim, other)
      const problems = cluster.settleAmong('ab').concat(writesOfAll(cluster))
      if (problems.length > 0) {
        t.fail(`${victim} dies at step ${at}: ${problems.join('; ')}\n${cluster.transcript.slice(-100).join('\n')}`)
        return
      }
      sizes.add(cluster.node('a').core?.knownView?.members.length)
    }
  }
  t.deepEqual([...sizes].sort(), [2, 3], 'as the new cluster, or as the one before')
})

tape('one that is called again, and given up again, stops nobody either', { timeout }, async (t) => {
  const isSampled = sampler()
  for (const first of [16, 20]) {
    for (let second = 6; second < 24; second++) {
      if (!isSampled()) continue
      const cluster = recovering()
      walk(cluster, first)
      giveUp(cluster, 'b', 'a')
      for (const name of 'ab') cluster.recover(name, 'ab')
      walk(cluster, second)
      giveUp(cluster, 'b', 'a')
      const problems = cluster.settleAmong('ab').concat(writesOfAll(cluster))
      if (problems.length === 0) continue
      t.fail(`b dies at step ${first}, and ${second}: ${problems.join('; ')}\n${cluster.transcript.slice(-100).join('\n')}`)
      return
    }
  }
  t.pass('whatever was accepted')
})
