import { setImmediate as nextTurn } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Collection, CollectionChanges } from '../../../../lib/add-ons/live/client/index.ts'
import { collection, copyState, purge } from '../../../../lib/add-ons/live/client/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { eventually } from '../../../support/toolkit.ts'
import { intercept } from './collection-judge.ts'
import { counting, createShop, json, offline, settled } from './shop.ts'
import { fill, open } from './support.ts'

const timeout = 60_000
const none = { inserted: [], updated: [], deleted: [] }

async function loaded<K, V> (rows: Collection<K, V>): Promise<Collection<K, V>> {
  await eventually(() => rows.getSnapshot().ready)
  return rows
}

/** Calls `fn` whenever the rows of the copy are read with their values. */
function onLoad (local: any, fn: () => void): void {
  const iterator = local._iterator.bind(local)
  local._iterator = (options: any) => {
    if (Buffer.from(options.gte ?? '').toString() === '!live!') fn()
    return iterator(options)
  }
}

test('a collection tells its changes, and keeps the identity of all else', { timeout }, async (t) => {
  const shop = createShop(t)
  await shop.stock.open()
  await shop.stock.batch().put('b', { n: 1 }).put('c', { n: 2 }).put('d', { n: 3 }).write()
  const copy = await shop.synced()
  const { subscribe, getSnapshot, get, close } = collection(copy)
  const told: Array<CollectionChanges<string, any>> = []
  subscribe(changes => told.push(changes))
  t.deepEqual(getSnapshot(), { ready: false, keys: [], values: [], error: null })
  await eventually(() => getSnapshot().ready)
  t.deepEqual(told.splice(0), [{ ...none, inserted: [['b', { n: 1 }], ['c', { n: 2 }], ['d', { n: 3 }]] }])
  const first = getSnapshot()
  await shop.stock.put('b', { n: 1 })
  await copy.sync()
  t.equal(getSnapshot(), first, 'the same bytes are no change')
  await shop.stock.batch().put('a', 0).put('c', 4).del('d').del('e').write()
  await copy.sync()
  t.deepEqual(told.splice(0), [{ inserted: [['a', 0]], updated: [['c', 4]], deleted: [['d', { n: 3 }]] }])
  t.equal(get('b'), first.values[0])
  t.deepEqual(first.values, [{ n: 1 }, { n: 2 }, { n: 3 }], 'an old snapshot is unchanged')
  const { keys } = getSnapshot()
  await copy.mutate('add', 'a')
  t.equal(get('a'), 1, 'a mutation shows when it resolves')
  t.equal(getSnapshot().keys, keys)
  await settled(copy)
  close()
  await copy.mutate('add', 'a')
  t.deepEqual([told, getSnapshot().keys], [[{ ...none, updated: [['a', 1]] }], []])
})

test('random ranges and sublevels have the rows of an iterator', { timeout }, async (t) => {
  const [shop, random, hex] = [createShop(t), new Random(1), { keyEncoding: 'hex', valueEncoding: 'hex' }]
  const key = (): string => Array.from({ length: 1 + random.below(2) }, () => random.pick(['00', '22', '61', '80', 'ff'])).join('')
  const prefix = (): string => Buffer.from(random.pick(['', '!a!', '!a!!b!', '!ab!'])).toString('hex')
  const write = (): Promise<void> => shop.stock.batch(Array.from({ length: 40 }, () => (
    { type: random.pick(['put', 'put', 'del'] as const), key: prefix() + key(), value: key().repeat(random.chance(0.02) ? 9000 : random.below(2)) }
  )), hex)
  await write()
  const copy = await shop.synced({}, shop.local.sublevel('page', json) as any)
  const dbs = [copy.db, copy.db.sublevel('a'), copy.db.sublevel('a').sublevel('b')]
  const cases = await Promise.all(Array.from({ length: 60 }, async () => {
    const range = { ...hex, ...Object.fromEntries(['gt', 'gte', 'lt', 'lte'].filter(() => random.chance(0.3)).map(name => [name, key()])) }
    const db = random.pick(dbs) as typeof copy.db
    return { db, range, rows: await loaded(collection(copy, { ...range, db })) }
  }))
  for (let round = 0; round < 4; round++) {
    t.equal(
      JSON.stringify(cases.map(({ rows }) => rows.getSnapshot().keys.map(key => [key, rows.get(key)]))),
      JSON.stringify(await Promise.all(cases.map(({ db, range }) => db.iterator(range).all())))
    )
    await write()
    await copy.sync()
  }
})

test('each tab loads once, and again only after a lost delta', { timeout }, async (t) => {
  const shop = createShop(t)
  await fill(shop.stock, 'row', 200)
  let [loads, isLost] = [0, false]
  onLoad(shop.local, () => { loads++ })
  const [one, other] = [await shop.open(), await shop.open()]
  const all = await Promise.all([one, other].map(copy => loaded(collection(copy))))
  intercept(other, (deliver, isDelta) => { if (!isDelta || !isLost) setImmediate(deliver) })
  for (let i = 0; i < 5; i++) await Promise.all([one.mutate('add'), other.mutate('add'), shop.stock.put('remote', { i })])
  await settled(one)
  await eventually(() => all.every(rows => rows.get('count') === 10 && rows.get('remote')?.i === 4))
  t.equal(loads, 2)
  const row = all[1]?.get('remote')
  isLost = true
  await shop.stock.del('count')
  await eventually(() => all[1]?.get('count') === undefined)
  t.equal(loads, 3)
  t.equal(all[1]?.get('remote'), row, 'a reload keeps the identity of a row')
})

test('a load that meets the emptying of the store shows nothing of it', { timeout }, async (t) => {
  const shop = createShop(t)
  await fill(shop.stock, 'row', 2)
  const copy = await shop.synced()
  let emptying: Promise<void> | undefined
  onLoad(shop.local, () => { emptying ??= shop.local.batch(['!live-state!state', '!live!row000'].map(key => ({ type: 'del', key }))) })
  const rows = collection(copy)
  await eventually(() => emptying !== undefined)
  await nextTurn()
  t.deepEqual(rows.getSnapshot(), { ready: false, keys: [], values: [], error: null })
})

test('a burst of chunks is stored in few batches', { timeout }, async (t) => {
  const local = new MemoryLevel()
  const batch = (local as any)._batch.bind(local)
  ;(local as any)._batch = (...args: unknown[]) => nextTurn().then(() => batch(...args))
  const { readable, writable } = new TransformStream()
  const writer = writable.getWriter()
  const send = (event: object): Promise<void> => writer.write(Buffer.from(`data: ${JSON.stringify(event)}\n\n`))
  const copy = await open(t, local, '', async () => new Response(readable, { headers: { 'content-type': 'text/event-stream' } }))
  await send({ type: 'open', format: 1, user: '', resumed: false, heartbeatMs: 5000 })
  await send({ type: 'ready' })
  const rows = await loaded(collection(copy))
  let calls = 0
  rows.subscribe(() => { calls++ })
  for (let i = 1; i <= 20; i++) await send({ type: 'changes', position: `p${i}`, changes: [['n', String(i)]] })
  await eventually(() => rows.get('n') === '20')
  t.ok(calls <= 2, `${calls} batches`)
})

test('a copy that only reads needs no global crypto', { timeout }, async (t) => {
  const shop = createShop(t)
  await shop.stock.put('a', 1)
  const descriptor = Object.getOwnPropertyDescriptor(globalThis, 'crypto') as PropertyDescriptor
  t.teardown(() => { Object.defineProperty(globalThis, 'crypto', descriptor) })
  Reflect.deleteProperty(globalThis, 'crypto')
  const rows = await loaded(collection(await shop.synced({ mutators: undefined })))
  t.equal(rows.get('a'), 1)
})

for (const [ending, code] of [['purge', 'LEVEL_REPLICATOR_CLOSED'], ['logout', 'LEVEL_UNAUTHORIZED']]) {
  test(`a collection is ready offline, and empty in each tab after a ${ending}`, { timeout }, async (t) => {
    const shop = createShop(t)
    await (await shop.synced()).close()
    shop.line.fetch = offline
    const copies = [await shop.open(), await shop.open()] as const
    await copies[0].mutate('add')
    const all = await Promise.all(copies.map(copy => loaded(collection(copy))))
    const state = copyState(copies[1])
    await eventually(() => state.getSnapshot().pending.length === 1)
    t.deepEqual(all.map(rows => rows.get('count')), [1, 1])
    if (ending === 'purge') await purge(shop.local)
    else shop.line.fetch = async () => new Response(null, { status: 401 })
    await eventually(() => copies.every(copy => copy.status === 'failed'))
    for (const { ready, values, error } of all.map(rows => rows.getSnapshot())) t.deepEqual([ready, values, error?.code], [false, [], code])
    t.deepEqual(state.getSnapshot(), { status: 'failed', error: copies[1].error, ...await copies[1].outbox() })
  })
}

test('a failed read and a row that cannot be decoded are errors while they last', { timeout }, async (t) => {
  const shop = createShop(t)
  await shop.stock.open()
  await shop.stock.batch().put('bad', '{', { valueEncoding: 'utf8' }).put('good', 1).write()
  const copy = await shop.synced()
  let isBroken = true
  onLoad(shop.local, () => { if (isBroken) throw new Error('No disk') })
  const rows = collection(copy)
  t.equal(await eventually(() => rows.getSnapshot().error?.message), 'No disk')
  isBroken = false
  await copy.sync()
  const { keys, error } = (await loaded(rows)).getSnapshot()
  t.deepEqual([keys, error?.code, error?.key, error?.message], [['good'], 'LEVEL_DECODE_ERROR', 'bad', 'Could not decode the row "bad"'])
  await shop.stock.put('bad', 2)
  await copy.sync()
  t.deepEqual(rows.getSnapshot(), { ready: true, keys: ['bad', 'good'], values: [2, 1], error: null })
})

test('a listener that throws, unsubscribes or closes the copy harms no other', { timeout }, async (t) => {
  const copy = await createShop(t).synced()
  const rows = await loaded(collection(copy))
  const [logged, told] = [t.capture(console as any, 'error'), [] as unknown[]]
  const unsubscribe = rows.subscribe(() => {
    unsubscribe()
    void copy.close()
    throw new Error('A bug')
  })
  rows.subscribe(changes => told.push(changes))
  await copy.mutate('add')
  t.deepEqual(told, [{ ...none, inserted: [['count', 1]] }, { ...none, deleted: [['count', 1]] }])
  t.equal(logged().length, 1)
})

test('copyState() follows the status and the mutations of all tabs', { timeout }, async (t) => {
  const shop = createShop(t, { ...counting, refused (tx, _args, server) { if (server) tx.reject('no') } })
  const [one, other] = [await shop.synced(), await shop.synced()]
  const { subscribe, getSnapshot, close } = copyState(other)
  let last = getSnapshot()
  subscribe(() => { last = getSnapshot() })
  const first = last
  await other.sync()
  t.equal(getSnapshot(), first)
  shop.line.fetch = offline
  const id = await one.mutate('refused', { n: 1 })
  const mutation = await eventually(() => last.pending[0])
  await one.mutate('add')
  await eventually(() => last.pending.length === 2 && last.status === 'syncing' && last.error?.code === 'LEVEL_CONNECTION_LOST')
  t.equal(last.pending[0], mutation)
  t.equal(last.rejected, first.rejected)
  shop.line.fetch = shop.direct
  await eventually(() => last.pending.length === 0 && last.error === null)
  t.deepEqual(last, { status: 'live', error: null, pending: [], rejected: [{ id, name: 'refused', args: { n: 1 }, reason: 'no' }] })
  await one.dismiss(id)
  await eventually(() => last.rejected.length === 0)
  close()
  const reader = copyState(await shop.synced({ mutators: undefined }))
  await shop.local.close()
  t.deepEqual([getSnapshot().status, reader.getSnapshot()], ['live', { status: 'closed', error: null, pending: [], rejected: [] }])
})

test('wrong arguments are refused', { timeout }, async (t) => {
  const shop = createShop(t)
  const copy = await shop.synced()
  for (const fn of [collection, copyState]) t.throws(() => fn(copy.db as never), /TypeError.*'copy'/)
  for (const range of [{ limit: 1 }, { gt: undefined }, { db: shop.local }, { db: 'name' }, { db: null }]) {
    t.throws(() => collection(copy, range as never), new RegExp(`TypeError.*'${Object.keys(range)}'`))
  }
  t.throws(() => collection(copy, 'todos' as never), /TypeError.*'range'/)
  t.throws(() => collection(copy).subscribe(null as never), /TypeError.*'listener'/)
  t.throws(() => collection(copy).get(null as never), TypeError)
})
