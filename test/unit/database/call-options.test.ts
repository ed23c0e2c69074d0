/** The calls of a database that would lose an expiry, a transaction or a confinement. See also base/option-rule.test.ts. */
import { once } from 'node:events'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { clients, secrets, servedCluster } from '../../support/served.ts'
import { cluster, defer, errorCode } from '../../support/toolkit.ts'

const timeout = 60_000
const done = (): void => {}
const put = { type: 'put', key: 'a', value: 'new' }
const ofReads = { get: ['a'], getMany: [['a']], has: ['a'], hasMany: [['a']] }
const argumentsOf = { ...ofReads, put: ['a', 'new'], del: ['a'], batch: [[put]], clear: [] }

/** Each way to write to the key `a`. */
const writes: Record<string, (db: any, options: any) => unknown> = {
  put: (db, options) => db.put('a', 'new', options),
  del: (db, options) => db.del('a', options),
  batch: (db, options) => db.batch([put], options),
  operation: (db, options) => db.batch([{ ...put, ...options }]),
  'chained put': (db, options) => db.batch().put('a', 'new', options).write(),
  'chained del': (db, options) => db.batch().del('a', options).write(),
  write: (db, options) => db.batch().put('a', 'new').write(options),
  clear: (db, options) => db.clear(options)
}

/** A database and a nested sublevel of it, and the replicator or client that has their transactions. */
async function open (t: Test, place: string): Promise<{ databases: any[], owner: any }> {
  const options = { secret: secrets.members }
  let owner: any
  if (place === 'observer') owner = (await cluster(t, options)).start('d', { role: 'observer' }).replicator
  else {
    const root = new MemoryLevel()
    defer(t, () => root.close())
    owner = Replicator<any>(place === 'wrapped sublevel' ? root.sublevel('whole') : root, options)
  }
  await owner.ready()
  if (place === 'client') {
    const node = owner
    serve(node, { clients })
    owner = connect({ secret: secrets.all, transport: () => node.createServer() })
    defer(t, () => owner.close())
  }
  const whole = place === 'client' ? owner : owner.db
  const databases = [whole, whole.sublevel('x').sublevel('y')]
  for (const db of databases) await db.put('a', 'old')
  return { databases, owner }
}

for (const place of ['node', 'wrapped sublevel', 'observer', 'client']) {
  test(`${place}: a callback rejects the call, which then does nothing`, { timeout }, async t => {
    const { databases, owner } = await open(t, place)
    for (const db of databases) {
      const calls = [
        ...Object.entries(argumentsOf).flatMap(([name, args]) => [db[name](...args, done), db[name](...args, {}, done)]),
        db.batch().put('a', 'new').write(done), db.open(done), owner.ready(done)
      ]
      for (const result of await Promise.allSettled(calls)) t.match(String((result as any).reason), /TypeError.*callback.*await/)
      t.deepEqual(await Promise.all(['a'].map(db.get, db)), ['old'])
    }
  })

  test(`${place}: a near miss or a transaction rejects each write, and a foreign option reaches the hooks`, { timeout }, async t => {
    const { databases, owner } = await open(t, place)
    const misses = ['ttl', 'TTL', 'ttl_ms', 'ttlSeconds', 'expiresIn', 'ifabsent', 'ifVaule', 'keepTTL', 'subLevel', 'idempotency', 'timeoutMs']
    const foreign = { sync: true, fillCache: false, highWaterMarkBytes: 1, terms: 1, items: 1, dbName: 1, encoding: 1, tx: 17, ttl: undefined }
    for (const db of databases) {
      const accepted: string[] = []
      for (const [way, write] of Object.entries(writes)) {
        for (const name of misses) if (await errorCode(write(db, { [name]: 1 }) as never) !== 'TypeError') accepted.push(`${way} ${name}`)
        await owner.transaction(async (tx: unknown) => {
          if (await errorCode(write(db, { tx }) as never) !== 'TypeError') accepted.push(`${way} tx`)
        })
      }
      t.deepEqual([accepted, await db.get('a')], [[], 'old'])
      const seen: unknown[] = []
      db.hooks.prewrite.add(({ terms }: any) => { seen.push(terms) })
      for (const write of Object.values(writes).slice(0, -1)) await write(db, foreign)
      t.deepEqual(seen.slice(0, 6), [1, 1, 1, 1, 1, 1])
      await db.put('a', 'old')
    }
  })

  test(`${place}: a read does not leave its transaction or its sublevel`, { timeout }, async t => {
    const { databases: [whole, nested], owner } = await open(t, place)
    await owner.transaction(async (tx: any) => {
      for (const options of [{ tx }, { db: nested }, { sublevel: nested }]) {
        // The last one is still opening.
        for (const db of [whole, nested, whole.sublevel('z')]) {
          for (const name of ['iterator', 'keys', 'values']) t.throws(() => db[name](options), TypeError)
          for (const [name, args] of Object.entries(ofReads)) t.equal(await errorCode(db[name](...args, options)), 'TypeError')
        }
      }
      // Options that are shared with the calls of tables may name the transaction that makes the call.
      await tx.put('a', await tx.get('a', { tx }) + 'er', { tx, db: nested })
    })
    for (const options of [{ prefix: 'x' }, { start: 'x' }]) t.equal(await errorCode(whole.clear(options)), 'TypeError')
    t.deepEqual([await whole.get('a'), await nested.get('a')], ['old', 'older'])
  })

  test(`${place}: a name with the separator is not the sublevel of another name`, { timeout }, async t => {
    for (const db of (await open(t, place)).databases) {
      for (const name of ['ann!', '!ann', '!ann!', ['todos', 'ann!'], '!']) t.equal(await errorCode(() => db.sublevel(name)), 'LEVEL_INVALID_PREFIX')
      t.equal(await errorCode(() => db.sublevel('ann#', { separator: '#' })), 'LEVEL_INVALID_PREFIX')
    }
  })

  test(`${place}: increment() and keepTtl refuse an ephemeral key`, { timeout }, async t => {
    const { databases, owner } = await open(t, place)
    for (const db of databases) {
      const ephemeral = { type: 'put', key: 'm', value: '1', ephemeral: true }
      await db.put('n', '1', { ephemeral: true })
      for (const call of [
        () => owner.increment('n', 1, { db }),
        () => db.put('n', '2', { keepTtl: true }),
        () => db.batch([ephemeral, { type: 'put', key: 'm', value: '2', keepTtl: true }]),
        () => owner.transaction((tx: any) => tx.batch([ephemeral], { db }).then(() => tx.put('m', '2', { db, keepTtl: true })))
      ]) t.equal(await errorCode(call), 'LEVEL_NOT_SUPPORTED', String(call))
      t.deepEqual(await db.getMany(['m', 'n']), [undefined, '1'])
      await db.put('n', '5', { ttlMs: 60_000 })
      t.equal(await owner.increment('n', 1, { db }), 6, 'until it is put in another way')
    }
  })
}

test("a client's increment() and keepTtl refuse a node's ephemeral key", { timeout }, async t => {
  const served = await servedCluster(t)
  const client = served.client()
  await served.a.db.put('n', '1', { ephemeral: true })
  for (const call of [
    () => client.increment('n'),
    () => client.increment('n', 1, { idempotencyKey: 'once' }),
    () => client.put('n', '2', { keepTtl: true }),
    () => client.transaction(tx => tx.put('n', '2', { keepTtl: true }))
  ]) t.equal(await errorCode(call), 'LEVEL_NOT_SUPPORTED', String(call))
  t.deepEqual(await client.transaction(tx => Promise.all([tx.get('n'), tx.timeLeft('n')])), ['1', null])
})

test('the wrapped methods keep their lengths', { timeout }, async t => {
  const names = [...Object.keys(argumentsOf), 'getSync', 'iterator', 'keys', 'values', 'open', 'close'].filter(name => name !== 'batch')
  const lengthsOf = (db: any) => names.map(name => `${name} ${db[name].length}`)
  for (const db of (await open(t, 'node')).databases) t.deepEqual(lengthsOf(db), lengthsOf(new MemoryLevel()))
})

test('close() warns of a callback, and closes', { timeout }, async t => {
  const warnings: string[] = []
  const db: any = new MemoryLevel()
  Replicator(db, { logger: { debug () {}, info () {}, error () {}, warn (text: string) { warnings.push(text) } } })
  await db.close(done)
  t.deepEqual([db.status, warnings.filter(text => text.includes('callback')).length], ['closed', 1])
})

test("a 'write' listener can pass its operations on, whatever the options of their call", { timeout }, async t => {
  const del = { type: 'del', key: 'b' }
  const calls: Array<(db: any, idempotencyKey: string) => Promise<void>> = [
    (db, idempotencyKey) => db.put('a', 'new', { idempotencyKey }),
    (db, idempotencyKey) => db.del('b', { idempotencyKey }),
    (db, idempotencyKey) => db.batch([put, del], { idempotencyKey, ttlMs: 3_600_000 }),
    (db, idempotencyKey) => db.batch().put('a', 'new').del('b').write({ idempotencyKey, ttlMs: 3_600_000 }),
    db => db.batch([put, del], { ephemeral: true }),
    db => db.batch([put, del], { keepTtl: true, ttlMs: 3_600_000 })
  ]
  const { databases: [source] } = await open(t, 'member')
  for (const place of ['member', 'client']) {
    const { databases, owner } = await open(t, place)
    const mirrors = databases.flatMap(db => [
      [db, (operations: unknown[]) => db.batch(operations)],
      [db, (operations: unknown[]) => owner.transaction((tx: any) => { tx.batch(operations, { db }) })]
    ])
    for (const [i, [target, mirror]] of mirrors.entries()) {
      for (const [k, call] of calls.entries()) {
        for (const db of [source, target]) await db.batch(['a', 'b'].map(key => ({ type: 'put', key, value: 'old' })))
        const [[operations]] = await Promise.all([once(source, 'write'), call(source, `${place} ${i} ${k}`)])
        await mirror(operations)
        t.deepEqual(await target.getMany(['a', 'b']), await source.getMany(['a', 'b']), `${place} ${i}: ${call}`)
      }
    }
  }
})
