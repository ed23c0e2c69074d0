/** The rules of the store, in virtual time. `test/cluster/adapters.test.ts` has it below the real libraries. */
import session from 'express-session'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import { readyCluster } from '../../../sim/harness/client-sockets.ts'
import { servedCluster } from '../../../support/served.ts'
import { simulatedTrio } from '../../../support/simulated-trio.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 60_000
const HOUR = 3_600_000

/** As the libraries pass it: with a cookie that was just renewed. */
function fresh (data: object, maxAge = HOUR, cookie: object = {}): object {
  return { cookie: { originalMaxAge: maxAge, expires: new Date(Date.now() + maxAge), ...cookie }, ...data }
}

/** The same without an expiry, so that real time does not matter. */
function lasting (data: object): object {
  return { cookie: { originalMaxAge: null, expires: null }, ...data }
}

test('a session ends with its cookie, or after ttlMs', { timeout }, async (t) => {
  const { a, b, until, pass } = await simulatedTrio()
  const [here, there] = [new SessionStore(a.replicator, { ttlMs: 5000 }), new SessionStore(b.replicator)]
  await until(Promise.all([here.set('hour', fresh({ user: 1 })), here.set('short', lasting({ user: 2 }))]))
  const leftMs = await until(b.replicator.timeLeft('!sessions!hour')) ?? 0
  t.ok(leftMs > HOUR - timeout && leftMs <= HOUR)
  t.equal((await until(there.get('short'))).user, 2)
  await pass(6000)
  t.deepEqual(await until(b.db.keys().all()), ['!sessions!hour'])
  await until(here.touch('short', lasting({ user: 2 })))
  t.equal(await until(there.get('short')), null, 'touch does not revive it')
  await until(here.touch('hour', fresh({ user: 1 }, -1)))
  t.equal(await until(there.get('hour')), null, 'a cookie that has expired ends its session')
})

test('an expired session is not served while expiry cannot commit', { timeout }, async (t) => {
  const { a, c, until, pass } = await simulatedTrio({ replicator: {} })
  const store = new SessionStore(a.replicator, { ttlMs: 5000 })
  await until(store.set('id', lasting({ user: 1 })))
  await pass(1000)
  c.kill()
  // Reads hide the key only from a second after its deadline.
  await pass(4500)
  t.deepEqual([await until(a.db.has('!sessions!id')), await until(store.get('id'))], [true, null])
})

for (const call of ['touch', 'set'] as const) {
  test(`${call} keeps an unchanged session alive with few writes`, { timeout }, async (t) => {
    const { cluster, a, until, pass } = await simulatedTrio()
    const stores = cluster.machines.map(({ replicator }) => new SessionStore(replicator, { ttlMs: 5000 }))
    let writes = 0
    for (const { db } of cluster.machines) db.on('write', () => { writes++ })
    await until(stores[0]!.set('id', lasting({ user: 1 })))
    const start = cluster.world.now
    for (let i = 0; i < 100; i++) {
      await pass(100)
      await until(stores[i % 3]![call]('id', lasting({ user: 1 })))
    }
    t.ok(writes > 1 && writes <= 2 + (cluster.world.now - start) / 500, `${writes} writes`)
    t.ok((await until(a.replicator.timeLeft('!sessions!id')) ?? 0) > 4400, 'at most a tenth of its TTL is missing')
  })
}

test('touch stores a changed cookie at once, and never its stale data', { timeout }, async (t) => {
  const { a, b, until } = await simulatedTrio()
  const [here, there] = [new SessionStore(a.replicator), new SessionStore(b.replicator)]
  await until(here.set('id', fresh({ cart: 2 })))
  await until(there.touch('id', fresh({ cart: 1 }, HOUR - 1)))
  t.equal((await until(here.get('id'))).cookie.originalMaxAge, HOUR, 'a drift of a millisecond is no change')
  for (const cookie of [{ secure: true }, { secure: true, originalMaxAge: HOUR / 2 }]) {
    const given = fresh({ cart: 1 }, HOUR, cookie)
    await until(there.touch('id', given))
    t.deepEqual(await until(here.get('id')), { ...JSON.parse(JSON.stringify(given)), cart: 2 })
  }
  await until(there.touch('id', fresh({ cart: 1 }, HOUR / 2, { secure: true })))
  t.ok((await until(a.replicator.timeLeft('!sessions!id')) ?? HOUR) <= HOUR / 2, 'an earlier deadline')
})

test('the end of a long response does not take back what other requests have renewed', { timeout }, async (t) => {
  const { a, b, until } = await simulatedTrio()
  const [here, there] = [new SessionStore(a.replicator), new SessionStore(b.replicator)]
  for (const call of ['touch', 'set'] as const) {
    for (const openMs of [HOUR / 2, 2 * HOUR]) {
      const id = `${call} after ${openMs} ms`
      await until(here.set(id, fresh({ cart: 1 })))
      await until(there[call](id, fresh({ cart: 2 }, HOUR, { expires: new Date(Date.now() - openMs + HOUR) })))
      t.equal((await until(here.get(id)))?.cart, call === 'set' ? 2 : 1, id)
      t.ok((await until(a.replicator.timeLeft(`!sessions!${id}`)) ?? 0) > 0.9 * HOUR, 'it keeps its deadline')
    }
  }
})

test('a destroyed session stays so, however a save on another node overlaps', { timeout }, async (t) => {
  const { a, b, c, until, pass } = await simulatedTrio()
  const [here, there, third] = [a, b, c].map(({ replicator }) => new SessionStore(replicator, { touchAfterMs: 0 })) as [SessionStore, SessionStore, SessionStore]
  const revived: string[] = []
  for (const call of ['touch', 'set'] as const) {
    for (let leadMs = -10; leadMs <= 10; leadMs++) {
      const id = `${call} ${leadMs}`
      await until(here.set(id, lasting({ user: 1 })))
      const steps = [() => here.destroy(id), () => there[call](id, lasting({ user: 1, cart: 1 }))]
      if (leadMs < 0) steps.reverse()
      const first = steps[0]!()
      await pass(Math.abs(leadMs))
      await until(Promise.all([first, steps[1]!()]))
      if (await until(third.get(id)) !== null) revived.push(id)
    }
  }
  t.deepEqual(revived, [])
  t.deepEqual(await until(third.db.keys().all()), [], 'their keys are deleted, which ends live streams')
  t.ok(await until(a.replicator.timeLeft('!sessions~destroyed!set 0')), 'a tombstone expires')
})

test('compareAndSet() refuses a session that has ended or has another generation', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const stores = [new SessionStore(a.replicator), new SessionStore(client()), new SessionStore(client())]
  const of = (generation: string, maxAge = HOUR): object => fresh({ __fastifySessionMetadata: { generation } }, maxAge)
  for (const [i, store] of stores.entries()) {
    const id = `id${i}`
    t.equal(await errorCode(store.compareAndSet(id, id, of(id))), 'ENOENT', 'it creates none')
    await store.set(id, fresh({ user: 1 }))
    t.equal(await errorCode(store.compareAndSet(id, 'other', of('next'))), 'ENOENT')
    // Without metadata, the id is the generation.
    const results = await Promise.all([...stores, ...stores].map((each, n) => errorCode(each.compareAndSet(id, id, of(`g${n}`)))))
    t.deepEqual([...results].sort(), [...Array(5).fill('ENOENT'), 'resolved'], 'one of six regenerations wins')
    const winner = `g${results.indexOf('resolved')}`
    t.equal((await store.get(id)).__fastifySessionMetadata.generation, winner)
    await Promise.allSettled([store.compareAndSet(id, winner, of(winner, 2 * HOUR)), stores[(i + 1) % 3]!.destroy(id)])
    t.deepEqual([await store.get(id), await errorCode(store.compareAndSet(id, winner, of(winner)))], [null, 'ENOENT'])
    await store.db.put('late', JSON.stringify(of('late', -1)))
    t.equal(await store.get('late'), null, 'a key that outlasts its cookie is not served')
  }
})

test('all(), length() and clear()', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const store = new SessionStore(Replicator(db))
  t.teardown(() => db.close())
  await Promise.all(Array.from({ length: 1002 }, (_, i) => store.set(`id${i}`, lasting({ user: i }))))
  await store.destroy('id0')
  const all = await store.all()
  t.deepEqual([await store.length(), all.id0, all.id1], [1001, undefined, lasting({ user: 1 })])
  await store.clear()
  await store.set('id1', lasting({ user: 1 }))
  t.equal(await store.length(), 0, 'a request in flight does not undo clear()')
})

test('clear() leaves a session that another process begins meanwhile', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  const store = new SessionStore(replicator)
  t.teardown(() => db.close())
  await Promise.all(Array.from({ length: 1002 }, (_, i) => store.set(`id${i}`, lasting({ user: i }))))
  const { transaction } = replicator
  replicator.transaction = (async (...args: Parameters<typeof transaction>) => {
    replicator.transaction = transaction
    await db.put('!sessions!id9999', JSON.stringify(lasting({ user: 'new' })))
    return await replicator.transaction(...args)
  }) as typeof transaction
  await store.clear()
  t.deepEqual(Object.keys(await store.all()), ['id9999'])
})

test('clear() goes on if a client loses its connection between two transactions', { timeout }, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, names: ['a'] })
  const client = sockets.connect('app')
  const { db } = client
  const [store, value] = [new SessionStore(db), JSON.stringify(lasting({}))]
  await cluster.until(db.batch(Array.from({ length: 1500 }, (_, i) => ({ type: 'put', key: `!sessions!${i}`, value }))))
  const { transaction } = db
  db.transaction = (async (...args: Parameters<typeof transaction>) => {
    db.transaction = transaction
    await db.transaction(...args)
    client.connections.at(-1)?.answers.send(null)
  }) as typeof transaction
  t.equal(await cluster.until(errorCode(store.clear())), 'resolved')
  t.equal(await cluster.until(store.length()), 0)
})

test('an observer sees a logout at once, or fails', { timeout }, async (t) => {
  const { cluster, a, until } = await simulatedTrio({ names: ['a', 'b', 'c', 'o'], replicators: { o: { role: 'observer' } } })
  const [member, observer] = [new SessionStore(a.replicator), new SessionStore(cluster.machine('o').replicator)]
  await until(member.set('id', fresh({ user: 1 })))
  t.equal((await until(observer.get('id'))).user, 1)
  for (const name of ['a', 'b', 'c']) cluster.cut(name, 'o')
  await until(member.destroy('id'))
  t.match(await until(observer.get('id').catch(error => error.code)), /^LEVEL_/)
})

test('without a quorum, the callback gets an error, not an empty session', { timeout }, async (t) => {
  const { a, b, c, until, pass } = await simulatedTrio()
  const store = new SessionStore(a.replicator, { timeoutMs: 500 })
  b.kill()
  c.kill()
  await pass(6000)
  const error = await until(new Promise<any>(resolve => { store.get('id', resolve) }), 600)
  t.match(error.code, /^LEVEL_/)
})

test('wrong arguments', { timeout }, async (t) => {
  const [replicator, eventual] = [Replicator(new MemoryLevel()), Replicator(new MemoryLevel(), { consistency: 'eventual' })]
  t.teardown(async () => { await Promise.all([replicator.close(), eventual.close()]) })
  const options = { secret: 'secret', resave: false, saveUninitialized: false }
  t.throws(() => session({ ...options, store: new SessionStore(replicator) }), /TypeError.*'session'/)
  const store = new SessionStore(replicator, { session })
  t.doesNotThrow(() => [session({ ...options, store }), session({ ...options, store })], 'one store for two middlewares')
  t.throws(() => new SessionStore(eventual), { code: 'LEVEL_NOT_SUPPORTED' })
  t.throws(() => new SessionStore(replicator, { ttl: 60 } as never), /did you mean 'ttlMs'/)
  t.throws(() => new SessionStore(replicator, { touchAfterMs: -1 }), /TypeError.*'touchAfterMs'/)
  t.ok(await new Promise(resolve => { void store.set('id', { big: 1n }, resolve) }) instanceof TypeError, 'not JSON')
})

test('a request that leaves the cookie alone does not undo the change of another', { timeout }, async (t) => {
  const { a, b, until } = await simulatedTrio()
  const [here, there] = [new SessionStore(a.replicator, { session }), new SessionStore(b.replicator, { session })]
  const load = async (store: SessionStore): Promise<any> => store.createSession({}, await until(store.get('id')))
  const hoursLeft = async (): Promise<number> => Math.round((await until(a.replicator.timeLeft('!sessions!id')) ?? 0) / HOUR)
  const cookie = Object.assign(new session.Cookie(), { maxAge: HOUR })
  await until(here.set('id', { cookie, user: 1 }))
  const [reading, remembering] = [await load(here), await load(there)]
  remembering.cookie.maxAge = 720 * HOUR
  await until(there.touch('id', remembering))
  await until(here.touch('id', reading.touch()))
  t.equal(await hoursLeft(), 720)
  const forgetting = await load(here)
  forgetting.cookie.maxAge = HOUR
  await until(here.touch('id', forgetting))
  t.equal(await hoursLeft(), 1, 'a request that changes it wins')
})

test('a session that has lost its TTL ends with its cookie, and gets a TTL with its next request', { timeout }, async (t) => {
  const { a, until } = await simulatedTrio()
  const store = new SessionStore(a.replicator)
  const loaded = { ended: fresh({ user: 1 }, -1), valid: fresh({ user: 2 }), lasting: lasting({ user: 3 }) }
  for (const [id, one] of Object.entries(loaded)) await until(store.db.put(id, JSON.stringify(one)))
  await until(store.touch('ended', fresh({ user: 1 })))
  t.deepEqual([await until(store.get('ended')), Object.keys(await until(store.all()))], [null, ['lasting', 'valid']])
  for (const [id, hours] of [['valid', 1], ['lasting', 24]] as const) {
    await until(store.touch(id, await until(store.get(id))))
    t.equal(Math.round((await until(a.replicator.timeLeft(`!sessions!${id}`)) ?? 0) / HOUR), hours, id)
  }
})
