/** Tables, one rule at a time, on a node and on a client. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { Duplex } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import * as v from 'valibot'
import { z } from 'zod'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { Replicator as EventualReplicator } from '../../../../lib/add-ons/eventual/index.ts'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { ReplicatorError } from '../../../../lib/base/errors.ts'
import { secrets } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'
import { byEmail, caught, clean, fill, ids, json, onBoth, served, timeout } from './support.ts'

const libraries = {
  zod: z.object({
    id: z.number(), name: z.string().min(1), nick: z.string().optional(), home: z.object({ city: z.string() }), pets: z.array(z.object({ kind: z.string() })).default([])
  }),
  valibot: v.objectAsync({
    id: v.number(), name: v.pipe(v.string(), v.minLength(1)), nick: v.optional(v.string()), home: v.object({ city: v.string() }), pets: v.optional(v.array(v.object({ kind: v.string() })), [])
  })
}

for (const [library, schema] of Object.entries(libraries)) {
  onBoth(`${library} validates rows, and update() keeps what it does not know`, async (t, { users, db }) => {
    const old = users({ schema })
    const error = await caught(old.insert({ id: 1, name: 'Ann', home: { city: 7 } }))
    t.deepEqual([error.code, error.outcome, error.issues.length], ['LEVEL_INVALID_ROW', 'aborted', 1])
    t.match(error.message, /home\.city: /)
    t.deepEqual(await db.keys().all(), [], 'nothing is written')
    const base = { id: 1, name: 'Ann', home: { city: 'Oslo' } }
    t.deepEqual(await old.insert({ ...base, junk: 1 }), { ...base, pets: [] }, "the schema's output is stored")

    const pets = [{ kind: 'cat', age: 1 }, { kind: 'dog', age: 2 }]
    await users().put({ ...base, nick: 'A', added: 1, home: { city: 'Oslo', zip: 5 }, pets })
    const kept = { id: 1, name: 'Bo', added: 1, home: { city: 'Rome', zip: 5 }, pets: pets.slice(1) }
    const changed = await old.update(1, row => ({ id: 1, name: 'Bo', junk: 1, home: { city: 'Rome' }, pets: row.pets.slice(1) }))
    t.deepEqual([changed, await old.get(1)], [kept, kept], 'a known field can go, and junk does not enter')
    t.equal('added' in await old.update(1, row => { row.added = undefined }), false, 'undefined removes an unknown field')
    t.equal(await errorCode(old.update(1, row => ({ ...row, name: '' }))), 'LEVEL_INVALID_ROW')
    await users().put({ id: 2, home: { city: 'Oslo' }, added: 2 })
    t.equal((await old.update(2, row => ({ ...row, name: 'Cy' }))).added, 2, 'also if the stored row is of an older shape')
  })
}

onBoth('a unique value is taken once', async (t, { users, owner }) => {
  const tab = users({ indexes: { byEmail } })
  const endings = await Promise.all([1, 2, 3, 4].map(id => caught(tab.insert({ id, email: 'a' }))))
  t.deepEqual(endings.flatMap(({ code, index }) => code === undefined ? [] : [`${code} ${index}`]), Array(3).fill('LEVEL_CONDITION_FAILED byEmail'))
  const within = await owner.transaction((tx: any) => Promise.all([5, 6].map(id => errorCode(tab.insert({ id, email: 'b' }, { tx })))))
  t.deepEqual(within, ['resolved', 'LEVEL_CONDITION_FAILED'], 'also by concurrent calls of one transaction')
  const exists = await caught(tab.insert({ id: 5 }))
  t.deepEqual([exists.code, exists.index], ['LEVEL_CONDITION_FAILED', undefined])
  await owner.transaction((tx: any) => Promise.all([1, 2].map(() => tab.update(5, row => { row.n = (row.n ?? 0) + 1 }, { tx }))))
  t.equal((await tab.get(5)).n, 2)
  await Promise.all([7, 8].map(id => tab.insert({ id, email: null })))
  t.deepEqual(ids(await tab.find('byEmail', { eq: [null] })), [7, 8], 'null collides with nothing')
  await caught(owner.transaction(async (tx: any) => {
    await tab.del(5, { tx })
    await tab.insert({ id: 9, email: 'b' }, { tx })
    t.deepEqual(ids(await tab.find('byEmail', { eq: ['b'], tx })), [9], 'a transaction sees its own writes')
    throw new Error('undone')
  }))
  t.deepEqual(ids(await tab.find('byEmail', { eq: ['b'] })), [5])
  t.deepEqual(await tab.check(), { rows: 4, ...clean })
})

onBoth('bad rows, keys, queries and cursors are refused', async (t, { owner, db }) => {
  const tab = table(owner, 'notes', { key: ['tenant', 'id'], indexes: { byAt: ['tenant', 'at'] } }) as Table
  for (const tenant of ['a', 'b']) for (const id of [9, 10, -1]) await tab.put({ tenant, id, at: new Date(1e12 + id) })
  const before = await db.iterator().all()
  const cyclic: any = { tenant: 'a', id: 1 }
  cyclic.self = cyclic
  for (const row of [null, [], 'text', cyclic, { tenant: 'a' }, { tenant: 'a', id: 0.5 }, { tenant: '\uD800', id: 1 }, { tenant: '\uFEFFa', id: 1 }, { tenant: 'a', id: 1, at: {} }]) {
    t.equal(await errorCode(tab.put(row)), 'LEVEL_INVALID_ROW')
  }
  t.equal(await errorCode(tab.update(['a', 9], row => ({ ...row, id: 8 }))), 'LEVEL_INVALID_ROW')
  t.equal(await errorCode(tab.put({ tenant: 'a', id: 1, at: 'x'.repeat(16_000) })), 'LEVEL_TOO_LARGE')
  for (const key of ['a', ['a', undefined], ['a', 1, 2], ['a', {}]]) t.equal(await errorCode(tab.del(key as any)), 'LEVEL_INVALID_KEY')
  for (const query of [{ eq: [undefined] }, { eq: 'a' }, { eq: ['a', 1, 2] }, { eq: ['a', 1], gt: 1 }, { gt: NaN }]) {
    t.equal(await errorCode(tab.find('byAt', query as any)), 'LEVEL_INVALID_KEY')
  }
  t.match((await caught(tab.find('byat'))).message, /did you mean 'byAt'/)
  t.equal(await errorCode(tab.find('byAt', { limit: 0 })), 'TypeError')
  t.deepEqual(await db.iterator().all(), before, 'nothing is written')

  const { cursor = '' } = await tab.find('byAt', { eq: ['a'], limit: 1 })
  for (const query of [{ eq: ['b'] }, { reverse: true }, { after: cursor.slice(0, -2) }, { after: '' }, { after: [cursor] }, { after: '%'.repeat(20) }]) {
    t.equal(await errorCode(tab.find('byAt', { eq: ['a'], after: cursor, ...query } as any)), 'LEVEL_INVALID_CURSOR')
  }
  t.deepEqual(ids(await tab.find('byAt', { eq: ['a'], after: cursor, gt: new Date(1e12 + 9) })), [10], 'a cursor widens no range')
  t.deepEqual(ids(await tab.find('primary', { eq: ['b'], lte: 10, reverse: true })), [10, 9, -1], 'integers in keys sort as numbers')
  t.deepEqual(await tab.rows.keys(tab.range(['a'])).all(), ['a/#Z8', 'a/#a9', 'a/#b10'])
  t.deepEqual([await tab.count('primary'), await tab.count('byAt', { limit: 4 })], [6, 4])
})

onBoth('a row and its entries share one deadline', async (t, { users, owner, db }) => {
  const tab = users({ indexes: { byEmail, byTag: { fields: ['tags'], each: 'tags' } } })
  await tab.insert({ id: 1, email: 'a', tags: ['x'], age: 1 }, { ttlMs: 3_600_000 })
  await tab.update(1, row => { row.tags.push('y') })
  await users({ indexes: { byAge: ['age'] } }).ready()
  const meta = db.sublevel('users.table')
  const lasting = async () => (await Promise.all((await meta.keys({ lt: 'a' }).all()).map((key: string) => owner.timeLeft(key, { db: meta })))).map(ms => ms === null)
  t.deepEqual([await lasting(), await tab.check()], [Array(4).fill(false), { rows: 1, ...clean }])
  await tab.update(1, () => {}, { ttlMs: null })
  t.deepEqual(await lasting(), Array(4).fill(true))
  await tab.update(1, () => {}, { ttlMs: 1 })
  await eventually(async () => (await db.keys().all()).length === 1)
  t.equal(await errorCode(tab.insert({ id: 2, email: 'a' })), 'resolved')
})

onBoth('a build continues where it was stopped, and other programs maintain the index', async (t, { users, db }) => {
  const [old, next] = [users(), users({ indexes: { byEmail } })]
  await fill(old, 120)
  await old.ready()
  const stop = new AbortController()
  t.equal(await errorCode(next.ready({ signal: stop.signal, onProgress: () => { stop.abort() } })), 'LEVEL_ABORTED')
  t.deepEqual(await old.indexes(), [{ name: 'byEmail', ...byEmail, each: undefined, ready: false, rows: 16 }])
  t.deepEqual([await errorCode(next.find('byEmail')), await errorCode(next.count('byEmail'))], Array(2).fill('LEVEL_INDEX_NOT_READY'))
  await old.update(0, row => { row.email = 'new' })
  const progress: number[] = []
  await users({ indexes: { byEmail } }).ready({ onProgress: ({ rows }) => progress.push(rows) })
  t.deepEqual([progress[0], progress.at(-1)], [32, 120])
  t.deepEqual(ids(await next.find('byEmail', { eq: ['new'] })), [0])
  const all = []
  for await (const row of next.iterate('byEmail', { limit: 110 })) all.push(row.id)
  t.equal(new Set(all).size, 110)

  t.equal(await errorCode(users({ indexes: { byEmail: ['email'] } }).ready()), 'LEVEL_TABLE_MISMATCH')
  t.equal(await errorCode(users({ key: ['email'] }).put({ email: 'x' })), 'LEVEL_TABLE_MISMATCH')
  t.deepEqual([await old.drop('byEmail'), await old.drop('byEmail')], [true, false])
  await old.put({ id: 0, email: 'x' })
  t.equal(await errorCode(next.find('byEmail')), 'LEVEL_INDEX_NOT_READY')
  t.deepEqual(await db.sublevel('users.table').keys().all(), ['definitions'], 'a program that does not declare the index leaves it dropped')
})

onBoth('a unique index over duplicates names them, and leaves writes working', async (t, { users }) => {
  const tab = users({ indexes: { byEmail } })
  await fill(tab, 60, id => ({ email: id % 25 === 0 ? 'same' : `${id}` }))
  const { code, index, duplicates } = await caught(tab.ready())
  const pairs = [25, 50].map(id => ({ index, values: ['same'], keys: [tab.keyOf(0), tab.keyOf(id)] }))
  t.deepEqual([code, index, duplicates], ['LEVEL_CONDITION_FAILED', 'byEmail', pairs])
  await tab.put({ id: 25, email: 'same', note: 1 })
  await tab.update(25, row => { row.email = 'other' })
  await tab.del(50)
  await tab.ready()
  t.deepEqual(ids(await tab.find('byEmail', { eq: ['same'] })), [0], 'the entry of the first row has stayed')
})

onBoth('check() repairs what bypassed the table', async (t, { users }) => {
  const tab = users({ indexes: { byEmail, byCity: ['city'] } })
  await fill(tab, 6, id => ({ email: `${id}`, city: 'Oslo' }))
  await tab.ready()
  await tab.rows.del(tab.keyOf(0))
  await tab.rows.put(tab.keyOf(1), { id: 1, email: '1', city: 'Rome' })
  await tab.rows.put(tab.keyOf(6), { id: 6, email: '5' })
  await tab.rows.put('text', '{', { valueEncoding: 'utf8' })
  const page = await tab.find('byCity', { eq: ['Oslo'], limit: 2 })
  t.deepEqual([ids(page), typeof page.cursor], [[2, 3], 'string'], 'a page is full, and has no stale row')
  await tab.insert({ id: 7, email: '0' })
  const left = { rows: 8, duplicates: [{ index: 'byEmail', values: ['5'], keys: ['#a5', '#a6'] }], invalid: ['text'] }
  for (const repair of [false, true]) t.deepEqual(await tab.check({ repair }), { ...left, missing: 1, stale: 2 })
  t.deepEqual(await tab.check(), { ...left, missing: 0, stale: 0 })
  t.deepEqual(ids(await tab.find('byCity', { eq: ['Rome'] })), [1])
  await tab.rows.put(tab.keyOf(8), { id: 8, city: ['Oslo', 'Rome'] })
  t.deepEqual((await tab.check()).invalid, ['#a8', 'text'], "an array in a field without 'each' is in no index")
})

onBoth('check() does not count the entries of an index that is dropped meanwhile', async (t, { users, owner, db }) => {
  const tab = users({ indexes: { byEmail } })
  await fill(tab, 40, id => ({ email: `${id}` }))
  await tab.ready()
  const meta = db.sublevel('users.table', json)
  const transaction = owner.transaction.bind(owner)
  let steps = 0
  // A drop has removed the definition, and has not deleted the entries yet. No write maintains them from then on.
  owner.transaction = async (...args: unknown[]) => {
    if (++steps === 2) {
      await meta.put('definitions', { ...await meta.get('definitions'), indexes: [], dropped: [1] })
      await tab.rows.clear()
    }
    return await transaction(...args)
  }
  t.deepEqual([await tab.check({ repair: false }), steps], [{ rows: 0, ...clean }, 3])
})

onBoth('update() refuses a schema that would change a field each time', async (t, { users }) => {
  let ticks = 0
  const fields = { id: z.number(), name: z.string().toLowerCase(), at: z.any().optional().transform(() => ++ticks) }
  const steady = users({ schema: z.object(fields), stamps: ['at'] })
  await steady.put({ id: 1, name: 'ann' })
  t.equal((await steady.update(1, row => ({ ...row, name: 'Bo' }))).name, 'bo')

  const priced = users({ schema: z.object({ ...fields, cents: z.number().transform(euros => euros * 100) }), stamps: ['at'] })
  await users().put({ id: 2, name: 'cy', cents: 100 })
  const error = await priced.update(2, row => row).catch(error => error)
  t.deepEqual([error.code, error.issues[0].path, (await priced.get(2)).cents], ['LEVEL_INVALID_ROW', ['cents'], 100])
})

onBoth('a repeated idempotency key gives no row that was not stored', async (t, { users }) => {
  const tab = users()
  t.deepEqual(await tab.insert({ id: 1 }, { idempotencyKey: 'request' }), { id: 1 })
  t.deepEqual([await tab.insert({ id: 2 }, { idempotencyKey: 'request' }), await tab.get(2)], [undefined, undefined])
})

onBoth('a row that is too long for a new index stays writable', async (t, { users }) => {
  const [old, next] = [users(), users({ indexes: { byText: ['text'] } })]
  await old.put({ id: 1, text: 'x'.repeat(16_000) })
  t.equal(await errorCode(next.ready()), 'LEVEL_TOO_LARGE')
  t.equal((await old.update(1, row => ({ ...row, isRead: true }))).isRead, true)
  t.equal(await errorCode(old.put({ id: 2, text: 'x'.repeat(16_000) })), 'LEVEL_TOO_LARGE')
  await old.update(1, row => ({ ...row, text: 'short' }))
  await next.ready()
  t.equal(await next.count('byText'), 1)
})

onBoth('a nested sublevel is adopted', async (t, { owner, db }) => {
  const rows = db.sublevel('shop').sublevel('people', json)
  await rows.put('user:1', { id: '1', city: 'Oslo' })
  await rows.sublevel('inner', json).put('x', { city: 'Oslo' })
  t.equal(await errorCode(table(owner, rows, { key: ['id'] }).ready()), 'LEVEL_TABLE_MISMATCH')
  const tab = table(owner, rows, { indexes: { byCity: ['city'] } })
  await tab.ready()
  await tab.insert({ city: 'Oslo' }, { key: 'user:2' })
  for (const index of ['byCity', 'primary'] as const) t.deepEqual((await tab.find(index)).keys, ['user:1', 'user:2'])
  t.equal(await errorCode(tab.insert({})), 'LEVEL_INVALID_KEY')
  t.equal(await errorCode(() => table(owner, db.sublevel('text'))), 'TypeError')
})

test('concurrent inserts conflict neither with each other nor with a build', { timeout }, async (t) => {
  const { node } = served(t)
  const tab = table(node, 'users', { key: ['id'], indexes: { byEmail } }) as Table
  await fill(tab, 300)
  const started = new Promise<{ built: Promise<void> }>(resolve => {
    const built: Promise<void> = tab.ready({ onProgress: () => { resolve({ built }) } })
  })
  const { built } = await started
  const attempts = await Promise.all(Array.from({ length: 16 }, async (_, caller) => {
    let most = 0
    for (let id = 1000 + caller; id < 1160; id += 16) {
      most = Math.max(most, await node.transaction(tx => tab.insert({ id, email: `${id}@x` }, { tx }).then(() => tx.attempt)) ?? 0)
    }
    return most
  }))
  await built
  t.deepEqual([Math.max(...attempts), await tab.count('byEmail')], [1, 460])
})

test('through a client, a page is one call, and an insert reads once', { timeout }, async (t) => {
  const { node, server, client } = served(t)
  const db = client()
  const tab = table(db, 'users', { key: ['id'], indexes: { byEmail } })
  await tab.ready()
  await tab.insert({ id: 0, email: 'a' })
  await tab.find('byEmail')
  const callsOf = async (call: () => Promise<unknown>): Promise<number> => {
    const before = server.stats().calls
    await call()
    return server.stats().calls - before
  }
  const events: unknown[] = []
  db.on('write', (operations: unknown[]) => events.push(operations.length))
  t.equal(await callsOf(() => tab.insert({ id: 1, email: 'b' }, { ttlMs: 3_600_000 })), 3, 'begin, get and end')
  t.equal(await callsOf(() => tab.find('byEmail')), 1)
  t.ok(await node.timeLeft(tab.rows.prefixKey(tab.keyOf(1), 'utf8')) as number > 3_500_000)

  const refusals = [await caught(tab.insert({ id: 1, email: 'c' })), await caught(tab.insert({ id: 2, email: 'b' }))]
  t.deepEqual(refusals.map(({ code, index }) => [code, index]), [['LEVEL_CONDITION_FAILED', undefined], ['LEVEL_CONDITION_FAILED', 'byEmail']])
  t.deepEqual(events, [1, 1], 'a refused row writes nothing')

  const newer = table(node, 'users', { key: ['id'], indexes: { byEmail, byAge: ['age'] } })
  await newer.ready()
  await tab.insert({ id: 2, email: 'c', age: 9 })
  t.deepEqual(ids(await newer.find('byAge', { eq: [9] })), [2], 'an index that was added since the last write')
  t.equal(await callsOf(() => tab.insert({ id: 3, email: 'd', age: 9 })), 3)
  t.deepEqual(await newer.check(), { rows: 4, ...clean })

  await tab.insert({ id: 4 })
  let hooked = 0
  db.hooks.prewrite.add(() => { hooked++ })
  t.deepEqual([await errorCode(tab.insert({ id: 4 })), hooked], ['LEVEL_CONDITION_FAILED', 0], 'a hook sees no refused row')
})

test('an insert whose answer is lost does not find its own row in the way', { timeout }, async (t) => {
  const { node } = served(t)
  await node.ready()
  let losses = 0
  let lostKey = ''
  const transport = () => {
    const server = node.createServer()
    const near = new Duplex({ read () {}, write (chunk, _, done) { server.write(chunk); done() } })
    server.on('data', (chunk: Uint8Array) => {
      if (losses === 0 || node.db.getSync(lostKey) === undefined) return near.push(chunk)
      losses--
      for (const stream of [near, server]) stream.destroy()
    })
    return near
  }
  const db = connect({ secret: secrets.all, transport, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  const tab = table(db, 'users', { key: ['id'], indexes: { byEmail } })
  await tab.ready()
  await tab.insert({ id: 0, email: 'a' })
  const loseAnswerOf = (id: number): void => {
    losses = 1
    lostKey = tab.rows.prefixKey(tab.keyOf(id), 'utf8')
  }
  loseAnswerOf(1)
  await tab.insert({ id: 1, email: 'b' })
  t.deepEqual([losses, ids(await tab.find('byEmail'))], [0, [0, 1]])

  loseAnswerOf(2)
  const transaction = node.transaction.bind(node) as any
  const conflict = new ReplicatorError('LEVEL_CONFLICT', 'The transaction was not applied', { outcome: 'aborted' })
  Object.assign(node, { transaction: (...args: unknown[]) => losses === 0 ? Promise.reject(conflict) : transaction(...args) })
  const { code, outcome, message } = await caught(tab.insert({ id: 2, email: 'c' }))
  t.deepEqual([code, outcome, /not applied/.test(message)], ['LEVEL_TIMEOUT', 'unknown', false], 'if the ticket cannot be settled')
  t.deepEqual(ids(await tab.find('byEmail')), [0, 1, 2])
})

test('clients with a limited secret', { timeout }, async (t) => {
  const { node, client } = served(t)
  const options = { key: ['id'], indexes: { byEmail } } as const
  const confined = table(client(secrets.sublevel), 'users', options)
  await confined.ready()
  await confined.insert({ id: 1, email: 'a' }, { ttlMs: 3_600_000 })
  await confined.update(1, row => { row.email = 'b' })
  const whole = table(node, node.db.sublevel(['app', 'users'], json), options)
  t.deepEqual([ids(await whole.find('byEmail', { eq: ['b'] })), await whole.check()], [[1], { rows: 1, ...clean }])

  const rows = client(secrets.reading).sublevel('app').sublevel('users', json)
  const reading = table(rows.db as any, rows, options)
  await reading.ready()
  t.deepEqual([ids(await reading.find('byEmail')), await reading.count('byEmail'), (await reading.check({ repair: false })).rows], [[1], 1, 1])
  t.equal(await errorCode(reading.insert({ id: 2 })), 'LEVEL_UNAUTHORIZED')
  t.equal(await errorCode(table(rows.db as any, rows, { key: ['id'], indexes: { byAge: ['age'] } }).ready()), 'LEVEL_UNAUTHORIZED')
})

test('an eventual node, and wrong declarations, are refused', { timeout }, async (t) => {
  const eventual = EventualReplicator(new MemoryLevel())
  defer(t, () => eventual.db.close())
  t.equal(await errorCode(() => table(eventual, 'users')), 'LEVEL_NOT_SUPPORTED')
  const { node } = served(t)
  const indexes = [{ a: [] }, { a: ['x', 'x'] }, { a: { fields: ['x'], each: 'y' } }, { a: { fields: ['x'], uniqe: true } }, { primary: ['x'] }]
  for (const options of [{ key: 'id' }, { schema: {} }, ...indexes.map(indexes => ({ indexes }))]) {
    t.equal(await errorCode(() => table(node, 'users', options as any)), 'TypeError')
  }
  t.equal(await errorCode(() => table(node.db as any, 'users')), 'TypeError')
})

onBoth('inserts that are called together share a commit, and keep their own errors', async (t, { users, db }) => {
  const tab = users({ indexes: { byEmail } })
  await tab.ready()
  await tab.insert({ id: 0, email: 'old' })
  await tab.insert({ id: 9, email: 'stale' })
  await tab.rows.del(tab.keyOf(9))
  const rows = [
    { id: 1, email: 'a' }, { id: 0, email: 'b' }, { id: 2, email: 'old' }, { id: 1, email: 'c' }, { id: 3, email: 'a' },
    { id: 4, email: 'x'.repeat(20_000) }, { id: 5, email: 'stale' }, { id: 6, email: 'b' }
  ]
  const errors = await Promise.all(rows.map(row => caught(tab.insert(row))))
  const taken = 'LEVEL_CONDITION_FAILED'
  t.deepEqual(errors.map(({ code }) => code), [undefined, taken, taken, taken, taken, 'LEVEL_TOO_LARGE', undefined, undefined])
  t.deepEqual(errors.slice(1, 5).map(({ index }) => index), [undefined, 'byEmail', undefined, 'byEmail'])
  t.deepEqual(ids(await tab.find('byEmail')), [1, 6, 0, 5])
  t.deepEqual(await tab.check({ repair: false }).then(({ missing, stale }) => [missing, stale]), [0, 0])

  const storedAtHook: Array<Promise<unknown>> = []
  db.on('write', () => storedAtHook.push(tab.count('primary')))
  await Promise.all(Array.from({ length: 20 }, (_, i) => tab.insert({ id: 100 + i, email: `${i}@x` }, { ttlMs: 60_000 })))
  t.deepEqual([...new Set(await Promise.all(storedAtHook))], [24], 'all rows appear at once')
})

onBoth('a hook sees the context of each insert, and fails only its own', async (t, { users }) => {
  const [tab, caller, seen] = [users({ indexes: { byEmail } }), new AsyncLocalStorage(), new Set<boolean>()]
  for (const id of [8, 9]) await tab.insert({ id })
  tab.rows.hooks.prewrite.add(({ value }: any) => {
    seen.add(caller.getStore() === value.id)
    if (value.id === 2) throw new Error('refused')
  })
  const errors = await Promise.all([1, 2, 3].map(id => caller.run(id, () => caught(tab.insert({ id, email: `${id}@x` })))))
  t.deepEqual(errors.map(({ code }) => code), [undefined, 'LEVEL_HOOK_ERROR', undefined])
  t.deepEqual(ids(await tab.find('byEmail')), [1, 3])
  t.deepEqual([...seen], [true])
  caller.disable()
})

onBoth('an insert does not wait for the contended key of another', async (t, { users, owner }) => {
  const tab = users({ indexes: { byEmail } })
  // A batch needs the definitions that an earlier write has read.
  for (const id of [8, 9]) await tab.insert({ id })
  const [key, db] = [tab.keyOf(1), tab.rows]
  let [isHolding, release] = [false, () => {}]
  const held = new Promise<void>(resolve => { release = resolve })
  // The first run is slow and conflicts, so the second one has its turn on the key for long.
  const slow = owner.transaction(async (tx: any) => {
    await tx.get(key, { db })
    isHolding = tx.attempt > 1
    await (isHolding ? held : delay(1500).then(() => db.del(key)))
    await tx.del(key, { db })
  })
  await eventually(() => isHolding)
  const order: number[] = []
  const [contended, free] = [1, 2].map(id => tab.insert({ id, email: `${id}@x` }).then(() => order.push(id)))
  await free
  t.deepEqual(order, [2])
  release()
  await Promise.all([slow, contended])
  t.deepEqual(ids(await tab.find('byEmail')), [1, 2])
})
