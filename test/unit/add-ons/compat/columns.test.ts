/** Installs packages at its first run. */
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { compatLevel } from '../../../../lib/add-ons/compat/index.ts'
import { oldStores } from '../../../support/old-stores.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

type Calls = Record<string, (db: any, options: object) => unknown>

const calls: Calls = {
  put: (db, options) => db.put('a', '2', options),
  conditional: (db, options) => db.put('a', '2', { ...options, ifValue: '1' }),
  del: (db, options) => db.del('a', options),
  batch: (db, options) => db.batch([{ type: 'del', key: 'a' }], options),
  operation: (db, options) => db.batch([{ type: 'del', key: 'a' }, { type: 'put', key: 'b', value: '2', ...options }]),
  get: (db, options) => db.get('a', options),
  getMany: (db, options) => db.getMany(['a'], options),
  has: (db, options) => db.has('a', options),
  hasMany: (db, options) => db.hasMany(['a'], options),
  iterator: (db, options) => db.iterator(options).all(),
  keys: (db, options) => db.keys(options).all(),
  values: (db, options) => db.values(options).all(),
  clear: (db, options) => db.clear(options)
}
const chained: Calls = {
  'chained put': (db, options) => db.batch().del('a').put('b', '2', options).write(),
  'chained del': (db, options) => db.batch().del('a', options).write(),
  'chained write': (db, options) => db.batch().del('a').write(options)
}

for (const wrapped of ['nothing', 'the root', 'a sublevel']) {
  test(`each call with 'column' is refused and changes nothing, if ${wrapped} is replicated`, { timeout: 300_000 }, async (t) => {
    const store = new (await oldStores()).RocksLevel(await tempDirectory(t), { columns: { default: {}, other: {} } })
    const root = compatLevel(store)
    defer(t, () => root.close())
    const db: any = wrapped === 'a sublevel' ? root.sublevel('part') : root
    const replicator = wrapped === 'nothing' ? null : Replicator(db)
    const nested = db.sublevel('x').sublevel('y')
    for (const each of [db, nested]) await each.put('a', '1')

    const wrong: string[] = []
    const attempt = async (where: string, calls: Calls, use: (call: (db: any) => Promise<unknown>) => Promise<unknown>): Promise<void> => {
      for (const [name, call] of Object.entries(calls)) {
        const result = await use(async db => await call(db, { column: store.columns.other })).then(() => 'accepted', error => `${error.code}: ${error.message}`)
        if (!result.startsWith("LEVEL_NOT_SUPPORTED: The option 'column'")) wrong.push(`${name} of ${where}: ${result}`)
      }
    }
    await attempt('the database', { ...calls, ...chained }, call => call(db))
    await attempt('a nested sublevel', { ...calls, ...chained }, call => call(nested))
    await attempt('an opening sublevel', calls, call => call(db.sublevel('x')))
    if (replicator !== null) await attempt('a transaction', calls, call => replicator.transaction(call))
    t.deepEqual(wrong, [])
    t.deepEqual(await db.iterator().all(), [['!x!!y!a', '1'], ['a', '1']])
    for (const column of [undefined, store.columns.default]) t.equal(await db.get('a', { column }), '1', 'the default column may be named')
  })
}

test("on a store without columns, 'column' may be the application's own option", { timeout: 300_000 }, async (t) => {
  const db: any = compatLevel(new (await oldStores()).MemoryLevel2())
  defer(t, () => db.close())
  const seen: unknown[] = []
  db.hooks.prewrite.add((operation: { column?: string }) => seen.push(operation.column))
  await db.put('card', 'text', { column: 'done' })
  t.deepEqual(seen, ['done'])
  t.equal(await db.get('card', { column: 'done' }), 'text')
})
