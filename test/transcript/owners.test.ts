import tape from 'tape'
import { Random } from '../../lib/tools/sim/random.ts'
import type { CoreCluster, WriteRecord } from '../support/core-cluster.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'
import { ready } from './survive.ts'

// Nodes whose keys belong to them, and that are away for longer than the others wait for them.

const timeout = 60_000
const SESSION_MS = 1000

/** Its keys belong to that node. */
function own (cluster: CoreCluster, name: string, value: string, sessionMs = SESSION_MS): WriteRecord {
  return cluster.write(name, `of ${name}`, value, undefined, '', sessionMs)
}

function separate (cluster: CoreCluster, name: string, others: string): void {
  for (const other of others) {
    cluster.apart.add(`${name}>${other}`)
    cluster.disconnect(name, other)
  }
}

function join (cluster: CoreCluster, name: string, others: string): void {
  cluster.apart.clear()
  for (const other of others) cluster.connect(name, other)
}

/** Whether the session of this node goes on, as the log says. */
function isOwner (cluster: CoreCluster, name: string): boolean {
  const { core } = cluster.node(name)
  const { sessionMs, ended } = core?.table.get(core.submissions.id) ?? {}
  return sessionMs !== undefined && ended !== true
}

tape('an owner whose end is hidden by a copy writes on under a new id', { timeout }, async (t) => {
  for (const name of ['b', 'o']) {
    const cluster = ready('abc', { minConsensus: 1, groupBytesMax: 100, logBytesMax: 500 })
    if (name === 'o') cluster.join(name, { observer: true })
    cluster.settle()
    own(cluster, name, 'first')
    cluster.settle()
    const { copies } = cluster.counts
    separate(cluster, name, 'abc'.replace(name, ''))
    const plain = cluster.write(name, 'x', 'plain')
    const owned = own(cluster, name, 'second')
    cluster.pass(3 * SESSION_MS)
    for (let i = 0; i < 20; i++) {
      cluster.write('a', `k${i % 3}`, `away ${i}`)
      cluster.pass(50)
    }
    cluster.pass(600)
    join(cluster, name, 'abc'.replace(name, ''))
    t.deepEqual(cluster.settle(), [])
    t.ok(cluster.counts.copies > copies, `${name} has got a copy`)
    const later = own(cluster, name, 'third')
    t.deepEqual(cluster.settle(), [])
    t.deepEqual([plain, owned, later].map(({ settlement }) => settlement?.outcome), ['committed', 'committed', 'committed'])
    t.ok(isOwner(cluster, name))
  }
})

tape('what waited while a session ended belongs to the next one', { timeout }, async (t) => {
  const cluster = ready('abc', { minConsensus: 1 })
  own(cluster, 'b', 'first')
  cluster.settle()
  separate(cluster, 'b', 'ac')
  cluster.pass(3 * SESSION_MS)
  const write = own(cluster, 'b', 'second')
  join(cluster, 'b', 'ac')
  t.deepEqual(cluster.settle(), [])
  t.equal(write.settlement?.outcome, 'committed')
  cluster.pass(5 * SESSION_MS)
  t.ok(isOwner(cluster, 'b'), 'which goes on')
})

tape('what an owner had under way when its session ended never happens, and all tell so', { timeout }, async (t) => {
  const cluster = ready('abc', { minConsensus: 1 })
  own(cluster, 'b', 'first')
  cluster.settle()
  cluster.frozen.add('b>a')
  const write = cluster.write('b', 'x', 'late', 100)
  cluster.pass(100)
  cluster.frozen.clear()
  separate(cluster, 'b', 'ac')
  cluster.pass(3 * SESSION_MS)
  join(cluster, 'b', 'ac')
  t.deepEqual(cluster.settle(), [])
  const { outcome, transaction } = write.settlement as WriteRecord['settlement'] & { transaction: string }
  t.equal(outcome, 'unknown', 'to its caller')
  const [origin, number] = transaction.split(':').map(Number) as [number, number]
  t.deepEqual([...'abc'].map(name => cluster.node(name).core?.table.fate(origin, number)), ['aborted', 'aborted', 'aborted'])
})

tape('whoever leaves, or is removed, gives its keys up at once', { timeout }, async (t) => {
  for (const [name, by] of [['a', 'a'], ['b', 'b'], ['b', 'c']] as const) {
    const cluster = ready('abcd', { minConsensus: 1 })
    own(cluster, name, 'first', 1e9)
    cluster.settle()
    const { id } = cluster.node(name).core?.submissions ?? { id: 0 }
    cluster.remove(by, name)
    t.deepEqual(cluster.settle(), [])
    t.ok(cluster.node(name).gone)
    t.ok(cluster.coordinator?.core?.table.get(id)?.ended, `${name} is removed by ${by}`)
  }
})

tape('no log has the end of an owner that counts on its keys, while views and lines come and go', { timeout }, async (t) => {
  let ends = 0
  for (const seed of seedsOr(1, scaled(60))) {
    const random = new Random(seed)
    const cluster = ready('abcde', { minConsensus: 1, failureTimeoutMs: 200 })
    own(cluster, 'b', 'first')
    cluster.settle()
    const id = cluster.node('b').core?.submissions.id ?? 0
    for (let ms = 0; ms < 8000; ms += 50) {
      // Views without d and e, and with them; and b may lose its ways to the others, one by one.
      for (const name of 'de') {
        const { core } = cluster.node(name)
        if (random.chance(0.1)) {
          if (core === null) cluster.start(name)
          else cluster.crash(name)
        }
      }
      const other = random.pick([...'ac'])
      if (random.chance(0.1)) separate(cluster, 'b', other)
      else if (random.chance(0.05)) join(cluster, 'b', 'ac')
      cluster.pass(50)
      const core = cluster.node('b').core
      if (core?.submissions.id !== id) break
      const isEnded = cluster.nodes.some(node => node.core?.table.get(id)?.ended === true)
      ends += Number(isEnded)
      if (isEnded && core.ownership.remainingMs(cluster.now, cluster.now) > 0) return t.fail(`seed ${seed}: b counts on its keys, and a log has its end`)
    }
  }
  if (hasDefaultSeeds) t.ok(ends > 0, `${ends} times, it has ended`)
  else t.pass('no seed fails')
})

tape('an owner whose first key comes late, after it was excluded, keeps it', { timeout }, async (t) => {
  const cluster = ready('abc', { minConsensus: 1, failureTimeoutMs: 200 })
  // It has its id, and the coordinator has led for longer than a session.
  cluster.write('b', 'x', '1')
  cluster.pass(5 * SESSION_MS)
  cluster.frozen.add('b>a')
  const write = own(cluster, 'b', 'first')
  for (let ms = 0; ms < 5000 && cluster.node('a').core?.knownView?.live.length === 3; ms += 10) cluster.pass(10)
  t.equal(cluster.node('a').core?.knownView?.live.length, 2)
  cluster.frozen.clear()
  t.deepEqual(cluster.settle(), [])
  t.equal(write.settlement?.outcome, 'committed')
  t.ok(isOwner(cluster, 'b'))
})
