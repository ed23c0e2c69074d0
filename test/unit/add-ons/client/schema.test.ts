import test from 'tape'
import { versioned } from '../../../../lib/add-ons/schema.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { clients, servedCluster } from '../../../support/served.ts'
import { errorCode, eventually } from '../../../support/toolkit.ts'

const timeout = 60_000

/** Version 1 has no room for the new field. */
const versions = { 1: {}, 2: { up: (old: object) => ({ ...old, age: null }), down: ({ name }: any) => ({ name }) } }
const ada = { name: 'Ada', age: 36 }

test('the first writes of a client have the schema of the cluster, and keep their order', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t, { schema: 2 })
  const onNode = a.db.sublevel<string, object>('people', { valueEncoding: versioned(a.replicator, versions) })
  await onNode.put('known', ada)
  const firstCalls: Array<(db: any, people: any) => Promise<unknown>> = [
    (_, people) => people.put('ada', ada),
    (_, people) => people.batch([{ type: 'put', key: 'ada', value: ada }, { type: 'put', key: 'known', value: ada, ifValue: ada }]),
    (db, people) => db.put('ada', ada, { sublevel: people }),
    (db, people) => db.transaction((tx: any) => tx.put('ada', ada, { db: people })),
    (db, people) => Promise.all([people.put('ada', {}), db.ready().then(() => people.put('ada', ada)), people.del('ada')])
  ]
  for (const call of firstCalls) {
    const db = client()
    await call(db, db.sublevel('people', { valueEncoding: versioned(db, versions) }))
    t.deepEqual([db.schema, await onNode.get('ada')], [2, ada], String(call))
    await onNode.del('ada')
  }
})

test('no later call overtakes a write that waits for the schema', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t, { schema: 2 })
  const onNode = a.db.sublevel<string, object>('people', { valueEncoding: versioned(a.replicator, versions) })
  const laterCalls: Array<[(db: any, people: any) => Promise<unknown>, unknown, unknown]> = [
    [(db, people) => db.transaction((tx: any) => tx.get('ada', { db: people })), ada, ada],
    [(db, people) => db.batch().del('ada', { sublevel: people }).write(), undefined, undefined],
    [db => db.increment('n'), 6, ada],
    [db => db.close(), undefined, ada],
    [(_, people) => people.close(), undefined, ada]
  ]
  for (const isOpen of [false, true]) {
    for (const [call, result, stored] of laterCalls) {
      const db = client()
      const people = db.sublevel<string, object>('people', { valueEncoding: versioned(db, versions) })
      if (isOpen) await people.open()
      // Only an open database makes a chained batch.
      else if (stored === undefined) continue
      const [,, got] = await Promise.all([people.put('ada', ada), db.put('n', '5'), call(db, people)])
      t.deepEqual([got, await onNode.get('ada')], [result, stored], String(call))
      await a.db.clear()
    }
  }
})

test('a write that cannot learn the schema fails, and guesses none', { timeout }, async (t) => {
  const { client } = await servedCluster(t, { schema: 2 })
  const db = client({ secret: 'a secret that no node knows' })
  const people = db.sublevel<string, object>('people', { valueEncoding: versioned(db, versions) })
  const { code, outcome } = await people.put('ada', ada).catch(error => error)
  t.deepEqual([code, outcome, db.schema], ['LEVEL_UNAUTHORIZED', 'aborted', 1])
  t.throws(() => people.batch().put('ada', ada), /RangeError.*ready\(\)/)
  await db.close()
  t.equal(await errorCode(people.put('ada', ada)), 'LEVEL_DATABASE_NOT_OPEN')
})

test('a connected client follows the schema through a rolling upgrade', { timeout }, async (t) => {
  const { nodes, start, client, wires } = await servedCluster(t, { store: 'disk' })
  const db = client({ peers: ['127.0.0.1:1'] })
  const people = db.sublevel<string, object>('people', { valueEncoding: versioned(db, versions) })
  let connections = 0
  for (const { name, db: old } of nodes) {
    if (name !== 'a') {
      await people.put('ada', ada)
      t.deepEqual([db.schema, await people.get('ada')], [1, { ...ada, age: null }], `${name} reads only version 1`)
    }
    connections = wires.length
    await old.close()
    const { replicator } = start(name, { schema: 2 })
    serve(replicator, { clients })
    await replicator.ready()
  }
  await eventually(() => db.schema === 2)
  await people.put('ada', ada)
  t.deepEqual([await people.get('ada'), wires.length], [ada, connections], 'on the same connection')
})

test('a client of an outdated program gets no newer value as text', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t, { schema: 2 })
  const valueEncoding = versioned(a.replicator, { 1: { encoding: 'utf8' }, 2: { encoding: 'utf8', up: String, down: String } })
  await a.db.sublevel('people', { valueEncoding }).put('ada', 'Ada')
  const binary = Buffer.of(0xff, 3, 65)
  await a.db.put('binary', binary, { valueEncoding: 'buffer' })
  const reads: Array<(db: any, people: any) => Promise<unknown>> = [
    (_, people) => people.get('ada'),
    (_, people) => people.getMany(['ada']),
    (_, people) => people.iterator().all(),
    (_, people) => people.values().next(),
    (db, people) => db.transaction(async (tx: any) => tx.put('ada', `${await tx.get('ada', { db: people })}!`, { db: people })),
    (db, people) => db.transaction((tx: any) => tx.getMany(['ada'], { db: people })),
    (db, people) => db.transaction((tx: any) => tx.iterator({ db: people }).all()),
    async (db, people) => { for await (const item of db.changes({ db: people, live: false })) t.fail(item.entries) }
  ]
  for (const read of reads) {
    const db = client()
    t.equal(await errorCode(read(db, db.sublevel('people'))), 'LEVEL_DECODE_ERROR', String(read))
  }
  const db = client()
  t.deepEqual(await db.sublevel('people').keys().all(), ['ada'])
  t.deepEqual(await db.get('!people!ada', { valueEncoding: 'buffer' }), Buffer.from('\xff\x02Ada', 'latin1'), 'the value is unchanged')
  t.equal(await db.get('binary'), binary.toString(), 'other bytes are read as on any database')
})
