import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { acquire, runOnOne, tryAcquire } from '../../../../lib/add-ons/lock/index.ts'
import type { Lock, Replicated } from '../../../../lib/add-ons/lock/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/cluster.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { Transaction } from '../../../../lib/replicator/transactions/transaction.ts'
import { placesOf } from '../../../support/hidden.ts'
import type { Trio } from '../../replicator/trio.ts'
import { allReady, createMember, createTrio, next, rejection, Switchboard, verdict } from '../../replicator/trio.ts'

const timeout = 60_000

async function started (options = {}): Promise<[SimCluster, SimMachine, SimMachine, SimMachine]> {
  const cluster = new SimCluster({ seed: 11, replicator: { minConsensus: 1 }, ...options })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  return [cluster, ...cluster.machines] as unknown as [SimCluster, SimMachine, SimMachine, SimMachine]
}

/** Resolves when so many stand in line, those who hold a lock included. */
async function inLine (replicator: Trio[0]['replicator'], count: number): Promise<void> {
  for (;;) {
    const changed = new Promise<void>(resolve => { replicator.once('change', resolve) })
    if ((await placesOf(replicator)).length === count) return
    await changed
  }
}

test('one at a time, in the order in which they came', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [a, b, c] = trio.map(({ replicator }) => replicator) as [typeof trio[0]['replicator'], typeof trio[0]['replicator'], typeof trio[0]['replicator']]
  const log: string[] = []
  const tokens: number[] = []
  const first = await acquire(a, 'report')
  t.ok(first.held && !first.signal.aborted)
  t.equal(await tryAcquire(b, 'report'), null, 'it is taken')
  const second = acquire(b, 'report').then(lock => { log.push('b'); tokens.push(lock.token); return lock })
  await inLine(c, 2)
  const third = acquire(c, 'report').then(lock => { log.push('c'); tokens.push(lock.token); return lock })
  const other = await acquire(c, 'another/!ä')
  t.ok(other.held, 'other names have nothing to do with it')
  await first.release()
  t.notOk(first.held)
  t.ok(first.signal.aborted)
  await (await second).release()
  await (await third).release()
  t.deepEqual(log, ['b', 'c'])
  t.ok(first.token < (tokens[0] as number) && (tokens[0] as number) < (tokens[1] as number), 'tokens rise')
  await other.release()
  await a.sync()
  t.deepEqual(await placesOf(a), [], 'nothing is left')
})

test('whoever closes has lost its lock before another gets it', { timeout }, async (t) => {
  const [cluster, a] = await started()
  const tab = cluster.addMachine('tab', [a.name], { role: 'observer', minConsensus: undefined })
  tab.start()
  const lock = await cluster.until(acquire(tab.replicator, 'x'))
  const next = acquire(a.replicator, 'x')
  await cluster.until(inLine(a.replicator, 2))
  // It does not hear that its end is decided.
  cluster.cut(a.name, tab.name)
  void tab.db.close()
  await cluster.until(next)
  t.ok(lock.signal.aborted)
  t.notOk(lock.held)
})

test('who asks for what it holds is told', { timeout }, async (t) => {
  const [{ replicator }, { replicator: other }] = createTrio(t, { minConsensus: 1 })
  await replicator.ready()
  const lock = await acquire(replicator, 'x')
  const error = await rejection(acquire(replicator, 'x'))
  t.equal(error?.code, 'LEVEL_LOCK_HELD')
  t.match(String(error?.message), /"x"/)
  const queued = acquire(replicator, 'x', { queue: true })
  await lock.release()
  await (await queued).release()
  const controller = new AbortController()
  const held = await acquire(other, 'x')
  const waiting = verdict(acquire(replicator, 'x', { signal: controller.signal }))
  controller.abort()
  t.equal(await waiting, 'LEVEL_ABORTED aborted')
  await held.release()
  for (const name of ['', 'half \ud83d']) t.ok(await rejection(acquire(replicator, name)) instanceof TypeError)
})

test('a database of JSON can be read while there are locks', { timeout }, async (t) => {
  const db = new MemoryLevel<string, number>({ valueEncoding: 'json' })
  const replicator = Replicator(db, { level: 2 })
  await db.put('a', 1)
  const lock = await acquire(replicator, 'report')
  t.equal((await db.values().all()).length, 2)
  const waiting = verdict(acquire(replicator, 'report', { queue: true }))
  await inLine(replicator as never, 2)
  await db.close()
  t.equal(await waiting, 'LEVEL_REPLICATOR_CLOSED -', 'who waits hears that it is closed')
  t.notOk(lock.held)
})

test('who loses its turn stands in line again, also behind others of its node', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel(), { level: 2 })
  const line = replicator.db.sublevel('locks')
  let turns = 0
  let other: Promise<Lock> | null = null
  const done = runOnOne(replicator, 'job', async (signal) => {
    if (++turns === 2) return 'done'
    other = acquire(replicator, 'job', { queue: true })
    await inLine(replicator as never, 2)
    const [first] = await line.keys().all()
    const ended = new Promise<void>(resolve => { signal.addEventListener('abort', () => { resolve() }) })
    // A program may delete the entry.
    await line.del(first as string)
    await ended
    throw signal.reason
  })
  for (;;) {
    if (other !== null) break
    await new Promise<void>(resolve => { replicator.once('change', resolve) })
  }
  await (await (other as Promise<Lock>)).release()
  t.equal(await done, 'done')
  await replicator.close()
})

test('where no member can be excluded, a lock is refused', { timeout }, async (t) => {
  const trio = createTrio(t)
  await allReady(trio)
  t.equal((await rejection(acquire(trio[0].replicator, 'x')))?.code, 'LEVEL_NOT_SUPPORTED')
  t.deepEqual(await trio[0].replicator.db.keys().all(), [], 'and leaves nothing')
})

test('a lock that cannot be released in time passes on later', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ replicator: { minConsensus: 1, writeTimeoutMs: 1000 } })
  const lock = await cluster.until(acquire(a.replicator, 'x'))
  for (const other of [b, c]) { cluster.cut(a.name, other.name); cluster.cut(other.name, a.name) }
  t.equal((await cluster.until(rejection(lock.release())))?.code, 'LEVEL_TIMEOUT')
  cluster.heal()
  const next = await cluster.until(acquire(b.replicator, 'x'))
  t.ok(next.token > lock.token)
  t.ok(a.replicator.ownedMs > 0, 'the first one has never ended')
})

test('locks that were refused their release pass on where nobody writes', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ replicator: { minConsensus: 1, failAfter: 1 } })
  const names = Array.from({ length: 12 }, (_, i) => `lock ${i}`)
  const locks = await cluster.until(Promise.all(names.map(name => acquire(a.replicator, name))))
  const waiting = Promise.all(names.map(name => acquire(b.replicator, name)))
  await cluster.until(inLine(b.replicator, 24))
  for (const other of [b, c]) {
    cluster.cut(a.name, other.name)
    cluster.cut(other.name, a.name)
    cluster.reset(a, other)
  }
  await cluster.run(() => false, 300)
  const codes = await cluster.until(Promise.all(locks.map(lock => verdict(lock.release()))))
  t.deepEqual(new Set(codes), new Set(['LEVEL_CONSENSUS_UNREACHABLE aborted']))
  await cluster.run(() => false, 10)
  cluster.heal()
  await cluster.until(waiting)
  t.ok(a.replicator.ownedMs > 0, 'the first node has never ended')
})

test('the lock of a node that dies passes on; one that is cut off knows it before', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started()
  const first = await cluster.until(acquire(a.replicator, 'x'))
  let second: Lock | null = null
  const waiting = acquire(b.replicator, 'x').then(lock => { second = lock })
  for (const other of [b, c]) { cluster.cut(a.name, other.name); cluster.cut(other.name, a.name) }
  let isDouble = false
  await cluster.run(() => {
    if (second !== null && first.held) isDouble = true
    return second !== null
  }, 60_000)
  await cluster.until(waiting)
  t.notOk(isDouble, 'never two')
  t.ok(first.signal.aborted && !first.held)
  t.ok((second as unknown as Lock).token > first.token)
  cluster.heal()
  b.kill()
  await cluster.run(() => cluster.machines.filter(({ up }) => up).every(({ replicator }) => replicator.status === 'ready'), 30_000)
  const third = await cluster.until(acquire(c.replicator, 'x'))
  t.ok(third.held)
})

test('a function runs on one node, and on another when that one dies', { timeout }, async (t) => {
  const [cluster] = await started()
  const running = new Set<string>()
  const log: string[] = []
  let most = 0
  const controller = new AbortController()
  const job = ({ name, replicator }: SimMachine): Promise<unknown> => runOnOne(replicator, 'job', async signal => {
    log.push(name)
    running.add(name)
    most = Math.max(most, running.size)
    if (!signal.aborted) await new Promise(resolve => { signal.addEventListener('abort', resolve) })
    running.delete(name)
  }, { signal: controller.signal }).catch(() => {})
  for (const machine of cluster.machines) void job(machine)
  for (let i = 0; i < 3; i++) {
    await cluster.run(() => log.length === i + 1, 60_000)
    const machine = cluster.machine(log[i] as string)
    machine.kill()
    running.delete(machine.name)
    await cluster.run(() => false, 5000)
    machine.start()
    await cluster.run(() => cluster.ready, 30_000)
    void job(machine)
  }
  await cluster.run(() => log.length === 4, 60_000)
  t.equal(log.length, 4)
  t.equal(most, 1)
  controller.abort()
})

/** The recipe of docs/locks.md, as it stands there. */
const recipe = /<!-- runs: nightly -->\n```js\n(.*?)```/s.exec(readFileSync('docs/locks.md', 'utf8'))?.[1] ?? ''

test('a job every night, once, whatever dies', { timeout }, async (t) => {
  const [cluster] = await started()
  const { default: schedule } = await import(`data:text/javascript,${encodeURIComponent(`export default async ({ runOnOne, db, nextNight, report, stop }) => {\n${recipe}}`)}`) as { default: (scope: object) => Promise<void> }
  const nights: number[] = []
  const stop = new AbortController()
  /** A night is a second. */
  const nextNight = async (): Promise<number> => {
    const night = Math.floor(cluster.world.now / 1000) + 1
    await new Promise<void>(resolve => { cluster.world.schedule(night * 1000 - cluster.world.now, 'it is night', resolve) })
    return night
  }
  const employ = ({ replicator }: SimMachine): void => {
    schedule({ runOnOne, db: replicator, nextNight, report: async (night: number) => { nights.push(night) }, stop: stop.signal }).catch(() => {})
  }
  const begun = cluster.world.now
  for (const machine of cluster.machines) employ(machine)
  for (let i = 0; i < 9; i++) {
    await cluster.run(() => false, 6000)
    const machine = cluster.machines[i % 3] as SimMachine
    if (i % 3 === 0) {
      machine.kill()
      await cluster.run(() => false, 1000)
      machine.start()
      employ(machine)
    } else if (i % 3 === 1) {
      machine.pause()
      await cluster.run(() => false, 3000)
      machine.resume()
    } else {
      for (const other of cluster.machines) if (other !== machine) { cluster.cut(machine.name, other.name); cluster.cut(other.name, machine.name) }
      await cluster.run(() => false, 15_000)
      cluster.heal()
    }
  }
  await cluster.run(() => false, 20_000)
  const seconds = Math.floor((cluster.world.now - begun) / 1000)
  t.equal(new Set(nights).size, nights.length, 'no night twice')
  t.ok(nights.length > seconds / 3, `${nights.length} of ${seconds} nights`)
  stop.abort()
})

test('a function that is told to stop ends before another caller begins', { timeout }, async (t) => {
  const [{ replicator }, { replicator: other }] = createTrio(t, { minConsensus: 1 })
  await replicator.ready()
  const controller = new AbortController()
  const log: string[] = []
  let go = (): void => {}
  const told = new Promise<void>(resolve => { go = resolve })
  let next: Promise<void> = Promise.resolve()
  const running = verdict(runOnOne(replicator, 'job', async signal => {
    next = runOnOne(other, 'job', async () => { log.push('next') })
    await inLine(replicator, 2)
    controller.abort()
    t.ok(signal.aborted)
    await told
    await replicator.db.put('last', 'step')
    log.push('end')
  }, { signal: controller.signal }))
  // Whoever comes into the line now would have had the lock, if it was free.
  t.equal(await tryAcquire(other, 'another').then(async lock => { await lock?.release() }), undefined)
  go()
  t.equal(await running, 'LEVEL_ABORTED aborted')
  await next
  t.deepEqual(log, ['end', 'next'])
})

test('whoever wants a lock also waits for the cluster', { timeout }, async (t) => {
  const board = new Switchboard()
  const trio = createTrio(t, { minConsensus: 1, writeTimeoutMs: 200, readTimeoutMs: 200, failAfter: 2 }, board)
  await allReady(trio)
  const [{ replicator }, b, c] = trio
  const before = await acquire(b.replicator, 'x')
  for (const { address } of [b, c]) board.unplug(address.port)
  const controller = new AbortController()
  const late = verdict(acquire(replicator, 'z', { signal: controller.signal }))
  const waiting = acquire(replicator, 'x')
  t.match(String((await rejection(tryAcquire(replicator, 'y')))?.code), /^LEVEL_(TIMEOUT|CONSENSUS_UNREACHABLE)$/)
  const behind = acquire(replicator, 'y')
  controller.abort()
  t.equal(await late, 'LEVEL_ABORTED aborted', 'unless it is told not to')
  for (const { address } of [b, c]) board.plug(address.port)
  await rejection(before.release())
  const lock = await waiting
  t.ok(lock.held)
  await (await behind).release()
  await replicator.close()
  await lock.release()
  t.pass('which is gone with its node')
})

test('whoever asks for a lock while its node loses its keys gets it later', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ replicator: { minConsensus: 1, writeTimeoutMs: 60_000 } })
  const lost = await cluster.until(acquire(a.replicator, 'x'))
  for (const other of [b, c]) { cluster.cut(a.name, other.name); cluster.cut(other.name, a.name) }
  const waiting = acquire(a.replicator, 'y')
  await cluster.run(() => lost.signal.aborted, 30_000)
  await cluster.run(() => false, 10_000)
  cluster.heal()
  t.ok((await cluster.until(waiting)).held)
})

test('a place whose node has lost its keys, and still sees it, passes to what the node is now', { timeout }, async (t) => {
  const { replicator } = createMember(t, new Switchboard(), 1, [])
  await replicator.ready()
  // As after an end of its session, whose keys are about to be deleted: only another entry begins a new one.
  let ended = new AbortController()
  let isOwner = true
  const waiting: Array<(signal: AbortSignal) => void> = []
  const node: Replicated = {
    db: replicator.db,
    get ownedMs () { return isOwner ? 1000 : 0 },
    ready: () => replicator.ready(),
    owning: async () => isOwner ? ended.signal : await new Promise(resolve => { waiting.push(resolve) }),
    on: (event, listener) => replicator.on(event, listener),
    off: (event, listener) => replicator.off(event, listener),
    stats: () => replicator.stats(),
    changes: options => replicator.changes(options),
    transaction: (fn, options) => replicator.transaction(async tx => {
      const result = await fn(tx)
      if (Transaction.viewOf(tx).writes.size === 0) return result
      isOwner = true
      for (const resolve of waiting.splice(0)) resolve(ended.signal)
      return result
    }, options)
  }
  const first = await acquire(replicator, 'x')
  const second = acquire(node, 'x', { queue: true })
  await inLine(replicator, 2)
  isOwner = false
  ended.abort()
  ended = new AbortController()
  await first.release()
  const lock = await second
  t.ok(lock.held)
  await lock.release()
  t.deepEqual(await placesOf(replicator), [])
})

test('a lock that is released while its node fails to leave the cluster passes on', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1, writeTimeoutMs: 300, failureTimeoutMs: 400 })
  await allReady(trio)
  const [a, b, c] = trio
  const lock = await acquire(b.replicator, 'job')
  await c.replicator.close()
  const leaving = verdict(b.replicator.leave())
  // Until then, the others cannot spare it.
  while (await verdict(b.db.put('x', '1')) !== 'LEVEL_REPLICATOR_CLOSED aborted') await next(a.replicator, 'change')
  await lock.release()
  t.equal(await leaving, 'LEVEL_TIMEOUT -')
  t.ok((await acquire(a.replicator, 'job')).held)
})

test('an observer that does not hold the locks is told at once', { timeout }, async (t) => {
  const board = new Switchboard()
  const member = createMember(t, board, 1, [])
  await member.db.sublevel('orders').put('1', 'tea')
  const { replicator } = createMember(t, board, 2, [1], { role: 'observer', sublevel: 'orders' })
  await replicator.ready()
  t.equal(await verdict(acquire(replicator, 'x')), 'LEVEL_NOT_SUPPORTED aborted')
})

test('a turn that comes just when nobody wants it any more is not taken', { timeout }, async (t) => {
  const { replicator } = createMember(t, new Switchboard(), 1, [])
  for (const turns of [0, 1, 2, 3, 5, 8, 13, 21]) {
    const controller = new AbortController()
    const running = verdict(runOnOne(replicator, 'job', async signal => {
      if (!signal.aborted) await once(signal, 'abort')
    }, { signal: controller.signal }))
    for (let i = 0; i < turns; i++) await new Promise(resolve => { setImmediate(resolve) })
    controller.abort()
    t.equal(await running, 'LEVEL_ABORTED aborted')
  }
})

test('a job that is told to stop while its node is cut off is not joined by the next one', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ replicator: { minConsensus: 1, writeTimeoutMs: 1000 } })
  const controller = new AbortController()
  const log: string[] = []
  const job = ({ name, process }: SimMachine) => async (signal: AbortSignal): Promise<void> => {
    log.push(`${name} begins`)
    if (!signal.aborted) await once(signal, 'abort')
    // Its last step.
    await new Promise<void>(resolve => { process.setTimer(resolve, 3000) })
    log.push(`${name} ends`)
  }
  const ended = verdict(runOnOne(a.replicator, 'job', job(a), { signal: controller.signal }))
  await cluster.run(() => log.length === 1, 30_000)
  const stop = new AbortController()
  const next = verdict(runOnOne(b.replicator, 'job', job(b), { signal: stop.signal }))
  for (const other of [b, c]) { cluster.cut(a.name, other.name); cluster.cut(other.name, a.name) }
  controller.abort()
  await cluster.run(() => false, 1000)
  cluster.heal()
  t.equal(await cluster.until(ended), 'LEVEL_ABORTED aborted')
  await cluster.run(() => log.length === 3, 60_000)
  stop.abort()
  t.equal(await cluster.until(next), 'LEVEL_ABORTED aborted')
  t.deepEqual(log, ['a begins', 'a ends', 'b begins', 'b ends'])
})

test('whoever waits for a lock without the cluster hears that the database closes, and may ask again when it is open', { timeout }, async (t) => {
  const board = new Switchboard()
  const trio = createTrio(t, { minConsensus: 1, writeTimeoutMs: 200, readTimeoutMs: 200 }, board)
  await allReady(trio)
  const [{ db, replicator }, { replicator: other }] = trio
  const held = await acquire(other, 'x')
  const behind = verdict(acquire(replicator, 'x'))
  await inLine(replicator, 2)
  board.unplug(1)
  const late = verdict(acquire(replicator, 'y'))
  await next(replicator, 'notready')
  await rejection(db.put('a', '1'))
  await db.close()
  t.deepEqual([await behind, await late], Array(2).fill('LEVEL_REPLICATOR_CLOSED -'))
  board.plug(1)
  await db.open()
  await rejection(held.release())
  for (const name of ['x', 'y']) await (await acquire(replicator, name)).release()
  t.pass('and gets them')
})

test('a node that holds many locks has one sublevel for them, and warns of nothing', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  t.teardown(() => replicator.close())
  const warnings: Error[] = []
  const onWarning = (warning: Error): void => { warnings.push(warning) }
  process.on('warning', onWarning)
  let made = 0
  const { sublevel } = db
  db.sublevel = function (this: typeof db, ...args: any[]) {
    made++
    return (sublevel as any).apply(this, args)
  } as any
  const locks = await Promise.all(Array.from({ length: 12 }, (_, i) => acquire(replicator, `lock ${i}`)))
  // Warnings come in a turn of their own.
  await new Promise(resolve => { setImmediate(resolve) })
  process.off('warning', onWarning)
  t.deepEqual(warnings, [])
  t.equal(made, 1)
  await db.close()
  t.ok(locks.every(({ signal }) => signal.aborted), 'all of them end')
  await db.open()
  t.ok((await acquire(replicator, 'lock 1')).held)
})

test('a node that waits for a lock without its cluster still counts as one that waits', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started({ replicator: { minConsensus: 1, writeTimeoutMs: 1000, readTimeoutMs: 1000 } })
  b.kill()
  c.kill()
  const waiting = acquire(a.replicator, 'x')
  const from = cluster.world.now
  await cluster.run(() => cluster.world.now > from + 10_000, 20_000)
  t.equal(await cluster.until(verdict(acquire(a.replicator, 'x'))), 'LEVEL_LOCK_HELD -')
  b.start()
  c.start()
  t.ok((await cluster.until(waiting)).held)
})

test('wrong arguments are named', { timeout }, async (t) => {
  const db = new MemoryLevel()
  t.match(String((await rejection(acquire(db as any, 'x')))?.message), /'replicator' must be what Replicator/)
  const replicator = Replicator(db)
  t.teardown(() => replicator.close())
  t.match(String((await rejection(runOnOne(replicator, 'x', 5 as any)))?.message), /'fn' must be a function/)
  t.match(String((await rejection(acquire(db.sublevel('a') as any, 'x')))?.message), /not a sublevel/)
  const foreign = { db: new MemoryLevel(), stats: () => replicator.stats() }
  t.match(String((await rejection(acquire(foreign as any, 'x')))?.message), /the same copy of quorum-level/)
})

test('a node that is purged keeps no lock of others', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [a, b] = trio
  await acquire(a.replicator, 'x')
  await b.replicator.sync()
  await b.replicator.release({ purge: true })
  t.deepEqual(await b.db.keys().all(), [])
  const alone = Replicator(b.db)
  t.ok((await tryAcquire(alone, 'x'))?.held)
  await alone.close()
})

test('a node without peers that was idle for long still owns its keys', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 11, names: ['a'] })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  const [{ db, replicator }] = cluster.machines as [SimMachine]
  await cluster.until(db.put('a', '1', { ephemeral: true }))
  await cluster.run(() => false, 60_000)
  t.ok(replicator.ownedMs > 0)
  const owning = await cluster.until(replicator.owning())
  t.ok(!owning.aborted && replicator.ownedMs > 0)
})
