import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { Transactions } from '../../../../lib/replicator/transactions/transactions.ts'
import { allReady, createMember, createTrio, rejection, Switchboard, verdict } from '../trio.ts'

const timeout = 60_000

/** Resolves when a function that waits in line has been left to itself. */
const pause = (): Promise<void> => new Promise(resolve => { setTimeout(resolve, 50) })

test('a slow transaction that clears a range ends, also after a conflict', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [a, b] = trio
  await a.db.put('old', 'x')
  const attempts = await a.replicator.transaction(async tx => {
    await tx.get('n')
    await tx.clear({ gte: 'old' })
    if (tx.attempt === 1) await b.db.put('n', '1')
    else if (tx.attempt === 2) await pause()
    void tx.put('m', 'done')
    return tx.attempt
  })
  t.equal(attempts, 2, 'however slow, it commits if nothing has changed')
  t.deepEqual(await b.db.keys().all(), ['m', 'n'])
  await a.db.close()
  t.pass('nothing keeps the database open')
})

test('a function that runs on after release() writes nothing', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [a, b] = trio
  await a.db.put('x', '1')
  let release = (): void => {}
  const released = new Promise<void>(resolve => { release = resolve })
  const late: string[] = []
  const running = verdict(a.replicator.transaction(async tx => {
    await tx.get('x')
    await a.replicator.release()
    late.push(await verdict(tx.put('x', '2')))
    release()
  }))
  t.equal(await running, 'LEVEL_REPLICATOR_CLOSED aborted')
  await released
  t.deepEqual(late, ['LEVEL_TRANSACTION_ENDED aborted'])
  t.deepEqual([await a.db.get('x'), await b.db.get('x')], ['1', '1'])
})

test('a transaction that is refused does not take along those of the same node', { timeout }, async (t) => {
  const board = new Switchboard()
  const member = createMember(t, board, 1, [])
  await member.replicator.ready()
  const observer = createMember(t, board, 2, [1], { role: 'observer', sublevel: 'counts' })
  await observer.replicator.ready()
  const counts = observer.db.sublevel('counts')
  const count = (writesElsewhere: boolean): Promise<string> => verdict(observer.replicator.transaction(async tx => {
    const sum = Number(await tx.get('n', { db: counts }) ?? 0) + 1
    void tx.put('n', String(sum), { db: counts })
    if (writesElsewhere) void tx.put('elsewhere', '1')
  }))
  for (let round = 0; round < 3; round++) {
    const verdicts = await Promise.all([0, 1, 2, 3, 4, 5].map(i => count(i === 3)))
    t.deepEqual(verdicts.filter(verdict => verdict !== 'resolved'), ['LEVEL_NOT_SUPPORTED aborted'])
  }
  t.equal(await member.db.get('!counts!n'), '15')
})

test('one that waits for its cluster waits as long as it may, and says that nothing was written', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 5, replicator: { minConsensus: 1, readTimeoutMs: 1000, writeTimeoutMs: 3000 } })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  const [a, b, c] = cluster.machines
  if (a === undefined || b === undefined || c === undefined) throw new RangeError('three machines are needed')
  b.kill()
  c.kill()
  await cluster.run(() => a.replicator.status === 'notready', 30_000)
  const began = cluster.world.now
  const calls = [
    a.replicator.transaction(tx => tx.get('x')),
    a.replicator.put('x', '1', { ifAbsent: true }),
    a.replicator.transaction(tx => tx.get('x'), { timeoutMs: 8000 })
  ]
  const seconds = (): number => Math.round((cluster.world.now - began) / 1000)
  const ended = await cluster.until(Promise.all(calls.map(async call => [await verdict(call), seconds()])))
  t.deepEqual(ended, [['LEVEL_TIMEOUT aborted', 3], ['LEVEL_TIMEOUT aborted', 3], ['LEVEL_TIMEOUT aborted', 8]])
})

test('a signal ends a transaction in line, whenever it aborts', { timeout }, async (t) => {
  for (let turns = 0; turns < 8; turns++) {
    const controller = new AbortController()
    let syncs = 0
    const transactions = new Transactions({
      db: new MemoryLevel(),
      env: realEnvironment,
      timeoutMs: timeout,
      writeBytesMax: 1000,
      backlogMax: 100_000,
      part: null,
      sync () {
        if (++syncs < 2) return null
        const synced = Promise.resolve()
        void synced.then(async () => {
          for (let i = 0; i < turns; i++) await null
          controller.abort()
        })
        return synced
      },
      takeSnapshot: () => ({ snapshot: null, overlay: null, line: '', position: 0, isCurrent: true, isOfThisView: true, release: () => null }),
      hasKey: () => false,
      assertRestored () {},
      nextLink: () => 1,
      probe: async () => true,
      waitingFor: () => '',
      healthCheck: () => () => true,
      submit: () => Promise.reject(new ReplicatorError(codes.conflict, 'Others were first', { outcome: 'aborted' }))
    })
    t.equal(await verdict(transactions.run(() => {}, { signal: controller.signal })), 'LEVEL_ABORTED aborted', `after ${turns} turns`)
  }
})

test('one whose database is closed and opened again in between is told that it was closed', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  t.teardown(() => replicator.close())
  const error = await rejection(replicator.transaction(async tx => {
    await db.close()
    await db.open()
    await tx.get('x')
  }))
  t.deepEqual([error?.code, error?.outcome], ['LEVEL_REPLICATOR_CLOSED', 'aborted'])
})
