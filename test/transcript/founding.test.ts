import tape from 'tape'
import { CoreCluster } from '../support/core-cluster.ts'
import { sampler } from '../support/tier.ts'

// Two clusters are never founded by nodes that list one another, and no founder is bound for good to what cannot be founded.

const timeout = 120_000

/**
 * b and c list one another, and a lists both. c is bound to {b, c}, which b has proposed; before b hears of that, a proposes {a, b, c}, and b
 * is bound to that.
 */
function crossed (old = ''): CoreCluster {
  const cluster = new CoreCluster('abc', { minConsensus: 1, lists: { a: 'bc', b: 'c', c: 'b' }, old })
  cluster.frozen.add('b>c')
  cluster.start('b')
  cluster.start('c')
  cluster.frozen.add('a>b').add('a>c')
  cluster.start('a')
  cluster.run()
  cluster.frozen.clear()
  cluster.frozen.add('c>b').add('a>b')
  cluster.run(({ label }) => label.startsWith('a>c propose'))
  cluster.frozen.delete('a>b')
  cluster.frozen.add('b>a').add('b>c').add('a>c')
  cluster.run()
  cluster.frozen.clear()
  return cluster
}

/** To whom each founder is bound. */
function vowsOf (cluster: CoreCluster): string[] {
  return cluster.nodes.map(({ disk }) => cluster.nodes.filter(({ id }) => disk.vow.members.includes(id)).map(({ name }) => name).join(''))
}

tape('founders that are bound to two sets, of which neither can be founded', { timeout }, async (t) => {
  t.deepEqual(vowsOf(crossed()), ['', 'abc', 'bc'])
  for (const old of ['', 'a', 'b', 'c', 'bc']) {
    const cluster = crossed(old)
    const problems = cluster.settle()
    // Of the first release, both stay bound.
    if (old === 'bc') t.deepEqual(vowsOf(cluster), ['', 'abc', 'bc'])
    else t.deepEqual([problems, cluster.clusters.size], [[], 1], `${old === '' ? 'no node' : old} runs the first release`)
  }
})

tape('whoever dies at whatever step of that', { timeout }, async (t) => {
  let steps = 0
  crossed().run(() => steps++ < 0)
  t.ok(steps > 50, `it takes ${steps} steps`)
  let cases = 0
  const isSampled = sampler()
  for (let at = 0; at <= steps; at += 2) {
    for (const victim of 'abc') {
      for (const landed of [0, 1, 2]) {
        if (!isSampled()) continue
        const cluster = crossed()
        let left = at
        cluster.run(() => left-- === 0)
        cluster.crash(victim, landed)
        cluster.run()
        cluster.start(victim)
        cases++
        const problems = cluster.settle()
        if (problems.length > 0 || cluster.clusters.size !== 1) {
          t.fail(`${victim} dies at step ${at}, ${landed} persists landed: ${problems.join('; ')}\n${cluster.transcript.slice(-200).join('\n')}`)
          return
        }
      }
    }
  }
  t.pass(`${cases} deaths`)
})

/** Two of three that list one another, a moment before they begin without the third. */
function impatient (): CoreCluster {
  const cluster = new CoreCluster('abc', { minConsensus: 1, founders: 2, lists: { a: 'bc', b: 'ac', c: 'ab' } })
  cluster.start('a')
  cluster.start('b')
  for (let ms = 0; ms < 9900; ms += 100) {
    cluster.run()
    cluster.tick(100)
  }
  return cluster
}

/** So many steps, and time goes by when there are no more. */
function walk (cluster: CoreCluster, steps: number): void {
  for (let ticks = 0, left = steps; ticks < 10 && left > 0; ticks++) {
    cluster.run(() => left-- === 0)
    cluster.tick(100)
  }
}

tape('two begin without a third: whoever dies, or comes, at whatever step', { timeout }, async (t) => {
  t.deepEqual(impatient().clusters.size, 0)
  const alone = impatient()
  walk(alone, 300)
  t.deepEqual(alone.settleAmong('ab'), [])
  let cases = 0
  const isSampled = sampler()
  for (let at = 0; at < 100; at++) {
    for (const [comer, victim] of [['', 'a'], ['', 'b'], ['c', ''], ['c', 'a'], ['c', 'b']] as const) {
      if (!isSampled()) continue
      const cluster = impatient()
      walk(cluster, at)
      if (comer !== '') cluster.start(comer)
      if (victim !== '') {
        walk(cluster, at % 7)
        cluster.crash(victim, at % 3)
        cluster.run()
        cluster.start(victim)
      }
      const problems = cluster.settleAmong(`ab${comer}`)
      cluster.startAll()
      problems.push(...cluster.settle())
      cases++
      if (problems.length > 0 || cluster.clusters.size !== 1) {
        t.fail(`step ${at}, ${comer} comes, ${victim} dies: ${cluster.clusters.size} clusters; ${problems.join('; ')}\n${cluster.transcript.slice(-200).join('\n')}`)
        return
      }
    }
  }
  t.pass(`${cases} deaths and late comers`)
})
