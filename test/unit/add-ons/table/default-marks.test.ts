/** Rows that an old program stores without a default, after the index was built. */
import test from 'tape'
import { z } from 'zod'
import { declarationOf } from '../../../../lib/add-ons/table/definitions.ts'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { restoreRows } from '../../../../lib/add-ons/table/restore-rows.ts'
import { TableStorage } from '../../../../lib/add-ons/table/storage.ts'
import { secrets } from '../../../support/served.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, fill, ids, onBoth, served, timeout } from './support.ts'

const Issue = z.object({ id: z.int() })
const priority = z.number().default(3)
const indexes = { by: ['priority'] }
const backfill = (tab: Table): Promise<number> => tab.updateMany('primary', {}, row => row)
const marksIn = (db: any, name = 'users'): Promise<string[]> => db.sublevel(`${name}.table`).keys({ gt: 'lacks/', lt: 'lacks0' }).all()

onBoth('the next ready() finds a row that an old program has written during a redeployment', async (t, { owner, db }) => {
  const Line = z.object({ unit: z.string().default('kg') })
  const undescribed = { '~standard': { validate: (row: object) => ({ value: { priority: 3, ...row } }) } }
  const cases: Array<[old: object, schema: object, index: object]> = [
    [{ schema: Issue }, Issue.extend({ priority }), ['priority']],
    [{ schema: Issue.extend({ priority: z.number().optional() }), indexes }, Issue.extend({ priority }), ['priority']],
    [{ indexes }, Issue.extend({ priority }), ['priority']],
    [{}, Issue.extend({ priority }), { fields: ['id'], where: { priority: 3 } }],
    [{}, Issue.extend({ priority: z.number().optional().transform(value => value ?? 3) }), ['priority']],
    [{}, undescribed, ['priority']],
    [{}, Issue.extend({ home: z.object({ city: z.string().optional() }).default({ city: 'Oslo' }) }), ['home.city']],
    [{}, Issue.extend({ lines: z.array(Line) }), { fields: ['lines.unit'], each: 'lines' }]
  ]
  for (const [i, [options, schema, by]] of cases.entries()) {
    const old = table(owner, `t${i}`, { key: ['id'], ...options }) as Table
    const next = table(owner, `t${i}`, { key: ['id'], schema, indexes: { by } } as any) as Table
    await old.ready()
    await next.putMany(Array.from({ length: 20 }, (_, id) => ({ id, lines: [] })))
    for (const program of [next, old, next]) await program.ready()
    const row = { id: 99, lines: [{}] }
    await (i % 2 === 0 ? old.insert(row) : old.putMany([row]))
    for (const start of ['first', 'second']) {
      const { code, key } = await caught(next.ready())
      t.deepEqual([code, key], ['LEVEL_INVALID_ROW', next.keyOf(99)], `${i}: the ${start} start`)
    }
    await backfill(next)
    await next.ready()
    t.deepEqual([ids(await next.find('by')).includes(99), await marksIn(db, `t${i}`)], [true, 'where' in by ? ['lacks/1/priority'] : []])
  }
})

onBoth('ready() searches the rows once when the default of a field of where changes', async (t, { owner }) => {
  const cases = [[3, 1, 3], [null, null, 1]] as const
  for (const [i, [condition, harmless, harmful]] of cases.entries()) {
    let runs = 0
    const withDefault = (value: number | null): Table => {
      const schema = Issue.extend({ priority: z.number().nullable().default(value) }).refine(() => ++runs)
      return table(owner, `t${i}`, { key: ['id'], schema, indexes: { by: { fields: ['id'], where: { priority: condition } } } } as any) as Table
    }
    await fill(table(owner, `t${i}`, { key: ['id'] }) as Table, 200, () => ({}))
    await withDefault(harmless).ready()
    runs = 0
    await withDefault(harmless).ready()
    t.ok(runs < 200, 'a start with the same default reads only a sample')
    t.equal(await errorCode(withDefault(harmful).ready()), 'LEVEL_INVALID_ROW')
    await backfill(withDefault(harmful))
    await withDefault(harmful).ready()
    t.equal(await withDefault(harmful).count('by'), harmful === condition ? 200 : 0)
  }
})

onBoth('a changed default of a field of where is found without a mark, and in an object around the field', async (t, { owner, db }) => {
  const homes = [
    (live: boolean) => z.object({ live: z.boolean().default(live) }),
    (live: boolean) => z.object({ live: z.boolean() }).default({ live }),
    (live: boolean) => z.object({ live: z.boolean().default(live) }).prefault({})
  ]
  for (const [i, home] of homes.entries()) {
    for (const hasMark of [true, false]) {
      const name = `t${i}${hasMark}`
      const indexes = { by: { fields: ['id'], where: { 'home.live': true } } }
      const open = (live: boolean): Table => table(owner, name, { key: ['id'], schema: Issue.extend({ home: home(live) }), indexes } as any) as Table
      await fill(table(owner, name, { key: ['id'] }) as Table, 3, () => i === 0 ? { home: {} } : {})
      await open(false).ready()
      t.deepEqual(await marksIn(db, name), ['lacks/1/home.live'], 'the first start leaves a mark')
      // 3.0.0 has left none.
      if (!hasMark) await db.sublevel(`${name}.table`).del('lacks/1/home.live')
      t.equal(await errorCode(open(true).ready()), 'LEVEL_INVALID_ROW', name)
    }
  }
})

onBoth('a restart runs no refinement of a row for a field of where', async (t, { owner }) => {
  for (const [i, archived] of [z.boolean(), z.boolean().default(false), z.boolean().optional()].entries()) {
    let runs = 0
    const schema = Issue.extend({ archived }).refine(() => ++runs)
    const open = (): Table => table(owner, `t${i}`, { key: ['id'], schema, indexes: { by: { fields: ['id'], where: { archived: false } } } } as any) as Table
    await open().ready()
    await open().insert({ id: 1, archived: false })
    runs = 0
    await open().ready()
    t.equal(runs, 0)
  }
})

onBoth('a start builds the index that a new refinement reads, although it probes for defaults', async (t, { users, db }) => {
  const Page = Issue.extend({ slug: z.string(), note: z.string().optional() })
  const byNote = ['note']
  await users({ schema: Page, indexes: { byNote } }).ready()
  await users().put({ id: 1, slug: 'a' })
  t.deepEqual(await marksIn(db), ['lacks/1/note'])
  const isFree = async ({ id, slug }: any): Promise<boolean> => ids(await next.find('bySlug', { eq: [slug] })).every(other => other === id)
  const byPriority = { fields: ['priority'], missing: { priority: 3 } }
  const next: Table = users({ schema: Page.extend({ priority }).refine(isFree), indexes: { byNote, bySlug: ['slug'], byPriority } })
  await next.ready()
  t.deepEqual([await errorCode(next.insert({ id: 2, slug: 'a' })), ids(await next.find('byPriority', { eq: [3] }))], ['LEVEL_INVALID_ROW', [1]])
})

onBoth('a mark that is left during the search stays', async (t, { users }) => {
  const old = users()
  let during: (() => Promise<unknown>) | undefined
  const schema = Issue.extend({ priority, status: z.string().optional() }).refine(async ({ id }) => {
    if (id === 30) await during?.()
    return true
  })
  const next = users({ schema, indexes: { by: { fields: ['priority'], where: { status: 'open' } } } })
  await next.ready()
  await fill(old, 30, () => ({ priority: 1, status: 'closed' }))
  await old.put({ id: 30, status: 'closed' })
  during = () => old.put({ id: 0, status: 'open' })
  t.equal(await errorCode(next.ready()), 'resolved', 'the search has passed the row')
  during = undefined
  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW')
})

onBoth('a start searches only after a mark, and only for a field with a default', async (t, { users, db }) => {
  let runs = 0
  const counted = (fields: object): z.ZodType => z.preprocess(row => runs++ >= 0 && row, Issue.extend(fields))
  const runsOfStart = async (tab: Table): Promise<number> => {
    runs = 0
    await tab.ready()
    return runs
  }
  const declared = { by: ['note', 'priority'], byOwner: ['owner'] }
  const next = users({ schema: counted({ priority, note: z.string().optional(), owner: z.string() }), indexes: declared })
  await next.ready()
  await next.putMany(Array.from({ length: 300 }, (_, id) => ({ id, owner: 'ann' })))
  t.deepEqual([await marksIn(db), await runsOfStart(next)], [[], 0], 'its own rows leave no mark')
  await users().put({ id: 300, priority: 1 })
  t.deepEqual(await marksIn(db), ['lacks/1/note', 'lacks/2/owner'])
  t.ok(await runsOfStart(next) < 300, 'it takes only a sample')
  await users().put({ id: 300, owner: 'bob' })
  t.ok(await runsOfStart(next) > 300, 'the default of priority gives a search')
  t.ok(await runsOfStart(next) < 300, 'and only one')
  await next.drop('by')
  t.deepEqual(await marksIn(db), ['lacks/2/owner'])
})

onBoth('a default is checked for the rows that a program without it has begun to index', async (t, { users }) => {
  await fill(users(), 100, id => id === 0 ? {} : { priority: 1 })
  const stop = new AbortController()
  const old = users({ schema: Issue.extend({ priority: z.number().optional() }), indexes })
  await errorCode(old.ready({ signal: stop.signal, onProgress: () => { stop.abort() } }))
  t.equal(await errorCode(users({ schema: Issue.extend({ priority }), indexes }).ready()), 'LEVEL_INVALID_ROW')
})

onBoth('a hook and a restore leave marks, and concurrent marks do not conflict', async (t, { owner, db, users }) => {
  const next = users({ schema: Issue.extend({ priority }), indexes })
  await next.ready()
  const old = users()
  const attempts = await Promise.all(Array.from({ length: 20 }, (_, id) =>
    owner.transaction((tx: any) => old.put({ id }, { tx }).then(() => tx.attempt))))
  t.deepEqual([...new Set(attempts)], [1])

  const storage = new TableStorage(owner, 'users', declarationOf({ key: ['id'] }))
  const backup = [{ key: old.keyOf(1), text: '{"id":1}', ttlMs: undefined }]
  const writes = {
    restore: () => owner.transaction((tx: any) => restoreRows(storage, tx, backup, { overwrite: true, dryRun: false })),
    hook () {
      old.rows.hooks.prewrite.add(({ value }: any) => { delete value.priority })
      return old.put({ id: 1, priority: 1 })
    }
  }
  for (const [name, write] of Object.entries(writes)) {
    await backfill(next)
    await next.ready()
    await write()
    t.deepEqual(await marksIn(db), ['lacks/1/priority'], name)
  }
})

test('a read-only client searches, and leaves the mark', { timeout }, async t => {
  const { node, client } = served(t)
  const open = (owner: any): Table => table(owner, 'users', { schema: Issue.extend({ priority }), key: ['id'], indexes } as any) as Table
  await open(node).ready()
  await table(node, 'users', { key: ['id'] }).put({ id: 1 })
  const reader = open(client(secrets.reading))
  t.equal(await errorCode(reader.ready()), 'LEVEL_INVALID_ROW')
  await backfill(open(node))
  t.deepEqual([await errorCode(reader.ready()), await marksIn(node.db)], ['resolved', ['lacks/1/priority']])
})
