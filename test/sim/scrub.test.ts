import tape from 'tape'
import { progressKey } from '../../lib/store/layout.ts'
import { toText } from '../../lib/tools/sim/disk.ts'
import type { SimCluster, SimMachine } from '../../lib/tools/sim/index.ts'
import { errorCode } from '../support/toolkit.ts'
import { damage, replicaOf } from './harness/damage.ts'
import { keyAt, scene } from './harness/scrub-scene.ts'

const timeout = 120_000
const manual = { scrubIntervalMs: Infinity }
const decoder = new TextDecoder()

tape('scrub() repairs values, TTLs and owners of any member, and nothing enters the log', { timeout }, async t => {
  for (const victimName of 'abc') {
    const { cluster, a, errors, until, pass } = await scene(manual, { keys: 100, valueBytes: 6000 })
    await until(a.db.put('ttl', 'x', { ttlMs: 8000 }))
    await until(a.db.put('owned', 'x', { ephemeral: true }))
    const victim = cluster.machine(victimName)
    const heard: unknown[] = []
    void (async () => { for await (const item of victim.replicator.changes()) heard.push(item) })()
    await pass(2000)
    const [expected, { end }, heardBefore] = [replicaOf(a), a.replicator.stats(), heard.length]
    damage(victim, 'flip', 'k001')
    damage(victim, 'lose', 'k050')
    damage(victim, 'add', 'k099x')
    damage(victim, 'addExpiry', 'k070')
    for (const key of ['ttl', 'owned']) for (const kind of ['lose', 'loseExpiry'] as const) damage(victim, kind, key)

    const report = await until(a.replicator.scrub())
    const { complete, damagedKeys, repairedKeys, disputedKeys, members } = report
    t.same([complete, damagedKeys, repairedKeys, disputedKeys], [true, 8, 8, 0], `${victimName} is damaged`)
    t.same(members.filter(({ repairedKeys }) => repairedKeys > 0).map(({ name }) => name), [victimName])
    t.equal(decoder.decode(report.differingKeys[0]), 'k001')
    for (const machine of cluster.machines) t.same(replicaOf(machine), expected)
    t.same(errors, [`${victimName} LEVEL_DAMAGED`])
    await pass(1000)
    t.same([a.replicator.stats().end, heard.length], [end, heardBefore], 'no log entry, and no news for a feed')
    t.same(cluster.machines.map(({ replicator }) => replicator.stats().scrub.last?.damagedKeys), [8, 8, 8])

    const again = await until(a.replicator.scrub())
    t.same([again.keys, again.bytes > 6e5, again.damagedKeys], [104, true, 0])
    await pass(6000)
    t.equal(await until(victim.db.get('ttl')), undefined, 'the TTL ends')
  }
})

tape('a restored TTL ends, and a later put clears it, on a node that started without any', { timeout }, async t => {
  const { cluster, until, pass, errors } = await scene({ ...manual, minConsensus: 0 })
  const coordinator = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator) as SimMachine
  const other = cluster.machines.find(machine => machine !== coordinator) as SimMachine
  await until(coordinator.db.put('ttl', 'x', { ttlMs: 600_000 }))
  await until(other.db.close())
  other.kill()
  damage(other, 'loseExpiry', 'ttl')
  other.start()
  await cluster.run(() => cluster.ready)
  t.equal((await until(other.replicator.scrub())).repairedKeys, 1)
  t.ok(await until(other.replicator.timeLeft('ttl')) as number > 500_000)
  await until(coordinator.db.put('ttl', 'for ever'))
  await pass(500)
  t.same(replicaOf(other), replicaOf(coordinator))
  t.same(errors, [`${other.name} LEVEL_DAMAGED`])
})

tape('members with different damage in one range outvote each other key by key', { timeout }, async t => {
  const { cluster, a, b, c, until } = await scene(manual)
  const expected = replicaOf(a)
  for (const [i, machine] of [a, b, c].entries()) damage(machine, 'flip', keyAt(i))
  const report = await until(b.replicator.scrub())
  t.same(report.members.map(({ repairedKeys }) => repairedKeys), [1, 1, 1])
  for (const machine of cluster.machines) t.same(replicaOf(machine), expected)
})

tape('a member that has lost most of its data, or has gained much, is repaired', { timeout }, async t => {
  for (const asker of 'ac') {
    const { cluster, a, c, until } = await scene(manual, { keys: 200, valueBytes: 10_000 })
    const expected = replicaOf(a)
    for (let i = 5; i < 200; i++) damage(c, 'lose', keyAt(i))
    const value = new Uint8Array(100_000)
    c.disk.sync(c.disk.write(Array.from({ length: 20 }, (_, i) => ({ key: `foreign${i}`, value }))))
    t.equal((await until(cluster.machine(asker).replicator.scrub())).repairedKeys, 215)
    t.same(replicaOf(c), expected)
  }
})

/** Lets a scrub outvote a machine, and holds its repair until the returned function is called. */
async function outvote (cluster: SimCluster, machine: SimMachine): Promise<() => Promise<unknown>> {
  let resume = (): void => {}
  const { db, replicator } = machine
  const compactRange = db.compactRange.bind(db)
  db.compactRange = () => new Promise<void>(resolve => { resume = resolve }).then(compactRange)
  const scrubbing = replicator.scrub()
  if (!await cluster.run(() => replicator.stats().scrub.repairing)) throw new Error('It was not outvoted')
  return () => {
    db.compactRange = compactRange
    resume()
    return cluster.until(scrubbing)
  }
}

tape('an outvoted coordinator lets no key expire', { timeout }, async t => {
  const { cluster, until, pass } = await scene(manual)
  const coordinator = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator) as SimMachine
  const other = cluster.machines.find(machine => machine !== coordinator) as SimMachine
  await until(other.db.put('ttl', 'x', { ttlMs: 2000 }))
  damage(coordinator, 'flip', 'k001')
  const repair = await outvote(cluster, coordinator)
  await pass(3000)
  // Reads hide an overdue key, so only the disk tells whether it was deleted.
  t.equal(decoder.decode(other.disk.get('ttl')), 'x')
  await repair()
  await pass(1000)
  t.equal(other.disk.get('ttl'), undefined, 'it goes after the repair')
})

tape("a feed's first state waits for a repair, and begins again", { timeout }, async t => {
  const { cluster, c, until, pass, value } = await scene(manual, { keys: 100, valueBytes: 6000 })
  damage(c, 'flip', 'k001')
  damage(c, 'lose', 'k099')
  const feed = c.replicator.changes({ live: false })
  const state = new Map((await until(feed.next())).value.entries)
  t.ok(state.size < 100 && state.get('k001') !== value, 'the first piece has the damage')
  const repair = await outvote(cluster, c)
  let pieces = 0
  const reading = (async () => {
    for await (const { entries = [] } of feed) {
      pieces++
      for (const [key, found] of entries) state.set(key, found)
    }
  })()
  await pass(500)
  t.equal(pieces, 0)
  await repair()
  await until(reading)
  t.same([state.size, [...state.values()].every(found => found === value)], [100, true])
})

tape('an outvoted node is not the source of a copy', { timeout }, async t => {
  for (const victimName of 'abc') {
    const { cluster, a, value } = await scene({ ...manual, logBytesMax: 65_536 }, { keys: 100, valueBytes: 600 })
    for (let i = 0; i < 12; i++) await cluster.until(a.db.put('filler', 'x'.repeat(20_000)))
    const victim = cluster.machine(victimName)
    damage(victim, 'flip', 'k001')
    await outvote(cluster, victim)
    const joiner = cluster.addMachine('d', ['a', 'b', 'c'], { ...manual, role: 'observer' })
    joiner.start()
    const copied: string[] = []
    joiner.disk.onBatch = changes => {
      for (const change of changes) if (change.key === 'k001' && change.value !== null) copied.push(decoder.decode(change.value))
    }
    t.ok(await cluster.run(() => joiner.replicator.status === 'ready', 60_000), `${victimName} is outvoted`)
    t.same(copied.map(found => found === value), [true])
  }
})

tape('an outvoted node serves nothing until it is repaired, and a write meanwhile wins', { timeout }, async t => {
  const { cluster, a, c, until, pass, value } = await scene(manual)
  damage(c, 'flip', 'k001')
  damage(c, 'flip', 'k002')
  let resume = (): void => {}
  const { db } = c
  const compactRange = db.compactRange.bind(db)
  db.compactRange = () => new Promise<void>(resolve => { resume = resolve }).then(compactRange)
  const scrubbing = a.replicator.scrub()
  t.ok(await cluster.run(() => c.replicator.stats().scrub.repairing))
  let read: string | undefined = 'waits'
  const reading = db.get('k001').then(found => { read = found })
  await until(a.db.put('k002', 'newer'))
  await pass(500)
  t.same([read, c.replicator.status, await errorCode(() => db.getSync('k001'))], ['waits', 'notready', 'LEVEL_INCOMPLETE'])
  t.match(c.replicator.stats().waitingFor, /being repaired/)

  const written: string[] = []
  c.disk.onBatch = changes => { written.push(...changes.map(({ key }) => key).filter(key => key.startsWith('k'))) }
  db.compactRange = compactRange
  resume()
  await until(Promise.all([scrubbing, reading]))
  t.same([read, await until(db.get('k002')), c.replicator.status], [value, 'newer', 'ready'])
  t.same(written, ['k001'], 'the repair leaves out the key that was written')
})

tape('a transaction that has read a damaged value runs again after the repair', { timeout }, async t => {
  const { a, c, until, pass, value } = await scene(manual)
  damage(c, 'flip', 'k001')
  let resume = (): void => {}
  const repaired = new Promise<void>(resolve => { resume = resolve })
  const copying = c.replicator.transaction(async tx => {
    const found = await tx.get('k001')
    await repaired
    await tx.put('copy', found)
  })
  await pass(100)
  await until(a.replicator.scrub())
  t.equal(await until(c.replicator.transaction(tx => tx.get('k001'))), value, 'its snapshot is not shared any more')
  resume()
  await until(copying)
  t.equal(await until(a.db.get('copy')), value)
})

tape('without a majority, a scrub raises an alarm and changes nothing', { timeout }, async t => {
  const { a, b, errors, until, pass } = await scene({ ...manual, minConsensus: 0 }, { own: { c: { role: 'witness' } } })
  damage(b, 'flip', 'k003')
  const before = [a, b].map(replicaOf)
  const report = await until(a.replicator.scrub())
  t.same([report.disputedKeys, report.damagedKeys, report.differingKeys.map(key => decoder.decode(key))], [1, 0, ['k003']])
  await pass(100)
  t.same([a, b].map(replicaOf), before)
  t.same(errors, ['a LEVEL_NO_MAJORITY', 'b LEVEL_NO_MAJORITY'])
  t.same([a, b].map(({ replicator }) => [replicator.status, replicator.stats().scrub.disputedKeys]), [['ready', 1], ['ready', 1]])

  await until(a.db.put('k003', 'decided'))
  await until(b.replicator.scrub())
  await pass(100)
  t.same([a, b].map(({ replicator }) => replicator.stats().scrub.disputedKeys), [0, 0], 'a write ends the dispute')
})

tape('two of five members are no majority, and a member that returns decides a dispute', { timeout }, async t => {
  const five = await scene({ ...manual, minConsensus: 1 }, { names: 'abcde' })
  for (const name of 'de') five.cluster.machine(name).kill()
  await five.pass(3000)
  damage(five.c, 'flip', 'k003')
  const report = await five.until(five.a.replicator.scrub())
  t.same([report.complete, report.disputedKeys, report.repairedKeys], [false, 1, 0])
  t.match(report.why, /d was not compared/)

  const { a, b, c, until, pass } = await scene({})
  c.kill()
  await pass(3000)
  damage(b, 'flip', 'k003')
  t.equal((await until(a.replicator.scrub())).disputedKeys, 1)
  c.start()
  await pass(8000)
  t.same([replicaOf(b), a.replicator.stats().scrub.disputedKeys], [replicaOf(a), 0])
})

tape('a scrub runs within seconds of a start, and then at each interval; an idle cluster stores only that', { timeout }, async t => {
  const { cluster, a, b, c, errors, until, pass } =
    await scene({ scrubIntervalMs: 10_000 }, { keys: 300, valueBytes: 10_000 })
  await pass(5000)
  await until(c.db.close())
  c.kill()
  damage(c, 'flip', 'k299')
  c.start()
  t.ok(await cluster.run(() => errors.length > 0, 5000), 'a restart finds damage at the end of 3 MB')
  await pass(2000)
  damage(b, 'flip', 'k000')
  t.ok(await cluster.run(() => errors.length > 1, 12_000), 'the next scrub finds damage on a running node')
  t.same([errors, replicaOf(b), replicaOf(c)], [['c LEVEL_DAMAGED', 'b LEVEL_DAMAGED'], replicaOf(a), replicaOf(a)])

  await pass(3000)
  const written = new Set<string>()
  for (const { disk } of cluster.machines) disk.onBatch = changes => { for (const { key } of changes) written.add(key) }
  const logged = (): number[] => cluster.machines.map(({ disk }) => disk.files.written)
  const before = logged()
  const leaders = new Set<string>()
  for (let i = 0; i < 40; i++) {
    await pass(500)
    for (const { name, replicator } of cluster.machines) if (replicator.stats().scrub.running) leaders.add(name)
  }
  t.same([logged(), [...written]], [before, [toText(progressKey)]])
  t.equal(leaders.size, 1, 'one member leads the comparison for all')
  for (const { replicator } of cluster.machines) {
    const { last, overdue } = replicator.stats().scrub
    t.same([last?.keys, last?.damagedKeys, overdue], [300, 0, false])
  }
})

tape('a scrub keeps to its budget; one that is asked for does so only while writes commit', { timeout }, async t => {
  const { cluster, a, until, pass } =
    await scene({ scrubBytesPerSecond: 500_000 }, { keys: 200, valueBytes: 10_000 })
  await pass(8000)
  const tookMs = ({ startedAt, endedAt }: { startedAt: number, endedAt: number }): number => endedAt - startedAt
  const background = tookMs(a.replicator.stats().scrub.last as never)
  t.ok(background > 3400 && background < 5000, `2 MB in the background: ${background} ms`)
  const idle = tookMs(await until(a.replicator.scrub()))
  t.ok(idle < 1000, `idle: ${idle} ms`)
  const write = (): void => { void a.db.put('busy', 'x').then(() => cluster.world.schedule(200, 'write', write)) }
  write()
  await pass(100)
  const busy = tookMs(await until(a.replicator.scrub()))
  t.ok(busy > 3 * 3400, `under writes: ${busy} ms`)
})

tape('a scrub is overdue while no majority can be compared', { timeout }, async t => {
  const { a, b, c, pass } = await scene({ scrubIntervalMs: 5000 })
  await pass(3000)
  for (const machine of [b, c]) machine.kill()
  await pass(12_000)
  t.equal(a.replicator.stats().scrub.overdue, true)
  b.start()
  await pass(15_000)
  t.equal(a.replicator.stats().scrub.overdue, false)
})

tape('below level 4, and alone, a node only checks its tables', { timeout }, async t => {
  const old = await scene({ level: 3 })
  damage(old.b, 'flip', 'k003')
  const report = await old.until(old.a.replicator.scrub())
  t.same([report.complete, report.keys, report.members, old.errors], [false, 0, [], []])
  t.match(report.why, /works at level 3/)

  const { a, until, pass } = await scene({}, { names: 'a' })
  await pass(2000)
  t.equal(a.replicator.stats().scrub.last?.keys, 0)
  t.equal((await until(a.replicator.scrub())).complete, true)
})

tape('scrub() ends with its signal, with its node, and when a peer freezes', { timeout }, async t => {
  const { a, b, c, until, pass } = await scene(manual)
  c.pause()
  const report = await until(a.replicator.scrub())
  t.same(report.members.filter(({ compared }) => compared).map(({ name }) => name).sort(), ['a', 'b'])
  t.equal(report.why, 'c was not compared')

  b.pause()
  const controller = new AbortController()
  const [aborted, closed] = [{ signal: controller.signal }, {}].map(options => errorCode(a.replicator.scrub(options)))
  await pass(100)
  controller.abort()
  await until(a.replicator.close())
  t.same(await until(Promise.all([aborted, closed])), ['LEVEL_ABORTED', 'LEVEL_REPLICATOR_CLOSED'])
  t.equal(await until(errorCode(a.replicator.scrub({ sinal: 1 } as never))), 'TypeError')
})

tape('a scrub survives a failed read, and stops a node whose store keeps failing', { timeout }, async t => {
  const { cluster, a, c, errors, until } = await scene(manual)
  c.behaviour.failedReads = 1
  cluster.world.schedule(50, 'the disk recovers', () => { c.behaviour.failedReads = 0 })
  t.same([(await until(a.replicator.scrub())).complete, errors], [true, []])
  c.behaviour.failedReads = 1
  t.same([(await until(a.replicator.scrub())).complete, errors[0]], [false, 'c LEVEL_STORE_FAILED'])
})

tape('a joining node gets no damage, whichever member is its source', { timeout }, async t => {
  for (const victim of 'abc') {
    for (const role of ['member', 'observer'] as const) {
      const { cluster, a, watch, errors } = await scene(manual, { keys: 150 })
      const expected = replicaOf(a)
      damage(cluster.machine(victim), 'flip', 'k140')
      const d = cluster.addMachine('d', role === 'member' ? ['a'] : ['a', 'b', 'c'], { role })
      watch(d)
      d.start()
      t.ok(await cluster.run(() => d.replicator.status === 'ready'), `${victim} is damaged, and a new ${role} is ready`)
      t.same([replicaOf(d), errors], [expected, []])
    }
  }
})

tape('a replacement does not decide between two members that differ', { timeout }, async t => {
  const { cluster, a, b, c, errors, until, pass } = await scene(manual)
  c.kill()
  c.wipe()
  await pass(2000)
  damage(b, 'flip', 'k003')
  c.options = { ...c.options, replaces: 'c' }
  c.start()
  await cluster.run(() => errors.length > 0)
  t.same([errors, a.replicator.status], [['c LEVEL_DIVERGED'], 'ready'])

  await until(a.db.put('k003', 'decided'))
  c.kill()
  c.start()
  t.ok(await cluster.run(() => cluster.ready), 'it joins once the key is written again')
  t.same(replicaOf(c), replicaOf(b))
})
