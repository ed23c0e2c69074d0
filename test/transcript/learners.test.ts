import tape from 'tape'
import type { Core } from '../../lib/core/core.ts'
import type { Message } from '../../lib/core/model/messages.ts'
import { isLive } from '../../lib/core/model/view.ts'
import type { ClusterOptions, CoreCluster, CoreNode } from '../support/core-cluster.ts'
import { scaled } from '../support/tier.ts'
import { ready, runSteps, stepsOf } from './survive.ts'

// The safety rules of demotions and learners, each at the moment where it matters. After every step, the cluster checks
// that no node reads stale data, and that an acknowledged write is on enough disks.

const timeout = 60_000

/** Led by a, with the default failure timeout. Each member has written, and holds a lease. */
function started (names: string, options: ClusterOptions = {}): CoreCluster {
  const cluster = ready(names, { minConsensus: 1, failureTimeoutMs: 5000, ...options })
  for (const name of names) cluster.write(name, 'x', `first of ${name}`)
  cluster.pass(1000)
  return cluster
}

function coreOf (cluster: CoreCluster, name: string): Core { return cluster.node(name).core as Core }

/** As the first node knows it. */
function liveOf (cluster: CoreCluster, name = 'a'): string {
  const { knownView } = coreOf(cluster, name)
  return cluster.nodes.filter(({ id }) => knownView !== null && isLive(knownView, id)).map(({ name }) => name).join('')
}

/** Nothing arrives to or from this node, although it runs and keeps its sessions. */
function cutOff (cluster: CoreCluster, name: string, isCut = true): void {
  for (const other of cluster.nodes) {
    for (const line of [`${name}>${other.name}`, `${other.name}>${name}`]) cluster.frozen[isCut ? 'add' : 'delete'](line)
  }
}

function passUntil (cluster: CoreCluster, isSo: () => boolean, limitMs = 3000): void {
  for (const end = cluster.now + limitMs; !isSo(); cluster.pass(50)) {
    if (cluster.now >= end) throw new Error(`not within ${limitMs} ms: ${String(isSo)}`)
  }
}

function withLearner (names: string, name: string, options: ClusterOptions = {}): CoreCluster {
  const cluster = started(names, options)
  cutOff(cluster, name)
  const write = cluster.write('b', 'x', 'that waits')
  passUntil(cluster, () => write.settlement !== null)
  cutOff(cluster, name, false)
  passUntil(cluster, () => coreOf(cluster, name).isLearner && coreOf(cluster, name).ready)
  return cluster
}

tape('nothing commits while a demoted member may still read under its lease', { timeout }, async (t) => {
  const cluster = started('abc')
  cutOff(cluster, 'c')
  const write = cluster.write('a', 'x', 'new')
  passUntil(cluster, () => liveOf(cluster) === 'ab')
  t.ok(coreOf(cluster, 'c').isCurrent, 'c is demoted, and still reads')
  t.equal(write.settlement, null)
  passUntil(cluster, () => write.settlement !== null, 400)
  t.notOk(coreOf(cluster, 'c').isCurrent)
})

tape('the wait for leases ends once every member knows the new view, and no sooner', { timeout }, async (t) => {
  const cluster = started('abcde')
  for (const name of 'de') cutOff(cluster, name)
  const write = cluster.write('a', 'x', 'new')
  passUntil(cluster, () => liveOf(cluster) === 'abc')
  const demotedAt = cluster.now
  for (const line of ['a>d', 'd>a']) cluster.frozen.delete(line)
  cluster.run()
  t.same([coreOf(cluster, 'd').isCurrent, coreOf(cluster, 'e').isCurrent], [false, true], 'only d has heard of it')
  t.equal(write.settlement, null)
  for (const line of ['a>e', 'e>a']) cluster.frozen.delete(line)
  cluster.run()
  t.equal(write.settlement?.outcome, 'committed')
  t.equal(cluster.now, demotedAt, 'no time has passed')
})

tape('a promise in STATUS does not end the wait for leases, because a crash can undo it', { timeout }, async (t) => {
  const cluster = started('abc')
  const [a, b, c] = cluster.nodes as [CoreNode, CoreNode, CoreNode]
  const deliver = (from: CoreNode, to: Core, message: Message) => to.step({ type: 'message', from: from.id, message }, to.now, to.wall)
  const { epoch, cluster: id, members } = coreOf(cluster, 'c').knownView!
  deliver(b, coreOf(cluster, 'c'), { type: 'propose', epoch: epoch + 1, known: epoch, cluster: id, members, without: [], recover: false })
  const { status } = coreOf(cluster, 'c').agreement
  t.equal(status.promised, epoch + 1, 'STATUS shows a promise before it is durable')
  cluster.crash('c')
  cluster.start('c')
  for (const name of 'ab') cluster.connect(name, 'c')
  cluster.pass(1000)

  cutOff(cluster, 'c')
  cluster.write('a', 'x', 'new')
  passUntil(cluster, () => liveOf(cluster) === 'ab')
  const { committed, knownView } = coreOf(cluster, 'a')
  t.equal(knownView?.epoch, status.promised)
  // This is what a has of c if it has not noticed the restart.
  deliver(c, a.core!, status)
  t.ok(coreOf(cluster, 'c').isCurrent, 'c reads under a lease that it got after its restart')
  t.equal(coreOf(cluster, 'a').committed, committed, 'nothing commits')
})

tape('a grant that was owed to an earlier start gives no lease', { timeout }, async (t) => {
  // A clock begins anew with its process, so two starts can name a heartbeat alike.
  for (let aliveMs = 0; aliveMs < 300; aliveMs += 50) {
    for (let backMs = 50; backMs <= 200; backMs += 50) {
      const cluster = started('abc')
      cluster.pass(aliveMs)
      cluster.crash('c')
      cluster.node('c').offset -= backMs
      cluster.start('c')
      for (const name of 'ab') {
        cluster.frozen.add(`c>${name}`)
        cluster.connect(name, 'c')
      }
      cluster.pass(200)
      t.notOk(coreOf(cluster, 'c').isCurrent, `after ${aliveMs} ms, and ${backMs} ms back`)
    }
  }
})

tape('after recover(), the leases of the lost members are waited out', { timeout }, async (t) => {
  const cluster = started('abc')
  cutOff(cluster, 'c')
  for (const name of 'ab') cluster.disconnect(name, 'c')
  for (const name of 'ab') cluster.recover(name, 'ab')
  const write = cluster.write('a', 'x', 'new')
  cluster.run()
  t.equal(coreOf(cluster, 'a').installedView?.members.length, 2, 'all members of the new cluster have promised')
  t.ok(coreOf(cluster, 'c').isCurrent)
  t.equal(write.settlement, null)
  passUntil(cluster, () => write.settlement !== null, 800)
})

tape('a read on a learner waits for all that was acknowledged before its call', { timeout }, async (t) => {
  const cluster = withLearner('abc', 'c')
  const c = cluster.node('c')
  c.stalled = true
  const write = cluster.write('a', 'x', 'new')
  cluster.run()
  t.equal(write.settlement?.outcome, 'committed', 'the write does not wait for the disk of c')
  const number = cluster.read('c')
  cluster.run()
  t.ok(coreOf(cluster, 'c').confirmedRead < number, 'the read does')
  c.stalled = false
  cluster.run()
  t.equal(coreOf(cluster, 'c').confirmedRead, number)
})

tape('an index does not confirm a read that was called while it was on its way', { timeout }, async (t) => {
  const cluster = withLearner('abc', 'c')
  cluster.frozen.add('b>c')
  const first = cluster.read('c')
  cluster.run()
  cluster.node('c').stalled = true
  cluster.write('a', 'x', 'new')
  cluster.run()
  cluster.read('c')
  cluster.frozen.clear()
  cluster.run()
  t.equal(coreOf(cluster, 'c').confirmedRead, first)
})

tape('the answer to an earlier question does not confirm a later read', { timeout }, async (t) => {
  const cluster = withLearner('abc', 'c')
  // The answer of b is held up, so c asks a, too.
  cluster.frozen.add('b>c')
  const first = cluster.read('c')
  passUntil(cluster, () => coreOf(cluster, 'c').confirmedRead >= first)
  cluster.frozen.add('a>c')
  cluster.node('c').stalled = true
  cluster.write('a', 'x', 'new')
  cluster.run()
  const second = cluster.read('c')
  cluster.frozen.delete('b>c')
  t.ok(stepsOf(cluster).includes('b>c index'), 'the late answer arrives')
  t.ok(coreOf(cluster, 'c').confirmedRead < second)
})

tape('a demoted coordinator submits again what was cut from its log, before its later writes', { timeout }, async (t) => {
  const cluster = started('abc')
  cutOff(cluster, 'a')
  const cut = cluster.write('a', 'x', 'in the old log only')
  cluster.write('b', 'y', 'that waits')
  passUntil(cluster, () => liveOf(cluster, 'b') === 'bc' && cluster.writes.at(-1)?.settlement !== null)
  const { cuts } = cluster.counts
  cutOff(cluster, 'a', false)
  cluster.run(() => coreOf(cluster, 'a').isLearner)
  const later = cluster.write('a', 'x', 'later')
  cluster.pass(500)
  t.ok(coreOf(cluster, 'a').isLearner && cluster.counts.cuts > cuts, 'a is a learner, and has cut its log')
  t.same([cut, later].map(({ settlement }) => settlement?.outcome), ['committed', 'committed'])
})

tape('a learner acknowledges no write that was committed among too few members', { timeout }, async (t) => {
  const cluster = withLearner('abcde', 'e', { minConsensus: 3 })
  cluster.node('d').stalled = true
  const write = cluster.write('e', 'x', 'new')
  cluster.run()
  cluster.crash('d')
  cutOff(cluster, 'e')
  const { end } = coreOf(cluster, 'a')
  passUntil(cluster, () => liveOf(cluster) === 'abc' && coreOf(cluster, 'a').committed >= end)
  // It fetches from the others, and cannot be admitted.
  for (const line of ['b>e', 'e>b', 'c>e', 'e>c']) cluster.frozen.delete(line)
  passUntil(cluster, () => coreOf(cluster, 'e').applied >= end)
  t.ok(coreOf(cluster, 'e').isLearner && coreOf(cluster, 'e').table.fate(coreOf(cluster, 'e').submissions.id, 2) === 'committed')
  t.equal(write.settlement, null, 'the write is applied there, and waits')
  cutOff(cluster, 'e', false)
  t.same(cluster.settleAmong('abce'), [])
  t.equal(write.settlement?.outcome, 'committed')
})

tape('asking for the outcome of a write does not abort it while its learner can submit it', { timeout }, async (t) => {
  const cluster = withLearner('abc', 'c')
  cluster.frozen.add('c>a')
  const write = cluster.write('c', 'x', 'new')
  cluster.ask('b', `${coreOf(cluster, 'c').submissions.id}:2`)
  cluster.run()
  cluster.frozen.clear()
  cluster.run()
  t.equal(write.settlement?.outcome, 'committed')
})

tape('any member may crash at any step of the calls of a learner, or of its promotion', { timeout }, async (t) => {
  const scenes: Record<string, (cluster: CoreCluster) => void> = {
    calls (cluster) {
      cluster.write('b', 'x', 'elsewhere')
      cluster.write('c', 'x', 'on the learner')
      cluster.read('c')
    },
    promotion (cluster) {
      // Until the proposal is about to arrive.
      for (let ticks = 0; ticks < 100 && cluster.steps().length === 0; ticks++) {
        cluster.tick(50)
        cluster.run(({ label }) => label.includes('propose'))
      }
      cluster.write('c', 'x', 'on the learner')
      cluster.read('c')
    }
  }
  const stride = Math.ceil(40 / scaled(10))
  for (const [name, begin] of Object.entries(scenes)) {
    const counted = withLearner('abc', 'c')
    begin(counted)
    const { length } = stepsOf(counted)
    const problems: string[] = []
    for (let step = 0; step < length; step++) {
      if (step % (name === 'calls' ? Math.ceil(stride / 4) : stride) !== 0) continue
      for (const victim of 'abc') {
        const cluster = withLearner('abc', 'c')
        begin(cluster)
        runSteps(cluster, step)
        cluster.crash(victim)
        const found = cluster.settleAmong('abc'.replace(victim, ''))
        cluster.start(victim)
        problems.push(...[...found, ...cluster.settle()].map(problem => `${victim} at step ${step}: ${problem}`))
      }
    }
    t.ok(length > 20)
    t.same(problems, [], `${name}: ${length} steps`)
  }
})

/** The disk of a hangs, and its proposal of a view without itself is about to arrive. */
function steppingDown (): CoreCluster {
  const cluster = started('abc')
  cluster.node('a').stalled = true
  cluster.write('b', 'x', 'that waits')
  cluster.run()
  for (let ticks = 0; ticks < 20 && cluster.steps().length === 0; ticks++) {
    cluster.tick(50)
    cluster.run(({ label }) => label.includes('propose'))
  }
  return cluster
}

tape('a coordinator steps down without its own disk', { timeout }, async (t) => {
  const cluster = steppingDown()
  const write = cluster.write('c', 'x', 'new')
  cluster.run()
  t.same([liveOf(cluster, 'b'), write.settlement?.outcome], ['bc', 'committed'])
})

tape('the lease of a coordinator that steps down is waited out', { timeout }, async (t) => {
  const cluster = steppingDown()
  cluster.run(({ label }) => label.includes('lead'))
  for (const line of ['b>a', 'c>a']) cluster.frozen.add(line)
  const write = cluster.write('c', 'x', 'new')
  cluster.run()
  t.same([liveOf(cluster, 'b'), coreOf(cluster, 'a').isCurrent, write.settlement], ['bc', true, null], 'a still reads')
  passUntil(cluster, () => write.settlement !== null, 800)
  t.notOk(coreOf(cluster, 'a').isCurrent)
})

tape('another member finishes for a coordinator that has stepped down', { timeout }, async (t) => {
  const cluster = steppingDown()
  for (const line of ['b>a', 'c>a']) cluster.frozen.add(line)
  const { length } = cluster.transcript
  passUntil(cluster, () => liveOf(cluster, 'b') === 'bc')
  t.same(cluster.transcript.slice(length).filter(line => line.startsWith('b>c propose')), ['b>c propose(3)'], 'in one attempt')
})

tape('any member may crash and return at any step of a coordinator that steps down', { timeout }, async (t) => {
  const { length } = stepsOf(steppingDown())
  const problems: string[] = []
  for (let step = 0; step < length; step += Math.ceil(10 / scaled(10))) {
    for (const victim of 'abc') {
      const cluster = steppingDown()
      runSteps(cluster, step)
      cluster.crash(victim)
      cluster.node('a').stalled = false
      // The coordinator has stored nothing of its proposal, so its next start may propose the same epoch.
      cluster.start(victim)
      problems.push(...cluster.settle().map(problem => `${victim} at step ${step}: ${problem}`))
    }
  }
  t.ok(length > 20)
  t.same(problems, [], `${length} steps`)
})

tape('writes go on while a learner stores its promise', { timeout }, async (t) => {
  const cluster = withLearner('abc', 'c')
  for (let ticks = 0; ticks < 100 && cluster.steps().length === 0; ticks++) {
    cluster.tick(50)
    cluster.run(({ label }) => label.includes('propose'))
  }
  cluster.node('c').stalled = true
  cluster.run()
  t.ok(coreOf(cluster, 'c').vow.epoch > coreOf(cluster, 'a').vow.epoch, 'it has been asked')
  for (let ms = 0; ms < 3000; ms += 500) {
    cluster.pass(500)
    const write = cluster.write('b', 'x', `after ${ms} ms`)
    cluster.run()
    t.equal(write.settlement?.outcome, 'committed')
  }
  cluster.node('c').stalled = false
  cluster.run()
  t.equal(liveOf(cluster), 'abc')
})

tape('a failover does not wait for the disk of a member that is catching up', { timeout }, async (t) => {
  for (const victim of 'ab') {
    const cluster = started('abcde')
    cluster.stop('e')
    passUntil(cluster, () => liveOf(cluster) === 'abcd')
    cluster.end('e')
    cluster.start('e')
    cluster.node('e').stalled = true
    for (const name of 'abcd') cluster.connect(name, 'e')
    cluster.pass(700)
    cutOff(cluster, victim)
    const write = cluster.write('c', 'x', 'new')
    cluster.pass(2000)
    t.equal(write.settlement?.outcome, 'committed', `without ${victim}`)
  }
})
