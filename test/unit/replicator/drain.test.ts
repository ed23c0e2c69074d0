import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import { runOnOne } from '../../../lib/add-ons/lock/index.ts'
import type { Member } from './trio.ts'
import { allReady, createMember, createTrio, next, rejection, Switchboard, verdict, written } from './trio.ts'

const timeout = 30_000
/** Longer than a test may take: a shutdown that waits for it fails the test. */
const drainTimeoutMs = 600_000

const aborted = async (signal: AbortSignal): Promise<unknown> => signal.aborted || await once(signal, 'abort')

const shutdowns: Record<string, [(member: Member) => Promise<unknown>, reason: string]> = {
  'close()': [({ replicator }) => replicator.close(), 'replicator'],
  'db.close()': [({ db }) => db.close(), 'database'],
  'release()': [({ replicator }) => replicator.release(), 'replicator'],
  'leave()': [({ replicator }) => replicator.leave(), 'leaving']
}

for (const [name, [shutDown, reason]] of Object.entries(shutdowns)) {
  test(`${name} keeps the lock until the job has ended, and the job can still write`, { timeout }, async (t) => {
    // Locks need three members, also after one has left.
    const [board, ports] = [new Switchboard(), [1, 2, 3, 4]]
    const members = ports.map(port => createMember(t, board, port, ports.filter(other => other !== port), { minConsensus: 1, drainTimeoutMs }))
    await allReady(members)
    const events: string[] = []
    const [first, second] = members as [Member, Member]
    const leading = rejection(runOnOne(first.replicator, 'job', async signal => {
      await first.db.put('step', 'begun')
      await aborted(signal)
      events.push(`aborted by ${signal.reason.reason}`)
      await sleep(200)
      await first.db.put('step', 'done')
      events.push('first ends')
    }))
    while (await second.db.get('step') === undefined) await sleep(5)
    const following = runOnOne(second.replicator, 'job', async () => { events.push(`second finds ${await second.db.get('step')}`) })
    await shutDown(first)
    await following
    t.deepEqual(events, [`aborted by ${reason}`, 'first ends', 'second finds done'])
    t.equal((await leading)?.code, 'LEVEL_REPLICATOR_CLOSED')
  })

  test(`a job, a task or a hook that awaits ${name} does not hang it`, { timeout }, async (t) => {
    const nested = async (member: Member): Promise<void> => { await sleep(1); await shutDown(member) }
    const callers: Record<string, (member: Member) => Promise<unknown>> = {
      job: member => runOnOne(member.replicator, 'job', () => nested(member)),
      'job, once aborted': member => runOnOne(member.replicator, 'job', async signal => {
        setImmediate(() => { void verdict(shutDown(member)) })
        await aborted(signal)
        await nested(member)
      }),
      task: member => member.replicator.task(() => nested(member), { readOnly: true }),
      hook: member => {
        member.replicator.beforeClose(() => nested(member))
        return shutDown(member)
      }
    }
    for (const [caller, call] of Object.entries(callers)) {
      const trio = createTrio(t, { minConsensus: 1, drainTimeoutMs })
      await allReady(trio)
      const closed = next(trio[0].replicator, 'closed')
      t.match(await verdict(call(trio[0])), /^(resolved|LEVEL_REPLICATOR_CLOSED -)$/, caller)
      await closed
    }
  })

  test(`${name} ends read-only tasks last, when they can see every write`, { timeout }, async (t) => {
    const trio = createTrio(t, { minConsensus: 1, drainTimeoutMs })
    await allReady(trio)
    const [{ db, replicator }] = trio
    const backup = replicator.task(async signal => {
      await aborted(signal)
      const refusal = await rejection(db.put('late', '1'))
      return [await db.keys().all(), refusal?.reason, refusal?.outcome]
    }, { readOnly: true })
    replicator.beforeClose(async () => {
      await db.put('a', '1')
      void db.put('b', '1')
    })
    await shutDown(trio[0])
    t.deepEqual(await backup, [['a', 'b'], reason, 'aborted'])
  })
}

test('a shutdown goes on after drainTimeoutMs, or a hook that throws, and reports both', { timeout }, async (t) => {
  const { replicator } = createMember(t, new Switchboard(), 1, [], { drainTimeoutMs: 50 })
  const errors: unknown[] = []
  replicator.on('error', error => { errors.push(error.code ?? error.message) })
  await replicator.ready()
  void replicator.task(() => new Promise(() => {}))
  replicator.beforeClose(() => { throw new Error('mine') })
  await replicator.close()
  t.deepEqual([errors, replicator.status], [['mine', 'LEVEL_TIMEOUT'], 'closed'])
})

test('a hook runs at each shutdown until it is removed, also where the database never opened', { timeout }, async (t) => {
  const { db, disk, replicator } = createMember(t, new Switchboard(), 1, [])
  replicator.on('error', () => {})
  let calls = 0
  const remove = replicator.beforeClose(async () => { await sleep(1); calls++ })
  await replicator.ready()
  // In the order of the calls.
  await Promise.all([db.close(), db.open()])
  t.deepEqual([calls, db.status], [1, 'open'])
  await db.close()
  disk.failOpen(new Error('no disk'))
  t.equal(await verdict(db.open()), 'LEVEL_DATABASE_NOT_OPEN -')
  replicator.beforeClose(() => { calls += 10 })
  remove()
  await replicator.close()
  t.equal(calls, 12)
  t.throws(() => replicator.beforeClose(() => {}), { code: 'LEVEL_REPLICATOR_CLOSED', reason: 'replicator' })
})

test('no task begins during a shutdown, and wrong arguments are refused', { timeout }, async (t) => {
  const { replicator } = createMember(t, new Switchboard(), 1, [])
  await replicator.ready()
  t.throws(() => replicator.beforeClose('hook' as never), TypeError)
  t.ok(await rejection(replicator.task(null as never)) instanceof TypeError)
  t.ok(await rejection(replicator.task(() => {}, { readonly: true } as never)) instanceof TypeError)
  let late = ''
  replicator.beforeClose(async () => { late = await verdict(replicator.task(() => { t.fail('it has begun') })) })
  await replicator.close()
  t.equal(late, 'LEVEL_REPLICATOR_CLOSED -')
})

test('after a leave() that fails, the job gets another turn', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1, drainTimeoutMs, writeTimeoutMs: 300 })
  await allReady(trio)
  const [a, b, c] = trio
  // The others cannot spare it.
  await c.replicator.close()
  let turns = 0
  let leaving: Promise<string> | undefined
  const job = runOnOne(a.replicator, 'job', async signal => {
    if (++turns === 2) return
    setImmediate(() => { leaving = verdict(a.replicator.leave()) })
    await aborted(signal)
  })
  await job
  t.deepEqual([await leaving, turns], ['LEVEL_TIMEOUT -', 2])
  await written(a.db, 'a', '1')
  t.equal(await b.db.get('a'), '1')
})

test('LEVEL_REPLICATOR_CLOSED tells what has closed', { timeout }, async (t) => {
  for (const name of ['close()', 'db.close()']) {
    const [shutDown, reason] = shutdowns[name]!
    const member = createMember(t, new Switchboard(), 1, [2])
    const { db, replicator } = member
    await db.open()
    const calls = [db.put('a', '1'), db.get('a'), replicator.ready(), replicator.owning(), replicator.transaction(() => {}), replicator.changes().next()]
    const errors = Promise.all(calls.map(rejection))
    await next(replicator, 'reconnect')
    await shutDown(member)
    t.deepEqual((await errors).map(error => `${error?.code} ${error?.reason}`), calls.map(() => `LEVEL_REPLICATOR_CLOSED ${reason}`), name)
  }
})
