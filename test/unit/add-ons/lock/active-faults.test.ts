/** `runActive()` through clock steps and full disks, and what it logs. */
import { once } from 'node:events'
import test from 'tape'
import { acquire, runActive } from '../../../../lib/add-ons/lock/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { activeScene, emptyScene, isolate } from '../../../sim/harness/active-scene.ts'
import { restarting } from '../../../sim/harness/restarting.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 120_000

for (const role of ['member', 'observer', 'client']) {
  test(`a step of the wall clock does not end a term: ${role}`, { timeout }, async (t) => {
    const { cluster, holder, sockets, terms, call, pass, until } = await emptyScene()
    const machine = role === 'observer' ? cluster.addMachine('o', cluster.names, { role, minConsensus: undefined }) : holder
    machine.start()
    const { db: host, process } = role === 'client' ? sockets.connect('client') : { db: machine.replicator, process: machine.process }
    const wall = process.wall.bind(process)
    void call(role, host)
    await pass(1000)
    const ordinary = await until(acquire(host, 'ordinary'))
    for (const aheadMs of [20_000, 17_000, -3_600_000]) {
      process.wall = () => wall() + aheadMs
      await pass(6000)
    }
    t.deepEqual(terms.map(({ signal }) => signal.reason?.message), [undefined], 'the term lasts')
    t.equal(await until(errorCode(terms[0]!.db.put('k', 'v'))), 'resolved')
    t.ok(ordinary.signal.aborted, 'an ordinary lock, which has no fence, is given up')
  })
}

test('a member that wakes cut off after a minute soon ends its term', { timeout }, async (t) => {
  // A suspension looks like a step of the wall clock.
  for (const [fault, limitMs] of [['pause', 200], ['suspend', 3200]] as const) {
    const { cluster, holder, signal, pass } = await activeScene()
    isolate(cluster, holder)
    holder[fault]()
    await pass(60_000)
    holder.resume()
    t.ok(await cluster.run(() => signal.aborted, limitMs), `the signal aborts in time after a ${fault}`)
  }
})

test('a caller outlasts a full disk, if its node can restart', { timeout }, async (t) => {
  for (const [canRestart, isActive] of [[true, false], [true, true], [false, false], [false, true]]) {
    const { cluster, holder, others: [other, writer], terms, call, queue, keepWriting, pass, until } = await emptyScene({ replicator: { writeTimeoutMs: 1000 } })
    holder.kill()
    if (canRestart) holder.program = restarting
    holder.start()
    await until(holder.replicator.ready())
    let outcome = 'waits'
    if (!isActive) await queue(other)
    void errorCode(call(holder.name, holder.replicator)).then(code => { outcome = code })
    await pass(1500)
    if (isActive) await queue(other)
    keepWriting(writer)
    holder.behaviour.full = true
    await pass(4000)
    t.deepEqual([holder.replicator.status, outcome], ['failed', canRestart ? 'waits' : 'LEVEL_STORE_FAILED'], 'it waits only for a restart')
    if (!canRestart) continue
    holder.behaviour.full = false
    await pass(4000)
    t.equal(terms.at(-1)!.name, other.name)
    void other.replicator.close()
    t.ok(await cluster.run(() => terms.at(-1)!.name === holder.name, 1500), 'it is a standby again')
  }
})

test('a close ends the wait for room on the disk', { timeout }, async (t) => {
  const { holder, call, keepWriting, pass, until } = await emptyScene({ replicator: { writeTimeoutMs: 1000 } })
  holder.kill()
  holder.program = restarting
  holder.start()
  const ending = errorCode(call(holder.name, holder.replicator))
  await pass(1500)
  holder.behaviour.full = true
  keepWriting(holder)
  await pass(3000)
  void errorCode(holder.replicator.close())
  t.equal(await until(ending), 'resolved')
})

test('a logger gets a line for each term, and the console gets none', { timeout }, async (t) => {
  const { holder, others, sockets, logger, terms, infos, call, queue, pass } = await emptyScene()
  await queue(holder)
  void call('client', sockets.connect('client', { logger }).db)
  await pass(500)
  void holder.replicator.close()
  await pass(1000)
  t.deepEqual(infos.filter(line => line.includes('runActive')), [` (${holder.name})`, ''].map((name, i) =>
    `quorum-level${name}: runActive("library"): This process is now active, with the token ${terms[i]!.term.token}`))
  t.notOk(infos.join().includes(`(${others[0].name}): runActive`))

  const warn = t.capture(console as any, 'warn')
  const silent = await activeScene({ replicator: { logger: undefined } })
  t.deepEqual([silent.terms.length, warn()], [1, []])
})

test('a start that blocks the event loop gets advice', { timeout }, async (t) => {
  for (const ms of [8000, 20_000]) {
    const { holder, warnings, pass } = await activeScene()
    holder.pause()
    await pass(ms)
    holder.resume()
    await pass(3000)
    t.match(warnings.join('\n'), /no longer active: .*long start, block the event loop less, or raise failureTimeoutMs/, `${ms} ms`)
  }
})

test('an idle member that hears only a witness, or needs no lease, does not count as cut off', { timeout }, async (t) => {
  for (const hasWitness of [true, false]) {
    const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: hasWitness ? 0 : 2, consistency: 'strong', failureTimeoutMs: 1000 } })
    if (hasWitness) cluster.machine('c').options = { role: 'witness', failureTimeoutMs: 1000 }
    await cluster.start().run(() => cluster.ready)
    const signals: AbortSignal[] = []
    void runActive(cluster.machine('a').replicator, 'x', async signal => { signals.push(signal); await once(signal, 'abort') })
    await cluster.run(() => signals.length > 0)
    if (hasWitness) cluster.machine('b').kill()
    await cluster.run(() => false, 15_000)
    t.deepEqual(signals.map(({ reason }) => reason?.message), [undefined])
  }
})
