import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator } from '../../../../index.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import type { Transaction } from '../../../../lib/replicator/transactions/transaction.ts'
import { Transactions } from '../../../../lib/replicator/transactions/transactions.ts'
import { allReady, createMember, createTrio, rejection, Switchboard, verdict } from '../trio.ts'

const timeout = 60_000

type Counters = MemoryLevel<string, number>

/** One node by itself. */
function alone (t: Test, supports: { explicitSnapshots?: boolean } = {}): { db: Counters, replicator: DatabaseReplicator<Counters> } {
  const db: Counters = new MemoryLevel({ valueEncoding: 'json' })
  Object.assign(db.supports, supports)
  const replicator = Replicator(db)
  t.teardown(async () => {
    await replicator.close()
    await db.close()
  })
  return { db, replicator }
}

async function add (tx: Transaction, key: string, amount = 1): Promise<number> {
  const sum = Number(await tx.get(key) ?? 0) + amount
  void tx.put(key, String(sum))
  return sum
}

test('a transaction reads its own writes, and nobody else does before it has returned', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.batch([{ type: 'put', key: 'a', value: 1 }, { type: 'put', key: 'c', value: 3 }, { type: 'put', key: 'e', value: 5 }])
  const result = await replicator.transaction(async tx => {
    void tx.put('b', 2)
    void tx.del('c')
    void tx.batch([{ type: 'put', key: 'e', value: 50 }, { type: 'put', key: 'f', value: 6 }])
    t.deepEqual([await tx.get('b'), await tx.get('c'), await tx.get('e'), await tx.get('x')], [2, undefined, 50, undefined])
    t.deepEqual(await tx.getMany(['a', 'b', 'c', 'f']), [1, 2, undefined, 6])
    t.deepEqual([await tx.has('c'), await tx.hasMany(['a', 'b', 'c'])], [false, [true, true, false]])
    t.deepEqual(await tx.iterator().all(), [['a', 1], ['b', 2], ['e', 50], ['f', 6]])
    t.deepEqual(await tx.iterator({ reverse: true, limit: 2 }).all(), [['f', 6], ['e', 50]])
    t.deepEqual(await tx.keys({ gt: 'a', lte: 'e' }).all(), ['b', 'e'])
    t.deepEqual(await tx.values({ gte: 'b', lt: 'f', reverse: true }).all(), [50, 2])
    t.equal(await db.get('b'), undefined, 'outside, nothing has happened')
    return 'done'
  })
  t.equal(result, 'done')
  t.deepEqual(await db.iterator().all(), [['a', 1], ['b', 2], ['e', 50], ['f', 6]])
})

test('an iterator of a transaction jumps, and gives what is written meanwhile to later ones only', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.batch(['a', 'c', 'e', 'g'].map((key, value) => ({ type: 'put', key, value })))
  await replicator.transaction(async tx => {
    void tx.put('d', 10)
    const forward = tx.iterator()
    t.deepEqual(await forward.next(), ['a', 0])
    void tx.put('b', 11)
    t.deepEqual(await forward.next(), ['c', 1], 'as it was when the iterator began')
    forward.seek('e')
    t.deepEqual(await forward.next(), ['e', 2])
    forward.seek('b')
    t.deepEqual(await forward.nextv(2), [['c', 1], ['d', 10]])
    const back = tx.keys({ reverse: true, lt: 'g' })
    back.seek('d')
    t.deepEqual(await back.nextv(10), ['d', 'c', 'b', 'a'])
    back.seek('z')
    t.deepEqual(await back.nextv(10), [], 'beyond its range')
  })
})

test('clear() in a transaction is part of it', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.batch(['a', 'b', 'c', 'd'].map((key, value) => ({ type: 'put', key, value })))
  await replicator.transaction(async tx => {
    void tx.put('bb', 1)
    await tx.clear({ gt: 'a', lt: 'd' })
    void tx.put('b', 7)
    t.deepEqual(await tx.iterator().all(), [['a', 0], ['b', 7], ['d', 3]])
    t.deepEqual(await db.keys().all(), ['a', 'b', 'c', 'd'])
  })
  t.deepEqual(await db.iterator().all(), [['a', 0], ['b', 7], ['d', 3]])
})

test('sublevels, encodings, hooks and events are as outside', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const users = db.sublevel<string, { name: string }>('users', { valueEncoding: 'json' })
  const names = db.sublevel<string, string>('names', { valueEncoding: 'utf8' })
  users.hooks.prewrite.add((op, batch) => {
    if (op.type === 'put') batch.add({ type: 'put', key: (op.value as { name: string }).name, value: op.key as string, sublevel: names as never })
  })
  const events: unknown[] = []
  users.on('write', (operations: Array<{ key: string }>) => { events.push(...operations.map(({ key }) => key)) })
  await replicator.transaction(async tx => {
    void tx.put('1', { name: 'Ann' }, { db: users })
    t.deepEqual(await tx.get('1', { db: users }), { name: 'Ann' })
    t.equal(await tx.get('Ann', { db: names }), '1', 'what a hook adds is there at once')
    t.deepEqual(await tx.get('1', { db: users, valueEncoding: 'utf8' }), '{"name":"Ann"}')
    t.deepEqual(await tx.iterator({ db: users }).all(), [['1', { name: 'Ann' }]])
    t.deepEqual(await tx.keys().all(), ['!names!Ann', '!users!1'])
    t.deepEqual(events, [], 'nothing has happened yet')
  })
  t.ok(events.includes('1'), 'the event comes with the write')
  t.deepEqual(await users.get('1'), { name: 'Ann' })
  t.equal(await names.get('Ann'), '1')
  await rejection(replicator.transaction(tx => { void tx.put('2', { name: 'Bob' }, { db: users }); throw new Error('no') }))
  t.notOk(events.includes('2'), 'and not for what is not written')
  t.equal(await verdict(replicator.transaction(tx => tx.get('x', { db: new MemoryLevel() }))), 'LEVEL_NOT_SUPPORTED aborted', 'another database')
})

test('what a transaction throws, its caller gets, and nothing is written', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  for (const thrown of [new Error('sold out'), 'text', null, undefined]) {
    let caught: unknown = 'nothing'
    await replicator.transaction(tx => { void tx.put('a', 1); throw thrown }).catch((error: unknown) => { caught = error })
    t.equal(caught, thrown, String(thrown))
  }
  t.equal(await db.get('a'), undefined)
})

test('wrong use has a clear answer', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  t.ok(await rejection(replicator.transaction(7 as never)) instanceof TypeError)
  t.ok(await rejection(replicator.transaction(() => 1, { idempotencyKey: '' })) instanceof TypeError)
  for (const timeoutMs of [0, '5000']) {
    t.ok(await rejection(replicator.transaction(() => 1, { timeoutMs: timeoutMs as number })) instanceof TypeError)
  }
  t.equal(await verdict(replicator.transaction(tx => { void tx.put(undefined as never, 1) })), 'LEVEL_INVALID_KEY -', 'a wrong key that nobody awaits')
  t.equal(await verdict(replicator.transaction(tx => { void tx.put(Buffer.alloc(9, 255) as never, 1, { keyEncoding: 'buffer' } as never) })), 'LEVEL_RESERVED_KEY aborted')
  let leaked: Transaction | null = null
  await replicator.transaction(tx => { leaked = tx })
  const { get, put, keys } = leaked as unknown as Transaction
  for (const use of [() => get.call(leaked, 'a'), () => put.call(leaked, 'a', 1, {} as never), async () => { keys.call(leaked) }]) t.equal(await verdict(use()), 'LEVEL_TRANSACTION_ENDED aborted')
  t.equal(await verdict(replicator.transaction(async () => await new Promise(() => {}), { timeoutMs: 20 })), 'LEVEL_TIMEOUT aborted', 'one that never ends')
  t.equal(await replicator.transaction(async tx => { await db.put('outer', 1); return await tx.get('outer') }), undefined, 'the database itself is outside')
  t.equal(await replicator.transaction(async () => await replicator.transaction(async tx => { void tx.put('inner', 1); return 5 })), 5, 'one in another is one of its own')
  await replicator.close()
  t.equal(await verdict(replicator.transaction(() => 1)), 'LEVEL_REPLICATOR_CLOSED aborted')
})

test('a function that writes after its time hurts nobody', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  let goOn = (): void => {}
  const mayGoOn = new Promise<void>(resolve => { goOn = resolve })
  const wrote = new Promise<void>(resolve => {
    void verdict(replicator.transaction(async tx => {
      await mayGoOn
      void tx.put('a', 1)
      resolve()
    }, { timeoutMs: 20 })).then(result => {
      t.equal(result, 'LEVEL_TIMEOUT aborted')
      goOn()
    })
  })
  await wrote
  // A rejection that nobody handles would end this process.
  await new Promise(resolve => setImmediate(resolve))
  t.equal(await db.get('a'), undefined)
})

test('a signal ends a transaction', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.open()
  const controller = new AbortController()
  let told = false
  const ended = rejection(replicator.transaction(async tx => {
    tx.signal.addEventListener('abort', () => { told = true })
    void tx.put('a', 1)
    controller.abort(new Error('enough'))
    await new Promise(() => {})
  }, { signal: controller.signal }))
  t.deepEqual([(await ended)?.code, (await ended)?.name, ((await ended)?.cause as Error).message], ['LEVEL_ABORTED', 'AbortError', 'enough'])
  t.ok(told, 'its function knows')
  t.equal(await verdict(replicator.transaction(() => 1, { signal: AbortSignal.abort() })), 'LEVEL_ABORTED aborted')
  t.equal(await db.get('a'), undefined)
})

for (const explicitSnapshots of [true, false]) {
  test(`no increment is lost, ${explicitSnapshots ? 'with' : 'without'} snapshots`, { timeout }, async (t) => {
    const { db, replicator } = alone(t, { explicitSnapshots })
    const results = await Promise.all(Array.from({ length: 300 }, (_, i) => replicator.transaction(async tx => {
      const sum = (await tx.get('sum') ?? 0) + 1
      void tx.put('sum', sum)
      if (i % 10 === 0) throw new Error(`${sum}`)
      return sum
    }).catch(() => 0)))
    t.equal(await db.get('sum'), 270)
    t.deepEqual(results.filter(sum => sum > 0).sort((a, b) => a - b), Array.from({ length: 270 }, (_, i) => i + 1), 'each got a number of its own')
  })
}

test('nodes do not lose increments of one another', { timeout }, async (t) => {
  const trio = createTrio(t)
  await allReady(trio)
  const sums = await Promise.all(trio.flatMap(({ replicator }) => Array.from({ length: 30 }, () => replicator.transaction(tx => add(tx, 'sum')))))
  t.deepEqual(sums.sort((a, b) => a - b), Array.from({ length: 90 }, (_, i) => i + 1))
  for (const { db } of trio) t.equal(await db.get('sum'), '90')
})

test('one that runs again is not counted among the rejected writes, and one that is closed is aborted', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 0)
  await replicator.transaction(async (tx) => {
    await tx.get('a')
    if (tx.attempt === 1) await db.put('a', 1)
    tx.put('b', tx.attempt)
  })
  t.equal(await db.get('b'), 2)
  t.deepEqual(replicator.stats().rejectedWrites, {})
  const late = verdict(replicator.transaction(async (tx) => {
    await db.close()
    await tx.get('a')
  }))
  t.equal(await late, 'LEVEL_REPLICATOR_CLOSED aborted')
})

test('two that read what the other writes do not both commit', { timeout }, async (t) => {
  const trio = createTrio(t)
  await allReady(trio)
  const [a, b] = trio
  await a.db.batch([{ type: 'put', key: 'ann', value: 'on call' }, { type: 'put', key: 'bob', value: 'on call' }])
  const leave = ({ replicator }: typeof a, who: string): Promise<void> => replicator.transaction(async tx => {
    const others = (await tx.iterator().all()).filter(([key, value]) => key !== who && value === 'on call')
    if (others.length === 0) throw new Error('nobody else is on call')
    void tx.put(who, 'off')
  })
  const verdicts = await Promise.all([leave(a, 'ann'), leave(b, 'bob')].map(async promise => (await rejection(promise))?.message ?? 'left'))
  t.deepEqual(verdicts.sort(), ['left', 'nobody else is on call'])
})

test('a transaction under a key takes effect once', { timeout }, async (t) => {
  const [a, b, c] = createTrio(t)
  await allReady([a, b, c])
  const pay = (replicator: typeof a.replicator): Promise<number | undefined> => replicator.transaction(tx => add(tx, 'paid', 10), { idempotencyKey: 'order 1' })
  t.equal(await pay(a.replicator), 10)
  t.equal(await pay(b.replicator), undefined, 'it had taken effect: what it returned then, nobody knows')
  t.equal(await c.db.get('paid'), '10')
})

test('writes on a condition', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const users = db.sublevel<string, { name: string }>('users', { valueEncoding: 'json' })
  await replicator.put('ann', { name: 'Ann' }, { db: users, ifAbsent: true })
  const error = await rejection(replicator.put('ann', { name: 'Anna' }, { db: users, ifAbsent: true }))
  t.deepEqual([error?.code, error?.outcome, (error as unknown as { key: string }).key], ['LEVEL_CONDITION_FAILED', 'aborted', 'ann'])
  await replicator.put('ann', { name: 'Anna' }, { db: users, ifValue: { name: 'Ann' } })
  t.deepEqual(await users.get('ann'), { name: 'Anna' })
  t.equal(await verdict(replicator.del('ann', { db: users, ifValue: { name: 'Ann' } })), 'LEVEL_CONDITION_FAILED aborted')
  t.equal(await verdict(replicator.del('bob', { db: users, ifValue: { name: 'Bob' } })), 'LEVEL_CONDITION_FAILED aborted', 'one that is not there')
  const both = rejection(replicator.batch([{ type: 'put', key: 'a', value: 1 }, { type: 'put', key: 'ann', value: { name: 'A' }, db: users, ifAbsent: true }] as never))
  t.equal(((await both) as unknown as { key: string }).key, 'ann')
  t.equal(await db.get('a'), undefined, 'all or nothing')
  await replicator.del('ann', { db: users, ifValue: { name: 'Anna' } })
  t.equal(await users.get('ann'), undefined)
  const taken = await Promise.all(Array.from({ length: 20 }, (_, i) => verdict(replicator.put('name', i, { ifAbsent: true }))))
  t.equal(taken.filter(result => result === 'resolved').length, 1, 'one of twenty gets a name')
  await replicator.put('first', 1, { ifValue: await db.get('first') as never })
  t.equal(await verdict(replicator.put('first', 2, { ifValue: undefined })), 'LEVEL_CONDITION_FAILED aborted', 'what was absent has to be')
  await replicator.put('session', 1, { ifAbsent: true, ttlMs: 60_000 })
  t.ok(await replicator.timeLeft('session') as number > 0, 'it can expire')
  for (const call of [
    () => replicator.put('name', 1, { ifabsent: true } as never),
    () => replicator.batch([{ type: 'put', key: 'name', value: 1, timeoutMs: 1 } as never]),
    () => replicator.batch([{ type: 'put', key: 'name', value: 1 }], { ttl: 1 } as never),
    () => replicator.transaction(() => {}, { idempotencykey: 'a' } as never)
  ]) t.match(String(await rejection(call())), /TypeError: There is no option '(ifabsent|timeoutMs|ttl|idempotencykey)'/)
})

test('a cluster at level 1 says who has to be upgraded', { timeout }, async (t) => {
  const board = new Switchboard()
  const old = createMember(t, board, 1, [2], { level: 1, name: 'old' })
  const young = createMember(t, board, 2, [1], { name: 'young' })
  await allReady([old, young])
  const error = await rejection(young.replicator.transaction(() => 1))
  t.deepEqual([error?.code, error?.outcome], ['LEVEL_UPGRADE_NEEDED', 'aborted'])
  t.match(String(error?.message), /upgrade old/)
})

test('one that stands behind others is aborted at once', { timeout }, async (t) => {
  let conflicts = 0
  let refuse = (): void => {}
  const refused = new Promise<void>(resolve => { refuse = resolve })
  let comeBack = (): void => {}
  const returned = new Promise<void>(resolve => { comeBack = resolve })
  const transactions = new Transactions({
    db: new MemoryLevel(),
    env: realEnvironment,
    timeoutMs: timeout,
    writeBytesMax: 1e6,
    backlogMax: 100_000,
    part: null,
    hasKey: () => false,
    assertRestored () {},
    nextLink: () => 1,
    probe: async () => true,
    waitingFor: () => '',
    healthCheck: () => () => true,
    // What both have read was written meanwhile, and then this node loses sight of the others.
    sync: () => conflicts === 0 ? null : returned,
    takeSnapshot: () => ({ snapshot: null, overlay: null, line: '', position: 0, isCurrent: true, isOfThisView: true, release: () => null }),
    submit: async () => {
      if (++conflicts > 2) return false
      if (conflicts === 2) refuse()
      throw new ReplicatorError(codes.conflict, 'It was written meanwhile', { outcome: 'aborted' })
    }
  })
  const controller = new AbortController()
  const first = transactions.run(() => 1, {})
  const second = verdict(transactions.run(() => 2, { signal: controller.signal }))
  await refused
  await new Promise(resolve => setImmediate(resolve))
  controller.abort()
  t.equal(await second, 'LEVEL_ABORTED aborted')
  comeBack()
  t.equal(await first, 1, 'the others go on')
})

test('one that is aborted while it reads a sublevel that is still opening ends', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  // Then there is nothing to wait for, and the function begins at once.
  await db.put('a', 1)
  const controller = new AbortController()
  let reading: Promise<unknown> = Promise.resolve()
  const transaction = verdict(replicator.transaction(async (tx) => {
    reading = tx.keys({ db: db.sublevel('part') }).all()
    await reading
  }, { signal: controller.signal }))
  controller.abort()
  t.equal(await transaction, 'LEVEL_ABORTED aborted')
  t.equal((await rejection(reading))?.code, 'LEVEL_TRANSACTION_ENDED', 'its function, too')
})

test('a call that is repeated under its key resolves, though what it asked for does not hold any more', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [{ db }] = trio
  await db.put('stock', '1')
  let runs = 0
  const order = async (tx: Transaction): Promise<string> => {
    runs++
    if (await tx.get('stock') !== '1') throw new Error('sold out')
    void tx.put('stock', '0')
    return 'sold'
  }
  const [{ replicator }] = trio
  t.equal(await replicator.transaction(order, { idempotencyKey: 'order' }), 'sold')
  await replicator.put('names/ann', '17', { ifAbsent: true, idempotencyKey: 'name' })
  await replicator.put('names/ann', '18', { ifValue: '17', idempotencyKey: 'change' })
  await replicator.batch([{ type: 'del', key: 'names/ann', ifValue: '18' }], { idempotencyKey: 'removal' })
  for (const { replicator } of trio) {
    t.equal(await replicator.transaction(order, { idempotencyKey: 'order' }), undefined)
    await replicator.put('names/ann', '17', { ifAbsent: true, idempotencyKey: 'name' })
    await replicator.put('names/ann', '18', { ifValue: '17', idempotencyKey: 'change' })
    await replicator.batch([{ type: 'del', key: 'names/ann', ifValue: '18' }], { idempotencyKey: 'removal' })
  }
  t.equal(runs, 1, 'and does not run again')
  t.deepEqual(await db.iterator().all(), [['stock', '0']])
  t.equal(await verdict(replicator.transaction(order, { idempotencyKey: 'another' })), 'undefined -', 'another order is refused')
})

test('transactions with keys of their own wait in line where they want the same', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  let runs = 0
  await Promise.all(Array.from({ length: 100 }, (_, i) => replicator.transaction(async tx => {
    runs++
    void tx.put('visits', (await tx.get<string, number>('visits') ?? 0) + 1)
  }, { idempotencyKey: `visit ${i}` })))
  t.equal(await db.get('visits'), 100)
  t.ok(runs <= 300, `${runs} runs`)
})

test('what a conditional write is given may be used again at once', { timeout }, async (t) => {
  const { replicator } = alone(t)
  const db = replicator.db.sublevel<Buffer, object>('bytes', { keyEncoding: 'buffer', valueEncoding: 'json' })
  const key = Buffer.from('a')
  const value = { n: 0 }
  const writing: Array<Promise<void>> = []
  for (const [i, byte] of [...Buffer.from('abc')].entries()) {
    key[0] = byte
    value.n = i
    writing.push(replicator.put<any, any>(key, value, { db, ifAbsent: true }))
  }
  await Promise.all(writing)
  t.deepEqual((await db.iterator().all()).map(([key, value]) => [key.toString(), value]), [['a', { n: 0 }], ['b', { n: 1 }], ['c', { n: 2 }]])
})

test('an operation without a type is no deletion', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  for (const type of [undefined, 'Put', 'update']) t.ok(await rejection(replicator.batch([{ type, key: 'a', value: 2 } as never])) instanceof TypeError)
  t.equal(await db.get('a'), 1)
})

test('after the end, errors of transactions say that nothing was written', { timeout }, async (t) => {
  const { replicator } = alone(t)
  await replicator.ready()
  await replicator.close()
  for (const call of [replicator.transaction(() => 1), replicator.put('a', 1), replicator.batch([{ type: 'del', key: 'a' }])]) {
    t.equal(await verdict(call), 'LEVEL_REPLICATOR_CLOSED aborted')
  }
})

test('on an observer that holds a sublevel, a transaction reads all of that, and nothing else', { timeout }, async (t) => {
  const board = new Switchboard()
  const member = createMember(t, board, 1, [])
  await member.db.sublevel('orders').batch([{ type: 'put', key: '1', value: 'tea' }, { type: 'put', key: '2', value: 'cup' }])
  const { db, replicator } = createMember(t, board, 2, [1], { role: 'observer', sublevel: 'orders' })
  await replicator.ready()
  const orders = db.sublevel('orders')
  const read = (tx: Transaction): Promise<unknown> => tx.keys({ db: orders }).all()
  t.deepEqual(await replicator.transaction(read), ['1', '2'])
  await replicator.transaction(tx => { void tx.clear({ db: orders }) })
  t.deepEqual(await replicator.transaction(read), [])
  t.equal(await verdict(replicator.transaction(tx => tx.keys({ db: db.sublevel('others') }).all())), 'LEVEL_NOT_SUPPORTED aborted')
})

test('whenever the coordinator dies, a conditional write that is called again resolves, and has happened once', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 5, replicator: { minConsensus: 1, writeTimeoutMs: 2000, readTimeoutMs: 2000 } })
  cluster.start()
  const told: string[] = []
  for (let i = 0; i < 12; i++) {
    await cluster.run(() => cluster.ready, 60_000)
    const leader = cluster.machine(cluster.machines[0]?.replicator.stats().coordinator?.name ?? '')
    const [first, second] = cluster.machines.filter(machine => machine !== leader) as [SimMachine, SimMachine]
    const put = ({ replicator }: SimMachine): Promise<string> => verdict(replicator.put(`name ${i}`, 'ann', { ifAbsent: true, idempotencyKey: `${i}` }))
    const calling = put(first)
    await cluster.run(() => false, 0.4 * i)
    leader.kill()
    let outcome = await cluster.until(calling)
    while (outcome.startsWith('LEVEL_TIMEOUT')) outcome = await cluster.until(put(second))
    told.push(outcome)
    leader.start()
  }
  t.deepEqual(told, Array(12).fill('resolved'))
})

test('many transactions that each read a range of their own commit, a part of them in each turn', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db, { writeTimeoutMs: 60_000, readTimeoutMs: 60_000 })
  const attempts = await Promise.all(Array.from({ length: 1500 }, (_, i) => replicator.transaction(async tx => {
    const found = await tx.keys({ gte: `${i}/`, lt: `${i}0` }).all()
    tx.put(`${i}/${found.length}`, 'x'.repeat(100))
    return tx.attempt
  })))
  t.equal(Math.max(...attempts), 1)
  t.equal((await db.keys().all()).length, 1500)
  await replicator.close()
  await db.close()
})
