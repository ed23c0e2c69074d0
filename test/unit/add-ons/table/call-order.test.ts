/** Calls that are made together in a transaction do what they would do one after the other. */
import test from 'tape'
import type { Transaction } from '../../../../index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { servedCluster } from '../../../support/served.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'

const timeout = 120_000
const turn = () => new Promise(resolve => setImmediate(resolve))
const lateSchema = { '~standard': { version: 1, vendor: 'test', validate: (value: any) => turn().then(() => ({ value })) } } as const

type Call = (rows: Table, tx: Transaction) => Promise<unknown>

function randomCall (random: Random, isAsync: boolean): Call {
  const id = random.pick([1, 2, 3, 4])
  // Code that awaits gives up its place among other rows and reads, so then no two rows want one value, and none is read.
  const email = random.pick(['a', 'b', 'c']) + (isAsync ? id : '')
  const change = (row: any) => ({ ...row, email, changes: (row.changes ?? 0) + 1 })
  const reads: Call[] = [
    (rows, tx) => rows.getBy('byEmail', email, { tx }),
    (rows, tx) => rows.delMany('byEmail', { gte: email, tx }),
    (rows, tx) => rows.get(id, { tx }),
    (rows, tx) => rows.getMany([1, id], { tx })
  ]
  return random.pick<Call>([
    (rows, tx) => rows.put({ id, email }, { tx }),
    (rows, tx) => rows.insert({ id, email }, { tx }),
    (rows, tx) => rows.update(id, isAsync ? row => turn().then(() => change(row)) : change, { tx }),
    (rows, tx) => rows.upsert(id, row => change({ id, ...row }), { tx }),
    (rows, tx) => rows.putMany([{ id }, { id: 5 - id }], { tx }),
    (rows, tx) => rows.del(id, { tx }),
    ...isAsync ? [] : reads
  ])
}

test('random calls in Promise.all() equal the same calls in a loop', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const owners = [a.replicator, client()]
  for (const seed of seedsOr(0, scaled(80) - 1)) {
    const random = new Random(seed)
    const owner = owners[seed % 2] as typeof a.replicator
    const isAsync = seed % 8 >= 6
    const rounds = [1, 2, 3].map(() => Array.from({ length: 14 }, () => randomCall(random, isAsync)))
    const [together, awaited] = await Promise.all([false, true].map(async awaits => {
      const indexes = { byEmail: { fields: ['email'], unique: true } }
      const rows: Table = table(owner, `rows${seed}${awaits}`, { key: ['id'], indexes, ...isAsync && { schema: lateSchema } } as any)
      const results: unknown[] = []
      for (const calls of rounds) {
        results.push(await owner.transaction(async tx => {
          // The first write stores the index that the queries need.
          const pending: Array<Promise<unknown>> = [rows.put({ id: 0 }, { tx })]
          for (const call of calls) {
            pending.push(call(rows, tx).catch(error => error.code))
            if (awaits) await pending.at(-1)
          }
          return await Promise.all(pending)
        }))
      }
      return [results, await rows.find('byEmail'), await rows.check()]
    }))
    t.deepEqual(together, awaited, `seed ${seed}`)
  }
})

test('functions and schemas may await any read of the transaction, whoever has made it', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const owners = [a.replicator, client()]
  const ids = [1, 2, 3]
  for (const seed of seedsOr(0, scaled(100) - 1)) {
    const random = new Random(seed)
    const owner = owners[seed % 2] as typeof a.replicator
    const names = ['left', 'right'].map(name => `${name}${seed}`)
    const plain = names.map(name => table(owner, name, { key: ['id'], indexes: { byId: { fields: ['id'], unique: true } } }) as Table)
    for (const rows of plain) await rows.ready().then(() => rows.putMany(ids.map(id => ({ id, count: 0 }))))
    const updates = await owner.transaction(async tx => {
      const cache = new Map<string, Promise<unknown>>()
      function load (): Promise<unknown> {
        const at = random.pick([0, 1])
        const rows = plain[at]!
        const id = random.pick(ids)
        const kind = random.pick(['get', 'getMany', 'getBy'] as const)
        const reads = { get: () => rows.get(id, { tx }), getMany: () => rows.getMany(ids, { tx }), getBy: () => rows.getBy('byId', id, { tx }) }
        const key = `${at} ${id} ${kind}`
        if (!cache.has(key)) cache.set(key, reads[kind]())
        return cache.get(key)!
      }
      const schema = { '~standard': { version: 1, vendor: 'test', validate: (value: any) => load().then(() => ({ value })) } }
      const tables = [...plain, ...names.map(name => table(owner, name, { key: ['id'], schema } as any) as Table)]
      const increment = async (row: any) => { await load(); row.count++ }
      let updates = 0
      await Promise.all(Array.from({ length: 12 }, () => random.pick([
        load,
        () => random.pick(tables).put({ id: 4, count: 0 }, { tx }),
        () => random.pick(tables).update(random.pick(ids), increment, { tx }).then(() => updates++)
      ])()))
      return updates
    }, { timeoutMs: 20_000 })
    const rows = (await Promise.all(plain.map(rows => rows.getMany(ids)))).flat()
    t.equal(rows.reduce((sum, row) => sum + row.count, 0), updates, `seed ${seed}`)
  }
})

test('the schema may read the table while delMany() adds defaults', { timeout }, async (t) => {
  const db = (await servedCluster(t)).client()
  const plain = table(db, 'rows', { key: ['id'] })
  await plain.putMany([{ id: 1 }, { id: 2 }])
  const deleted = await db.transaction(tx => {
    const validate = (value: any) => plain.get(1, { tx }).then(() => ({ value: { isOld: value.id === 2, ...value } }))
    const rows = table(db, 'rows', { key: ['id'], defaults: true, schema: { '~standard': { version: 1, vendor: 'test', validate } } } as any) as Table
    return rows.delMany('primary', { filter: row => row.isOld, tx })
  })
  t.deepEqual([deleted, await plain.getMany([1, 2])], [1, [{ id: 1 }, undefined]])
})

test('the function of update() may read its own row, and write others', { timeout }, async (t) => {
  const db = (await servedCluster(t)).client()
  const rows = table(db, 'rows', { key: ['id'] })
  await Promise.all([1, 2].map(id => rows.put({ id })))
  await db.transaction(tx => Promise.all([1, 2, 1].map(id => rows.update(id, async row => {
    await rows.getMany([1, 2], { tx })
    await rows.put({ id: 10 + id }, { tx })
    return { id, count: (row.count ?? 0) + 1 }
  }, { tx }))))
  t.deepEqual((await rows.find('primary')).rows, [{ id: 1, count: 2 }, { id: 2, count: 1 }, { id: 11 }, { id: 12 }])
})

test('the calls on one job keep their order, and those on many share a read', { timeout }, async (t) => {
  const { client, servers } = await servedCluster(t)
  const db = client()
  const late = queue(db, 'late', { schema: lateSchema })
  const results = await db.transaction(tx => Promise.all([late.add(1, { tx, id: 'x' }), late.cancel('x', { tx }), late.add(2, { tx, id: 'x' })]))
  t.deepEqual(results, [{ id: 'x', added: true }, true, { id: 'x', added: true }])

  const jobs = queue(db, 'jobs')
  const calls = (): number => servers.reduce((sum, server) => sum + server.stats().calls, 0)
  const before = calls()
  await db.transaction(tx => Promise.all(Array.from({ length: 200 }, (_, i) => jobs.add(i, { tx, id: `job${i}` }))))
  t.ok(calls() - before <= 5, `${calls() - before} calls`)
  await db.transaction(tx => Promise.all(Array.from({ length: 200 }, (_, i) => jobs.add(i, { tx, group: `${i % 50}` }))))
  t.ok(calls() - before <= 10, `${calls() - before} calls, with those in groups`)
})

test('writes from separate callbacks of one turn share a transaction', { timeout }, async (t) => {
  const { client, servers } = await servedCluster(t)
  const rows = table(client(), 'rows', { key: ['id'], indexes: { byCode: { fields: ['code'], unique: true } } })
  await rows.ready()
  await rows.get(0)
  const calls = (): number => servers.reduce((sum, server) => sum + server.stats().calls, 0)
  const before = calls()
  await Promise.all(Array.from({ length: 30 }, (_, id) => turn().then(() => rows[id % 2 === 0 ? 'put' : 'insert']({ id, code: id }))))
  t.equal(calls() - before, 3, 'begin, get and end')
})
