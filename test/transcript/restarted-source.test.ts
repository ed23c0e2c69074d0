import tape from 'tape'
import type { Core } from '../../lib/core/core.ts'
import { CoreCluster } from '../support/core-cluster.ts'
import { writesOfAll } from './members.ts'

// A member that is not live stores what it fetches, but not the view in which that was committed. After a restart, it
// therefore reports an older view than its data are from, and looks like a source to a node that knows only that view.

const timeout = 60_000
const NAMES = 'abcdefghi'

const viewOf = (core: Core): number => core.knownView?.epoch ?? 0

function isolate (cluster: CoreCluster, name: string, except = ''): void {
  for (const other of NAMES) {
    if (other === name) continue
    cluster.apart.delete(`${other}>${name}`)
    cluster.apart.delete(`${name}>${other}`)
    if (except.includes(other)) {
      cluster.connect(name, other)
    } else {
      cluster.apart.add(`${name}>${other}`)
      cluster.disconnect(name, other)
    }
  }
}

function heal (cluster: CoreCluster): void {
  cluster.apart.clear()
  for (const name of NAMES) for (const other of NAMES) if (name < other) cluster.connect(name, other)
}

/** Runs, with time passing, until a step with this label is possible. */
function runUpTo (cluster: CoreCluster, label: string): void {
  const isThere = () => cluster.steps().some(step => step.label.startsWith(label))
  for (let ticks = 0; !isThere(); ticks++) {
    if (ticks > 200) throw new Error(`there is never a step "${label}"`)
    cluster.tick(50)
    cluster.run(isThere)
  }
}

/**
 * a leads a view without i, and dies with `stranded` writes that only b has received. b opens a second view, which
 * admits i, and is cut off before anybody follows. The others commit `committed` writes in a third view, and h fetches
 * them. Then h restarts, and meets only i.
 */
function restartSource (t: tape.Test, stranded: number, committed: number): CoreCluster {
  const cluster = new CoreCluster(NAMES, { minConsensus: 0, handsOver: false }).startAll()
  const coreOf = (name: string) => cluster.node(name).core as Core
  const write = (name: string, count: number, prefix: string) => {
    for (let i = 0; i < count; i++) {
      cluster.write(name, `${prefix}${i}`, `${prefix} ${i}`)
      cluster.run()
    }
  }
  t.deepEqual(cluster.settle(), [])
  isolate(cluster, 'i')
  cluster.pass(5000)
  isolate(cluster, 'i', 'bcdefgh')
  cluster.pass(1000)
  const first = viewOf(coreOf('h'))

  for (const name of 'cdefgh') cluster.frozen.add(`a>${name}`)
  write('a', stranded, 'stranded')
  cluster.crash('a')
  runUpTo(cluster, 'b>c accept')
  for (const name of NAMES) for (const deaf of 'hi') cluster.frozen.add(`${name}>${deaf}`)
  runUpTo(cluster, 'b>c view')
  for (const name of 'bhi') isolate(cluster, name)
  cluster.frozen.clear()
  const second = viewOf(coreOf('b'))
  cluster.pass(10_000)

  const source = [...'cdefg'].find(name => !coreOf(name).leads) as string
  write(source, committed, 'committed')
  isolate(cluster, 'h', source)
  cluster.pass(5000)
  t.equal(cluster.node('h').disk.data.size, committed, 'h has the data of the third view')
  cluster.crash('h')
  isolate(cluster, 'h', 'i')
  cluster.start('h')
  cluster.pass(5000)
  t.ok(first < second && second < coreOf('h').vow.epoch, 'there were three views')
  t.deepEqual([viewOf(coreOf('h')), viewOf(coreOf('i'))], [first, first], 'h and i know only the first')
  t.deepEqual([coreOf('i').vow.epoch, coreOf('b').leads], [second, true], 'i may still follow b in the second')
  return cluster
}

for (const [stranded, committed] of [[0, 1], [1, 4], [4, 1], [4, 4]] as const) {
  const name = `${stranded} stranded and ${committed} committed writes`
  tape(`a restarted source gives no data of a view that it cannot name: ${name}`, { timeout }, async (t) => {
    const cluster = restartSource(t, stranded, committed)
    const fetched = cluster.node('i').disk.data.size
    isolate(cluster, 'i', 'b')
    t.doesNotThrow(() => { cluster.pass(3000) }, 'i does not stop for a difference from the deposed coordinator')
    t.equal(fetched, 0, 'i was given nothing')
    cluster.start('a')
    heal(cluster)
    t.deepEqual(cluster.settle(), [])
    t.deepEqual(writesOfAll(cluster), [], 'all members go on')
  })
}

tape('a source that fetches from a restarted one does not pass those data on to a member that has promised less', { timeout }, async (t) => {
  const cluster = new CoreCluster(NAMES, { minConsensus: 0, handsOver: false }).startAll()
  const coreOf = (name: string) => cluster.node(name).core as Core
  t.deepEqual(cluster.settle(), [])
  isolate(cluster, 'i')
  cluster.pass(5000)

  // Three proposals fail, and only h keeps its promises.
  for (const name of 'bcdefg') cluster.node(name).stalled = true
  for (let i = 0; i < 3; i++) {
    cluster.crash('a')
    cluster.start('a')
    runUpTo(cluster, 'h persists vow')
    cluster.run()
  }
  isolate(cluster, 'h')
  for (const name of 'abcdefg') cluster.crash(name)
  for (const name of 'bcdefg') cluster.start(name)
  cluster.pass(8000)

  // g installs a view, fetches a write of the next one, and restarts.
  isolate(cluster, 'g')
  cluster.pass(8000)
  const writer = [...'bcdef'].find(name => !coreOf(name).leads) as string
  cluster.write(writer, 'key', 'value')
  isolate(cluster, 'g', writer)
  cluster.pass(3000)
  cluster.crash('g')
  isolate(cluster, 'g')
  cluster.start('g')

  isolate(cluster, 'i', 'h')
  runUpTo(cluster, 'i>h fetch')
  cluster.frozen.add('i>h')
  isolate(cluster, 'h', 'gi')
  cluster.pass(200)
  t.equal(cluster.node('h').disk.data.get('key'), 'value', 'h has fetched the write while the request of i was delayed')
  t.ok(coreOf('i').vow.epoch < viewOf(coreOf(writer)), 'i has not promised the epoch of that write')
  cluster.frozen.clear()
  const { length } = cluster.transcript
  cluster.run()
  const fetches = cluster.transcript.slice(length).filter(line => /^(i>h|h>i) fetch/.test(line))
  t.deepEqual(fetches, ['i>h fetch'], 'h holds the request')

  cluster.start('a')
  heal(cluster)
  t.deepEqual(cluster.settle(), [])
  t.deepEqual(writesOfAll(cluster), [], 'all members go on')
})
