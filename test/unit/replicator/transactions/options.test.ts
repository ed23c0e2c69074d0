/** Each way to write with each option: the option is honoured or refused, never ignored. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { scaled } from '../../../support/tier.ts'

const timeout = 60_000

/** `at`: the database whose method is called. Its values are JSON, and those of `other` are text. */
async function scene (t: Test, place: string): Promise<any> {
  const root: any = new MemoryLevel({ valueEncoding: place === 'root' ? 'json' : 'utf8' })
  const early = root.sublevel('early', { valueEncoding: 'json' })
  const whole = place === 'wrapped sublevel' ? root.sublevel('whole', { valueEncoding: 'json' }) : root
  const replicator: any = Replicator(whole)
  const at = place === 'nested sublevel'
    ? root.sublevel('a').sublevel('b', { valueEncoding: 'json' })
    : place === 'sublevel made before' ? early : whole
  const other = at.sublevel('other')
  t.teardown(async () => { await replicator.close(); await root.close() })
  await other.open()
  return { root, whole, replicator, at, other }
}

const allPlaces = ['nested sublevel', 'root', 'sublevel made before', 'wrapped sublevel']
const places = allPlaces.slice(0, scaled(allPlaces.length))

/** Options that name `at`, unless these name another database. */
const within = ({ at }: any, options: any) => 'db' in options || 'sublevel' in options ? options : { db: at, ...options }
const transact = (s: any, fn: (tx: any) => unknown) => s.replicator.transaction((tx: any) => { void fn(tx) })
const argsOf = ({ type, key, value }: any) => type === 'put' ? [key, value] : [key]

/** `op` is `{ type, key, value }`. */
const ways: Record<string, (s: any, op: any, options: any) => Promise<void>> = {
  'db.METHOD()': (s, op, o) => s.at[op.type](...argsOf(op), o),
  'db.batch(), on the call': (s, op, o) => s.at.batch([op], o),
  'db.batch(), on an operation': (s, op, o) => s.at.batch([{ type: 'del', key: 'first' }, { ...op, ...o }]),
  'chained, on an operation': async (s, op, o) => s.at.batch().del('x').clear().del('first')[op.type](...argsOf(op), o).write(),
  'chained, on write()': (s, op, o) => s.at.batch()[op.type](...argsOf(op)).write(o),
  'replicator.METHOD()': (s, op, o) => s.replicator[op.type](...argsOf(op), within(s, o)),
  'replicator.batch(), on the call': (s, op, o) => s.replicator.batch([op], within(s, o)),
  'replicator.batch(), on an operation': (s, op, o) => s.replicator.batch([{ ...op, ...within(s, o) }]),
  'tx.METHOD()': (s, op, o) => transact(s, tx => tx[op.type](...argsOf(op), within(s, o))),
  'tx.batch(), on the call': (s, op, o) => transact(s, tx => tx.batch([op], within(s, o))),
  'tx.batch(), on an operation': (s, op, o) => transact(s, tx => tx.batch([{ ...op, ...within(s, o) }]))
}

const outcomeOf = (promise: Promise<unknown>) => promise.then(() => 'written', error => error instanceof TypeError ? 'refused' : error.code)
const failed = 'LEVEL_CONDITION_FAILED'

interface Scene {
  s: any
  key: string
  type: string
  write: (options: object, key?: string) => Promise<any>
  isWritten: (db?: any) => Promise<boolean>
  timeLeft: () => Promise<number>
}

/** The key has the value 'old' and a TTL of an hour, in `at` and in `other`. Each says whether its option was honoured. */
const checks: Record<string, (scene: Scene) => Promise<boolean>> = {
  async ifAbsent ({ s, key, write, isWritten }) {
    const error = await write({ ifAbsent: true }).catch(error => error)
    if (error instanceof TypeError) throw error
    if (error?.code !== failed || error.key !== key || await isWritten()) return false
    await s.at.del(key)
    await write({ ifAbsent: true })
    return await isWritten()
  },
  async ifValue ({ write, isWritten }) {
    // The second has the stored bytes if it is taken for text.
    for (const ifValue of ['another', '"old"', undefined]) {
      const error = await write({ ifValue }).catch(error => error)
      if (error instanceof TypeError) throw error
      if (error?.code !== failed || await isWritten()) return false
    }
    await write({ ifValue: 'old' })
    return await isWritten()
  },
  async 'ifValue with valueEncoding' ({ write }) {
    const wrong = await outcomeOf(write({ ifValue: 'old', valueEncoding: 'utf8' }))
    await write({ ifValue: '"old"', valueEncoding: 'utf8' })
    return wrong === failed
  },
  ...Object.fromEntries(['db', 'sublevel'].map(name => [name, async ({ s, write, isWritten }: Scene) => {
    const wrong = await outcomeOf(write({ [name]: s.other, ifValue: '"old"' }))
    await write({ [name]: s.other, ifValue: 'old' })
    return wrong === failed && await isWritten(s.other) && !await isWritten()
  }])),
  async ttlMs ({ write, timeLeft, type }) {
    await write({ ttlMs: 600_000 })
    return type === 'put' && Math.abs(await timeLeft() - 570_000) <= 30_000
  },
  async keepTtl ({ write, timeLeft, isWritten }) {
    await write({ keepTtl: true, ttlMs: 600_000 })
    return await isWritten() && await timeLeft() > 3_000_000
  },
  async ephemeral ({ s, key, write }) {
    await write({ ephemeral: true })
    for await (const { entries } of s.replicator.changes({ db: s.at, gte: key, lte: key, live: false })) {
      if (entries?.length > 0) return entries[0][2]?.ephemeral === true
    }
    return false
  },
  async idempotencyKey ({ s, key, write, isWritten }) {
    await write({ idempotencyKey: key })
    const first = await isWritten()
    await s.at.put(key, 'old')
    await write({ idempotencyKey: key })
    return first && !await isWritten()
  },
  async keyEncoding ({ key, write, isWritten }) {
    await write({ keyEncoding: 'hex' }, Buffer.from(key).toString('hex'))
    return await isWritten()
  },
  async valueEncoding ({ s, key, write }) {
    await write({ valueEncoding: 'utf8' })
    return await s.at.get(key, { valueEncoding: 'utf8' }) === 'new'
  }
}

const lifetimes = ['ttlMs', 'keepTtl', 'ephemeral']

/** Null: there is nothing to see. */
function expected (way: string, type: string, option: string) {
  if (type === 'del' && option === 'valueEncoding') return null
  if (option === 'idempotencyKey' && way.includes('on an operation')) return 'refused'
  if (option === 'idempotencyKey') return way.startsWith('tx') ? 'refused' : 'honoured'
  if (type === 'del' && lifetimes.includes(option)) {
    // On a batch, it is the default of the puts.
    if (/on the call|on write/.test(way)) return null
    return 'refused'
  }
  if (way !== 'chained, on write()' || option === 'ttlMs' || option === 'ephemeral') return 'honoured'
  return 'refused'
}

for (const place of places) {
  test(`each option of each put and del: ${place}`, { timeout }, async (t) => {
    for (const [way, call] of Object.entries(ways)) {
      const s = await scene(t, place)
      const [got, wanted]: [any, any] = [{}, {}]
      for (const type of ['put', 'del']) {
        for (const [option, check] of Object.entries(checks)) {
          const key = `${type} ${option}`
          if (expected(way, type, option) === null) continue
          for (const db of [s.at, s.other]) await db.put(key, 'old', { ttlMs: 3_600_000 })
          const isWritten = async (db = s.at) => await db.get(key) === (type === 'put' ? 'new' : undefined)
          const write = (options: object, as = key) => call(s, { type, key: as, ...type === 'put' && { value: 'new' } }, options)
          const timeLeft = () => s.replicator.timeLeft(key, { sublevel: s.at })
          wanted[key] = expected(way, type, option)
          got[key] = await check({ s, key, type, write, isWritten, timeLeft }).then(
            isHonoured => isHonoured ? 'honoured' : 'ignored',
            async error => error instanceof TypeError && await s.at.get(key) === 'old' ? 'refused' : String(error)
          )
        }
      }
      t.deepEqual(got, wanted, way)
    }
  })

  test(`each option of clear(): ${place}`, { timeout }, async (t) => {
    const s = await scene(t, place)
    for (const clear of [(o: object) => s.at.clear(o), (o: object) => transact(s, tx => tx.clear(within(s, o)))]) {
      for (const name of ['db', 'sublevel']) {
        for (const db of [s.at, s.other]) await db.put('a', 'old')
        await clear({ [name]: s.other, keyEncoding: 'hex', gte: '61', lte: '61' })
        t.deepEqual([await s.at.get('a'), await s.other.get('a')], ['old', undefined], name)
      }
      for (const [name, value] of Object.entries({ ifAbsent: true, ifValue: 'old', ttlMs: 1, ephemeral: true, keepTtl: true, idempotencyKey: 'a' })) t.equal(await outcomeOf(clear({ [name]: value })), 'refused', name)
      t.equal(await s.at.get('a'), 'old')
    }
  })

  test(`hooks and events run once, and see only the caller's options: ${place}`, { timeout }, async (t) => {
    const s = await scene(t, place)
    const levels = [...new Set([s.at, s.whole])]
    const seen: any[] = []
    for (const db of levels) {
      db.hooks.prewrite.add((op: any) => { seen.push({ ...op }) })
      db.on('write', (ops: any[]) => { seen.push(...ops) })
      db.on('clear', (options: object) => { seen.push(options) })
    }
    const known = ['type', 'key', 'value', 'keyEncoding', 'valueEncoding', 'encodedKey', 'encodedValue', 'sublevel', 'ifValue', 'gte', 'lte', 'limit', 'reverse']
    const leaked = () => seen.splice(0).flatMap(op => Reflect.ownKeys(op).filter((name: any) => !known.includes(name) && op[name] !== undefined))
    for (const way of ['db.METHOD()', 'db.batch(), on the call', 'replicator.METHOD()', 'tx.METHOD()', 'tx.batch(), on the call']) {
      await s.at.put('a', { n: 1 })
      seen.length = 0
      await ways[way]?.(s, { type: 'put', key: 'a', value: { n: 2 } }, { ifValue: { n: 1 } })
      t.equal(seen.length, 2 * levels.length, way)
      t.deepEqual(seen.filter(op => 'ifValue' in op && op.ifValue.n !== 1), [])
      t.deepEqual(leaked(), [])
    }
    await transact(s, tx => tx.clear({ db: s.at }))
    t.ok(seen.length > 0, 'clear is emitted')
    t.deepEqual(leaked(), [])
  })
}

test('of racing conditional puts one wins, and each runs its hook once', { timeout }, async (t) => {
  const { at } = await scene(t, 'nested sublevel')
  const counts = { hooks: 0, events: 0 }
  at.hooks.prewrite.add((op: any, batch: any) => {
    counts.hooks++
    batch.add({ type: 'put', key: `by ${op.value}`, value: true })
  })
  at.on('write', () => { counts.events++ })
  const outcomes = await Promise.all(Array.from({ length: 20 }, (_, i) => outcomeOf(at.put('name', i, { ifAbsent: true }))))
  t.equal(outcomes.filter(outcome => outcome === failed).length, 19)
  t.deepEqual(counts, { hooks: 20, events: 1 })
  t.deepEqual(await at.keys().all(), [`by ${outcomes.indexOf('written')}`, 'name'])
})

test('a condition in a transaction sees the writes called before it, and no later ones', { timeout }, async (t) => {
  const s = await scene(t, 'root')
  await s.replicator.transaction(async (tx: any) => {
    const db = s.at.sublevel('still-opening', { valueEncoding: 'json' })
    void tx.put('a', 1, { db, ifAbsent: true })
    void tx.put('a', 2, { db, ifValue: 1 })
    void tx.put('b', 1, { ifAbsent: true })
    void tx.put('c', 1, { ifAbsent: true })
    const between = tx.get('c')
    void tx.put('c', 2)
    void tx.clear({ gte: 'b', lte: 'b' })
    t.deepEqual([await between, await tx.get('a', { sublevel: db }), await tx.getMany(['b', 'c'])], [1, 2, [undefined, 2]])
  })
})

test('an option is refused where its encoding or its sublevel cannot be told', { timeout }, async (t) => {
  const db: any = new MemoryLevel()
  const [unseen, jobs] = [db.sublevel('unseen', { valueEncoding: 'json' }), db.sublevel('jobs', { valueEncoding: 'json' })]
  for (const sublevel of [unseen, jobs]) await sublevel.put('a', 'old')
  const replicator: any = Replicator(db)
  t.teardown(() => replicator.close())
  const hooked = db.sublevel('hooked', { valueEncoding: 'json' })
  for (const level of [db, hooked]) {
    level.hooks.prewrite.add((op: any, batch: any) => { if (op.key === 'adds') batch.add({ type: 'put', key: 'a', value: 'new', ifValue: 'old' }) })
  }
  for (const call of [
    () => unseen.put('a', 'new', { ifValue: '"old"' }),
    () => unseen.del('a', { ifValue: '"old"' }),
    () => unseen.batch([{ type: 'put', key: 'a', value: 'new', sublevel: jobs, ifValue: '"old"' }]),
    () => unseen.batch().put('a', 'new', { ifValue: '"old"' }).write(),
    () => unseen.put('a', 'new', { db: jobs }),
    () => unseen.clear({ db: jobs }),
    () => db.put('adds', '1'),
    () => hooked.put('adds', '1'),
    () => hooked.batch().del('a', { sublevel: jobs }).write(),
    () => db.put('a', 'new', { db: new MemoryLevel() }),
    () => db.put('a', 'new', { db: 'jobs' })
  ]) t.equal(await outcomeOf((async () => call())()), 'LEVEL_NOT_SUPPORTED', String(call))
  t.equal(await outcomeOf(db.put('a', 'new', { db: jobs, sublevel: unseen })), 'refused')
  t.equal(await outcomeOf(unseen.put('a', 'new', { ifAbsent: true })), failed)
  t.deepEqual(await db.values().all(), ['"old"', '"old"'])
  await replicator.put('a', 'new', { db: unseen, ifValue: 'old' })
  await replicator.transaction((tx: any) => tx.put('a', 'newer', { db: unseen, ifValue: 'new' }))
  t.equal(await unseen.get('a'), 'newer')
})

test('a class that overrides put() and batch() gets the writes of transactions, and they stay atomic', { timeout }, async (t) => {
  const calls: string[] = []
  class Audited extends (MemoryLevel as any) {
    put (key: string, value: string, options: object) { calls.push('put'); return super.put(key, value, { ...options }) }
    batch (operations: object[], options: object) { calls.push('batch'); return super.batch(operations, { ...options }) }
  }
  const db: any = new Audited()
  await db.open()
  const replicator: any = Replicator(db)
  t.teardown(() => replicator.close())
  await db.put('a', 'old')
  await db.put('a', 'new', { ifValue: 'old' })
  t.equal(await outcomeOf(replicator.transaction(async (tx: any) => {
    await tx.put('b', '1')
    await tx.batch([{ type: 'put', key: 'c', value: '1' }])
    await tx.put('a', 'newer', { ifValue: 'old' })
  })), failed)
  t.deepEqual([calls, await db.iterator().all()], [['put', 'put', 'put', 'batch', 'put'], [['a', 'new']]])
})

test('changes() takes sublevel', { timeout }, async (t) => {
  const { replicator, at, other } = await scene(t, 'root')
  await Promise.all([at.put('a', 1), other.put('b', 'text')])
  const entries: unknown[] = []
  for await (const piece of replicator.changes({ sublevel: other, live: false })) entries.push(...piece.entries ?? [])
  t.deepEqual(entries, [['b', 'text']])
})

test('what the hook of a sublevel adds gets neither the condition nor the kept TTL of the call', { timeout }, async (t) => {
  const { root, at, replicator } = await scene(t, 'nested sublevel')
  const meta = root.sublevel('meta')
  at.hooks.prewrite.add((op: any, batch: any) => { batch.add({ type: 'put', sublevel: meta, key: 'last', value: op.key }) })
  await at.put('a', 1)
  await at.put('b', 1, { ifAbsent: true })
  await at.put('a', 2, { ifValue: 1 })
  await at.batch([{ type: 'put', key: 'c', value: 1 }], { ifAbsent: true })
  await replicator.transaction((tx: any) => { tx.put('d', 1, { db: at, ifAbsent: true }) })
  await replicator.increment('n', 1, { db: at, ttlMs: 60_000 })
  t.deepEqual([await at.values().all(), await meta.get('last'), await replicator.timeLeft('last', { db: meta })], [[2, 1, 1, 1, 1], 'n', null])
  await at.batch().put('q', 1, { ttlMs: undefined }).write({ ttlMs: 60_000 })
  t.deepEqual(await Promise.all(['n', 'q'].map(async key => await replicator.timeLeft(key, { db: at }) > 0)), [true, true])
})

test('ordinary keys are not taken for those of a sublevel', { timeout }, async (t) => {
  const { root } = await scene(t, 'nested sublevel')
  for (const key of ['0001', 'aaron', 'alpha', '--']) {
    await root.put(key, 'old')
    t.equal(await outcomeOf(root.put(key, 'new', { ifValue: 'old', keyEncoding: 'utf8', valueEncoding: 'utf8' })), 'written', key)
  }
})

test('patches that are made after the wrapping are called, keep a write in its transaction, and stay', { timeout }, async (t) => {
  const places = { prototype: (db: any) => Object.getPrototypeOf(db), instance: (db: any) => db }
  for (const [place, name] of [['prototype', 'put'], ['prototype', 'batch'], ['instance', 'put'], ['instance', '_batch'], ['instance', '_put']] as const) {
    const db: any = new (class extends MemoryLevel {})()
    const replicator = Replicator(db)
    await db.open()
    const target = places[place](db)
    const original = target[name]
    let calls = 0
    const patch = target[name] = function (this: any, ...args: any[]) {
      calls++
      return original.apply(this, [...args.slice(0, -1), { ...args.at(-1) }])
    }
    await db.put('a', '1', {})
    await db.batch([{ type: 'put', key: 'b', value: '1' }], {})
    t.equal(calls, 1, `${name} of the ${place}`)
    await outcomeOf(replicator.transaction(async tx => {
      await Promise.all([tx.put('c', '1'), tx.batch([{ type: 'put', key: 'd', value: '1' }])])
      throw new Error('no')
    }))
    t.deepEqual(await db.keys().all(), ['a', 'b'])
    await replicator.release()
    t.equal(db[name] === patch, !name.startsWith('_'))
    await db.close()
  }
})
