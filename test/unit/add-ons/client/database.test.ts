import test from 'tape'
import type { Handle } from '../../../../lib/add-ons/handle/handle.ts'
import { HANDLE } from '../../../../lib/add-ons/handle/handle.ts'
import { hiddenKey } from '../../../../lib/replicator/kernel/hidden.ts'
import { servedCluster } from '../../../support/served.ts'
import { errorCode, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

test('conditions, TTLs and idempotency keys work as on a node', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t, { store: 'disk' })
  const db = client()
  const users = db.sublevel<string, object>('users', { valueEncoding: 'json' })
  await users.put('ann', { age: 1 }, { ifAbsent: true })
  const refused = await users.put('ann', {}, { ifAbsent: true }).catch(error => error)
  t.deepEqual([refused.code, refused.key, refused.outcome], ['LEVEL_CONDITION_FAILED', 'ann', 'aborted'])
  await users.put('ann', { age: 2 }, { ifValue: { age: 1 } })
  t.equal(await a.db.get('!users!ann'), '{"age":2}')

  await db.put('short', '1', { ttlMs: 600_000 })
  await db.put('short', '2', { keepTtl: true })
  const leftMs = await db.timeLeft('short') ?? 0
  t.ok(leftMs > 0 && leftMs <= 600_000, 'keepTtl keeps the deadline')
  t.equal(await db.timeLeft('ann', { db: users }), null)

  await a.db.put('once', 'first', { idempotencyKey: 'k' })
  await a.db.put('once', 'later')
  await db.put('once', 'first', { idempotencyKey: 'k' })
  t.equal(await db.get('once'), 'later', 'a write of a node is recognised when a client repeats it')
  t.equal(await errorCode(db.put('once', 'other', { idempotencyKey: 'k' })), 'LEVEL_KEY_REUSED')
  t.deepEqual(await a.db.keys().all(), ['!users!ann', 'once', 'short'], 'receipts are hidden')
})

test('transactions are isolated among clients and nodes', { timeout }, async (t) => {
  const { a, client, servers } = await servedCluster(t)
  const [db, other] = [client(), client()]
  const callers = [db, other, a.replicator].flatMap(each => Array.from({ length: 10 }, () => each as typeof db))
  const counts = await Promise.all(callers.map(each => each.transaction(async tx => {
    const count = Number(await tx.get('n') ?? 0) + 1
    void tx.put('n', String(count))
    return count
  })))
  t.deepEqual(counts.sort((x, y) => x - y), callers.map((_, i) => i + 1))

  const seen = await db.transaction(async tx => {
    void tx.put('m', 'own')
    const entries = await tx.iterator().all()
    if (tx.attempt === 1) await other.put('l', 'phantom')
    return entries.map(([key]) => key)
  })
  t.deepEqual(seen, ['l', 'm', 'n'], 'a write into a range that was read makes it run again')

  const thrown = new Error('of the function')
  t.equal(await db.transaction(tx => { void tx.put('x', '1'); throw thrown }).catch(error => error), thrown)
  t.equal(await db.get('x'), undefined)
  t.equal(await db.transaction(tx => { void tx.put('y', '1'); return 1 }, { idempotencyKey: 'y' }), 1)
  t.equal(await other.transaction(() => { t.fail('it runs again') }, { idempotencyKey: 'y' }), undefined)
  t.equal(await errorCode(db.transaction(() => new Promise(() => {}), { timeoutMs: 50 })), 'LEVEL_TIMEOUT')
  await eventually(() => servers.every(server => server.stats().handles === 0))
})

test('the increments of one turn are one call, unless a hook has to see them', { timeout }, async (t) => {
  const { client, servers } = await servedCluster(t)
  const db = client()
  const calls = (): number => servers.reduce((sum, server) => sum + server.stats().calls, 0)
  const sums = await Promise.all(Array.from({ length: 64 }, () => db.increment('n', 2, { ttlMs: 600_000 })))
  t.deepEqual([sums, calls()], [sums.map((_, i) => 2 * i + 2), 1])
  t.ok(await db.timeLeft('n'))

  await db.put('text', 'no number')
  t.match(await db.increment('text').catch(error => error.message), /The key "text" has a value that is not a number/)
  const hooked: unknown[] = []
  db.hooks.prewrite.add(operation => { hooked.push(operation.key) })
  t.deepEqual([await db.increment('n'), hooked], [129, ['n']])
})

test('a feed gives the items of a node, and ends with its caller, its signal or its client', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const db = client()
  await db.batch([{ type: 'put', key: 'a', value: '1' }, { type: 'put', key: 'z', value: '2' }])
  const feed = db.changes({ gt: '0', lt: 'n' })
  const { value: piece } = await feed.next()
  t.deepEqual([piece.range, piece.entries], [{ gt: '0', lt: 'n' }, [['a', '1']]])
  const same = a.replicator.changes({ gt: '0', lt: 'n', since: piece.position })
  await db.put('b', '3', { ttlMs: 600_000, idempotencyKey: 'b' })
  const firstChange = async (items: typeof feed): Promise<unknown> => {
    for await (const item of items) if (item.changes?.length === 1) return item
  }
  t.deepEqual(await firstChange(feed), await firstChange(same))

  const controller = new AbortController()
  const feeds = [db.changes({ gt: 'zz' }), db.changes({ gt: 'zz', signal: controller.signal }), db.changes({ gt: 'zz' })]
  await Promise.all(feeds.map(feed => feed.next()))
  const ends = feeds.map(feed => errorCode(firstChange(feed)))
  await feeds[0]?.return?.()
  controller.abort()
  t.equal(await errorCode(db.changes({ since: 'nonsense' }).next()), 'TypeError')
  await db.close()
  t.deepEqual(await Promise.all(ends), ['resolved', 'LEVEL_ABORTED', 'LEVEL_REPLICATOR_CLOSED'])
})

test('an add-on reaches the places of locks', { timeout }, async (t) => {
  const { client } = await servedCluster(t)
  const db = client()
  const handle = Reflect.get(db, HANDLE) as Handle
  const [key, end] = [hiddenKey('locks', 'name/1'), hiddenKey('locks', 'name/1\0')]
  const last = (): Promise<Uint8Array | undefined> => db.transaction(tx => handle.hidden.lastIn(tx, [hiddenKey('locks'), end]))
  await db.transaction(tx => { handle.hidden.writeIn(tx, { type: 'put', key, value: new Uint8Array(0), lasts: 'owned' }) })
  t.deepEqual([...await last() ?? []], [...key])
  t.ok(db.ownedMs > 0)
  const feed = handle.follow([key, end], new AbortController().signal)[Symbol.asyncIterator]()
  t.equal((await feed.next()).value.entries.length, 1)
  await handle.hidden.write([{ type: 'del', key }])
  t.equal((await feed.next()).value.changes[0].type, 'del')
  t.deepEqual([await last(), db.ownedMs], [undefined, 0])
  await feed.return?.()
})

test('a write does not overtake a get that was called before it', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  for (const method of ['put', 'increment']) {
    for (const count of [1, 2]) {
      const db = client()
      const write = (key: string) => method === 'put' ? db.put(key, '2') : db.increment(key)
      await db.open()
      for (const state of ['connecting', 'connected']) {
        await a.db.put('k', '1')
        await new Promise(resolve => setImmediate(resolve))
        const read = () => Promise.all(Array.from({ length: count }, () => db.get('k')))
        const [, values] = await Promise.all([write('other'), read(), write('k')])
        t.deepEqual(values, Array(count).fill('1'), `${method} after ${count} gets, ${state}`)
      }
    }
  }
})

test('a function that has time for only one run reports its conflict', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const db = client()
  await db.ready()
  const found = await Promise.all([db, a.replicator as unknown as typeof db].map((each, i) => errorCode(each.transaction(async tx => {
    await tx.get(`k${i}`)
    await a.db.put(`k${i}`, 'first')
    await new Promise(resolve => { if (tx.attempt === 1) setTimeout(resolve, 1600) })
    void tx.put(`k${i}`, 'second')
  }, { timeoutMs: 4500 }))))
  t.deepEqual(found, ['LEVEL_CONFLICT', 'LEVEL_CONFLICT'])
})

test('entries that cannot be decoded count against the limit, as in classic-level', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t, { store: 'disk' })
  await a.db.batch(['a', 'b', 'c'].map(key => ({ type: 'put', key, value: key === 'c' ? '1' : 'no JSON' })))
  for (const db of [a.db, client()] as any[]) {
    const iterator = db.iterator({ limit: 2, valueEncoding: 'json' })
    const next = () => iterator.next().catch(({ code }: any) => code)
    t.deepEqual([await next(), await next(), await next()], ['LEVEL_DECODE_ERROR', 'LEVEL_DECODE_ERROR', undefined])
    await iterator.close()
  }
})
