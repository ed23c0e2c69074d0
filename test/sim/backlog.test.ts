/** A caller's own backlog is no failure, and hides none. */
import tape from 'tape'
import type { TransactionOptions } from '../../index.ts'
import { handleOf } from '../../lib/add-ons/handle/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import type { Transacting } from './harness/distant-client.ts'
import { addOne, distantCallers, distantClient, times } from './harness/distant-client.ts'
import { setFixedLimits } from './harness/fixed-limits.ts'

const timeout = { timeout: 600_000 }
const TRIP_MS = 50
/** A few windows of calls fit into these default timeouts. */
const timeouts = { node: 350, client: 600 }
const COUNT = 2400

function burst (on: Transacting, count: number, options?: TransactionOptions): Array<Promise<unknown>> {
  const calls = times(count, i => on.transaction(tx => { void tx.put(`key${i}`, 'value') }, options))
  // The tests look at the errors later.
  void Promise.allSettled(calls)
  return calls
}

for (const place of ['node', 'client'] as const) {
  const timeoutMs = timeouts[place]

  tape(`backlog of a ${place}: it outlasts the default timeout, but no explicit one, and a neighbour passes it`, timeout, async (t) => {
    const { on, settle, sleep } = await distantCallers(place, TRIP_MS, timeoutMs)
    const calls = burst(on, COUNT)
    const limited = times(5, () => on.transaction(() => sleep(15), { timeoutMs: 20 }))
    t.deepEqual(await settle(limited), { codes: { LEVEL_TIMEOUT: 5 }, ms: 20 })
    const neighbour = await settle([on.transaction(addOne)])
    const rest = await settle(calls)
    t.deepEqual([neighbour.codes, rest.codes], [{ ok: 1 }, { ok: COUNT }])
    t.ok(neighbour.ms < rest.ms && neighbour.ms + rest.ms > timeoutMs, `${neighbour.ms} ms for the neighbour, and ${rest.ms} more for the backlog`)
  })

  tape(`backlog of a ${place}: in an outage, all calls fail within the timeout`, timeout, async (t) => {
    const { cluster, on, settle } = await distantCallers(place, TRIP_MS, 2000)
    const calls = burst(on, 1700)
    await settle(calls.slice(0, 1))
    for (const name of ['b', 'c']) cluster.machine(name).kill()
    const { codes, ms } = await settle(calls)
    t.ok(ms < 2600 && (codes.ok ?? 0) < 1200 && codes.LEVEL_CONFLICT === undefined, `${JSON.stringify(codes)} in ${ms} ms`)
  })

  tape(`backlog of a ${place}: calls beyond the limit are refused at once`, timeout, async (t) => {
    setFixedLimits({ backlog: 600 })
    t.teardown(() => { setFixedLimits({}) })
    const { on, settle } = await distantCallers(place, TRIP_MS, 10_000, { queueMax: 600 })
    // The first 544 calls run, and do not wait.
    const calls = burst(on, 1154)
    t.deepEqual(await settle(calls.splice(1144)), { codes: { LEVEL_QUEUE_FULL: 10 }, ms: 0 })
    t.deepEqual((await settle(calls)).codes, { ok: 1144 })
  })

  tape(`backlog of a ${place}: functions may await nested calls, and calls of the backlog`, timeout, async (t) => {
    const { on, settle } = await distantCallers(place, TRIP_MS, 10_000)
    // On a client, each function that waits holds one of its slots.
    const waiting = place === 'node' ? 600 : 100
    const calls: Array<Promise<unknown>> = times(700, i => on.transaction(async tx => {
      if (i < waiting) await on.transaction(inner => inner.get('n')).then(() => calls.at(-1))
      void tx.put(`key${i}`, 'value')
    }))
    t.deepEqual((await settle(calls)).codes, { ok: 700 })
  })
}

tape('backlog of a client: plain writes on a slow link, and the calls that wait for them', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: timeouts.client })
  const value = 'x'.repeat(4000)
  const puts = times(1200, () => db.put('key', value))
  const behind = [...burst(db, 600), db.increment('n')]
  const all = Promise.allSettled(behind)
  const limited = await settle([db.increment('n', 1, { timeoutMs: timeouts.client }), ...burst(db, 1, { timeoutMs: timeouts.client })])
  t.deepEqual([limited.codes, limited.ms < timeouts.client + 5], [{ LEVEL_TIMEOUT: 2 }, true], 'an explicit timeout holds')
  t.deepEqual((await settle([...puts, all])).codes, { ok: 1201 })
  t.deepEqual((await settle(behind)).codes, { ok: 601 })
})

tape('backlog of a client: a few large writes on a slow link', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: 200 })
  const { codes, ms } = await settle(times(8, () => db.put('key', 'x'.repeat(140_000))))
  t.deepEqual([codes, ms > 200], [{ ok: 8 }, true])
})

tape('backlog of a client: increments of many keys on a slow link', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: timeouts.client })
  const { codes, ms } = await settle(times(1.5 * COUNT, i => db.increment(`key${i}`)))
  t.deepEqual([codes, ms > timeouts.client], [{ ok: 1.5 * COUNT }, true], `${ms} ms`)
})

tape('backlog of a client: writes with idempotency keys, which go one by one', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: timeouts.client })
  t.deepEqual((await settle(times(60, i => db.put('key', 'value', { idempotencyKey: `call${i}` })))).codes, { ok: 60 })
})

tape('backlog of a client: contending functions that each read a new key', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: 5000 })
  const { codes, ms } = await settle(times(200, i => db.transaction(async tx => {
    await addOne(tx)
    await tx.get(`order${i}/${tx.attempt}`)
  })))
  t.deepEqual([codes, ms > 5000], [{ ok: 200 }, true], `${ms} ms`)
})

for (const kind of ['contending transactions', 'writes with idempotency keys']) {
  tape(`backlog of a client: under a steady overload, ${kind} time out`, timeout, async (t) => {
    const timeoutMs = 2000
    const { cluster, db, settle, sleep } = await distantClient(TRIP_MS, { timeoutMs })
    const { world } = cluster
    const call = (id: string): Promise<unknown> => kind === 'contending transactions'
      ? db.transaction(tx => addOne(tx).then(() => sleep(40)))
      : db.put('key', 'value', { idempotencyKey: id })
    const calls: Array<Promise<unknown>> = []
    let longestMs = 0
    for (let i = 0; i < 1000; i++) {
      const began = world.now
      calls.push(call(`call${i}`).finally(() => { longestMs = Math.max(longestMs, world.now - began) }))
      void Promise.allSettled(calls.slice(-1))
      await cluster.until(sleep(10))
    }
    const { codes } = await settle(calls)
    t.ok(codes.ok! > 30 && codes.ok! < 1000 && longestMs < 4 * timeoutMs, `${JSON.stringify(codes)}, the longest in ${longestMs} ms`)
  })
}

for (const isOutage of [false, true]) {
  tape(`backlog of a client: the writes of a table ${isOutage ? 'fail in an outage' : 'wait for plain writes'}`, timeout, async (t) => {
    const { cluster, db, settle } = await distantClient(TRIP_MS, { timeoutMs: timeouts.client })
    const rows = table(db, 'rows', { key: ['id'] })
    await settle([rows.put({ id: 0 })])
    if (isOutage) for (const name of ['b', 'c']) cluster.machine(name).kill()
    const before = rows.del(-1)
    const puts = Promise.allSettled(times(1200, () => db.put('key', 'x'.repeat(4000))))
    const { codes, ms } = await settle([before, ...times(600, id => rows.insert({ id }))])
    if (isOutage) t.ok((codes.ok ?? 0) <= 1 && ms < 1.5 * timeouts.client, `${JSON.stringify(codes)} in ${ms} ms`)
    else t.deepEqual([codes, ms > timeouts.client], [{ ok: 600, LEVEL_CONDITION_FAILED: 1 }, true])
    await settle([puts])
  })
}

tape('backlog of a client: a loop of writes to a table may take longer than their timeout', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: timeouts.client })
  const rows = table(db, 'rows', { key: ['id'] })
  await settle([rows.ready()])
  const { env } = handleOf(db)
  const now = env.now.bind(env)
  let spentMs = 0
  env.now = () => now() + spentMs
  const puts = times(700, id => {
    spentMs++
    return rows.put({ id })
  })
  t.deepEqual((await settle(puts)).codes, { ok: 700 })
})

tape('backlog of a client: of many puts of one row, no batch overtakes another', timeout, async (t) => {
  const { db, settle } = await distantClient(TRIP_MS, { timeoutMs: 10_000 })
  const rows = table(db, 'rows', { key: ['id'] })
  await settle([rows.ready()])
  await settle(times(200, version => rows.put({ id: 1, version })))
  const row = rows.get(1)
  await settle([row])
  t.deepEqual(await row, { id: 1, version: 199 })
})
