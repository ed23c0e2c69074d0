/** The index option `missing`. */
import * as v from 'valibot'
import { z } from 'zod'
import * as z3 from 'zod/v3'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, clean, fill, ids, onBoth } from './support.ts'

const Issue = z.object({ id: z.int(), title: z.string() })
const byPriority = { fields: ['priority'], missing: { priority: 3 } }
const withPriority = (value: number): z.ZodType => Issue.extend({ priority: z.number().default(value) })

onBoth('a field and its index take one deployment, and survive a rollback', async (t, { users }) => {
  const old = users({ schema: Issue })
  const next = (): Table => users({ schema: withPriority(3), defaults: true, indexes: { byPriority } })
  await old.insert({ id: 1, title: 'before' })
  await next().ready()
  await next().insert({ id: 2, title: 'urgent', priority: 1 })
  await old.ready()
  await next().ready()
  await old.putMany([{ id: 3, title: 'old writer' }, { id: 4, title: 'deleted' }])
  await old.del(4)
  const last = next()
  await last.ready()
  t.deepEqual((await last.find('byPriority')).rows.map(({ id, priority }) => [id, priority]), [[2, 1], [1, 3], [3, 3]])
  t.deepEqual(await old.get(1), { id: 1, title: 'before' }, 'no row is rewritten')
  t.equal(await last.updateMany('byPriority', { eq: [3], limit: 1 }, row => { row.priority = 2 }), 1)
  await old.put({ id: 2, title: 'replaced' })
  t.deepEqual([ids(await last.find('byPriority', { eq: [3] })), await old.check()], [[2, 3], { rows: 3, ...clean }])
  t.deepEqual((await old.indexes())[0]?.missing, { priority: 3 })
})

onBoth('missing applies to where, unique, lower, nested fields and the fields beside each', async (t, { users }) => {
  const indexes = {
    bySlot: { fields: ['slot'], unique: true, where: { status: 'booked' }, missing: { status: 'booked' } },
    byCity: { fields: [{ path: 'home.city', lower: true }], missing: { 'home.city': 'Oslo' } },
    byTag: { fields: ['rank', 'tags'], each: 'tags', missing: { rank: null } }
  }
  const old = users()
  await old.putMany([{ id: 1, slot: 'Mon', tags: ['a', 'b'] }, { id: 2, slot: 'Mon', status: null, home: { city: null } }])
  const next = users({ indexes })
  await next.ready()
  t.equal(await errorCode(old.insert({ id: 3, slot: 'Mon' })), 'LEVEL_CONDITION_FAILED')
  t.deepEqual(ids(await next.find('byCity', { eq: ['OSLO'] })), [1], 'null is a value')
  t.deepEqual(ids(await next.find('byTag', { eq: [null, 'b'] })), [1])
  await old.update(1, row => ({ ...row, status: 'cancelled', rank: 2 }))
  await old.insert({ id: 3, slot: 'Mon' })
  t.deepEqual([(await next.getBy('bySlot', 'Mon')).id, await next.check()], [3, { rows: 3, ...clean }])
})

onBoth('ready() rejects a default that differs from missing, behind any number of invalid rows', async (t, { users }) => {
  await fill(users(), 90, id => ({ title: id === 50 ? 'valid' : 5, priority: 1 }))
  const open = (schema: z.ZodType, index: object = byPriority): Table => users({ schema, indexes: { byPriority: index } })
  const { code, message } = await caught(open(withPriority(4)).ready())
  t.deepEqual([code, await users().indexes()], ['LEVEL_TABLE_MISMATCH', []], 'the wrong index is not stored')
  t.match(message, /missing 'priority' as 3, but the schema's default is 4/)
  const ofRow = Issue.extend({ priority: z.number().optional() }).transform(row => ({ priority: 4, ...row }))
  t.equal(await errorCode(open(ofRow).ready()), 'LEVEL_TABLE_MISMATCH', 'only a valid row shows the default of a transform')
  await open(withPriority(3)).ready()
  const transformed = Issue.extend({ priority: z.number().optional().transform(value => value ?? 5) })
  const others = [open(withPriority(5)), open(transformed), open(withPriority(5), { ...byPriority, missing: { priority: 5 } })]
  for (const other of others) t.equal(await errorCode(other.ready()), 'LEVEL_TABLE_MISMATCH')
  t.equal(await errorCode(open(Issue.extend({ priority: z.number().optional() })).ready()), 'resolved')

  const home = z.object({ city: z.string().optional() }).default({ city: 'Oslo' })
  const nested = { byCity: { fields: ['home.city'], missing: { 'home.city': 'Rome' } } }
  t.match((await caught(users({ schema: Issue.extend({ home }), indexes: nested }).ready())).message, /default is "Oslo"/)
})

onBoth('missing takes only values that a query can name, for fields of the index', async (t, { owner }) => {
  const schema = z.object({ id: z.int(), at: z.iso.datetime().optional(), tags: z.array(z.string()), stamp: z.number() })
  const start = (by: object): Promise<string> =>
    errorCode(Promise.try(() => table(owner, 't', { schema, stamps: ['stamp'], key: ['id'], indexes: { by } } as any).ready()))
  const cases: Array<[object, string]> = [
    [{ fields: ['at'], missing: { id: 1 } }, 'TypeError'],
    [{ fields: ['at'], missing: { at: undefined } }, 'TypeError'],
    [{ fields: ['tags'], each: 'tags', missing: { tags: 'a' } }, 'TypeError'],
    [{ fields: ['stamp'], missing: { stamp: 0 } }, 'TypeError'],
    [{ fields: ['at'], missing: { at: 0 } }, 'LEVEL_INVALID_KEY'],
    [{ fields: ['at'], missing: { at: '2020-01-01T00:00:00Z' } }, 'LEVEL_TABLE_MISMATCH'],
    [{ fields: ['at'], missing: { at: '2020-01-01T00:00:00.000Z' } }, 'resolved']
  ]
  for (const [by, outcome] of cases) t.equal(await start(by), outcome, JSON.stringify(by))
})

onBoth('an empty table accepts the default that a transform of the row gives', async (t, { users }) => {
  const schema = Issue.extend({ state: z.string().default('OPEN') }).transform(row => ({ ...row, state: row.state.toLowerCase() }))
  const open = (state: string): Table => users({ schema, indexes: { [state]: { fields: ['state'], missing: { state } } } })
  t.equal(await errorCode(open('open').ready()), 'resolved')
  await open('open').insert({ id: 1, title: '' })
  t.equal(await errorCode(open('OPEN').ready()), 'LEVEL_TABLE_MISMATCH')
})

onBoth('the first start on an empty table judges missing as each later start does', async (t, { owner }) => {
  const [never, stored] = ['9999-12-31T00:00:00Z', '9999-12-31T00:00:00.000Z']
  const cases = [
    [z, z.number().default(2), 2, 3],
    [z, z.string().prefault('Open').transform(text => text.toLowerCase()), 'open', 'Open'],
    [z, z.boolean().nullable().default(null), null, false],
    [z, z.iso.datetime().default(never), stored, '2027-01-01T00:00:00.000Z'],
    [z, z.date().or(z.iso.datetime()).pipe(z.coerce.date()).default(new Date(never)), stored, null],
    [z3, z3.number().default(() => 2), 2, 3],
    [v, v.optional(v.number(), 2), 2, 3]
  ] as const
  for (const [i, [{ object, number }, field, right, wrong]] of (cases as any).entries()) {
    const schema = object({ id: number(), more: object({ field }) })
    const open = (value: unknown): any =>
      table(owner, `t${i}`, { schema, key: ['id'], indexes: { by: { fields: ['more.field'], missing: { 'more.field': value } } } } as any)
    const outcomes = [await errorCode(open(wrong).ready()), await errorCode(open(right).ready())]
    await open(right).insert({ id: 1, more: {} })
    outcomes.push(await errorCode(open(right).ready()))
    t.deepEqual([outcomes, await open(right).count('by', { eq: [right] })], [['LEVEL_TABLE_MISMATCH', 'resolved', 'resolved'], 1], `${right}`)
  }
})
