import test from 'tape'
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { startTableApi } from '../../../support/table-api.ts'
import { errorCode, manual } from '../../../support/toolkit.ts'
import { caught, clean, onBoth, timeout } from './support.ts'

const [stored, short, offset] = ['2027-04-06T09:00:00.000Z', '2027-04-06T09:00:00Z', '2027-04-06T11:00:00+02:00']
const time = z.iso.datetime({ offset: true })
const id = z.string()
/** For each place of an indexed time, the options of a table, and the fields of a row that has this time. */
const places: Array<[options: object, fields: (at: string) => object]> = [
  [{ schema: z.object({ id, at: time }), indexes: { by: { fields: ['at'], unique: true } } }, at => ({ at })],
  [{ schema: z.object({ id, at: time.nullable() }), indexes: { by: { fields: [{ path: 'at', lower: true }], unique: true } } }, at => ({ at })],
  [{ schema: z.object({ id, at: z.array(time) }), indexes: { by: { fields: ['at'], each: 'at', unique: true } } }, at => ({ at: [at] })],
  [
    { schema: z.object({ id, room: id, slots: z.array(z.object({ at: z.union([z.iso.date(), time]) })) }), indexes: { by: { fields: ['room', 'slots.at'], each: 'slots', unique: true } } },
    at => ({ room: 'Oslo', slots: [{ at }] })
  ]
]

onBoth('each kind of write refuses a new indexed time in another form, and check() lists an old one', async (t, { owner }) => {
  const writes = [
    (rows: any, row: object) => rows.put(row), (rows: any, row: object) => rows.putMany([row]), (rows: any, row: any) => rows.upsert(row.id, () => row)
  ]
  for (const [i, [options, fields]] of places.entries()) {
    for (const [j, write] of writes.entries()) {
      const declare = () => table(owner, `t${i}${j}`, { key: ['id'], ...options })
      const rows = declare()
      await rows.ready()
      await write(rows, { id: 'a', ...fields(stored) })
      // A table that has not called ready() refuses, too.
      for (const [writer, at] of [[rows, short], [declare(), offset]] as const) {
        const { code, message } = await caught(write(writer, { id: 'b', ...fields(at) }))
        t.deepEqual([code, /at: .*toISOString/.test(message)], ['LEVEL_INVALID_ROW', true])
      }
      t.deepEqual(await rows.check(), { rows: 1, ...clean })
      await table(owner, `t${i}${j}`, { key: ['id'] }).put({ id: 'b', ...fields(short) })
      await write(rows, { id: 'b', ...fields(short) })
      t.deepEqual(await rows.check(), { rows: 2, ...clean, otherTimeForms: ['b'] }, 'an old row stays writable')
    }
  }
})

onBoth('the advice of the refusal keeps the times of old rows unique', async (t, { owner }) => {
  const indexes = { by: { fields: ['at'], unique: true } } as const
  const declare = (at?: z.ZodType) => table(owner, 'slots', { key: ['id'], indexes, ...at && { schema: z.object({ id, at }) } })
  await declare().ready()
  await declare().put({ id: 'a', at: short })
  const timed = declare(time)
  const { message } = await caught(timed.put({ id: 'b', at: short }))
  t.match(message, /stored rows .* check\(\).*precision: 0/)
  t.deepEqual((await timed.check()).otherTimeForms, ['a'])
  t.equal(await errorCode(declare(z.iso.datetime({ precision: 0 })).put({ id: 'b', at: short })), 'LEVEL_CONDITION_FAILED')
})

onBoth('a new schema of a unique time is refused until the old rows are converted', async (t, { owner }) => {
  for (const [i, [options, fields]] of places.entries()) {
    const declare = (more = {}) => table(owner, `t${i}`, { key: ['id'], ...options, ...more })
    const plain = table(owner, `t${i}`, { key: ['id'], indexes: (options as any).indexes })
    await plain.ready()
    await plain.putMany([{ id: 'a', ...fields('2027-04-05T09:00:00.000Z') }, { id: 'b', ...fields(offset) }])
    for (let start = 0; start < 2; start++) {
      const { code, message } = await caught(declare().ready())
      t.deepEqual([code, /"b".*otherTimeForms/.test(message)], ['LEVEL_INVALID_ROW', true])
    }
    t.deepEqual((await declare().check()).otherTimeForms, ['b'])
    await declare().update('b', () => ({ id: 'b', ...fields(stored) }))
    await declare().ready()
    t.equal(await errorCode(declare().put({ id: 'c', ...fields(stored) })), 'LEVEL_CONDITION_FAILED')
  }

  const indexes = { by: { fields: ['note', 'at'], unique: true } } as const
  const declare = (at: z.ZodType) => table(owner, 'slots', { key: ['id'], indexes, schema: z.object({ id, note: id, at }) })
  const seconds = declare(z.iso.datetime({ precision: 0 }))
  await seconds.ready()
  await seconds.put({ id: 'a', note: short, at: short })
  const dates = declare(z.coerce.date())
  t.equal(await errorCode(dates.ready()), 'LEVEL_INVALID_ROW')
  await dates.update('a', row => ({ ...row, at: new Date(row.at as string) }))
  await dates.ready()
  t.equal(await errorCode(dates.put({ id: 'b', note: short, at: short })), 'LEVEL_CONDITION_FAILED')
})

onBoth('old rows are found even if the description stays the same, as after an upgrade or with a new index', async (t, { owner }) => {
  const unique = (field: string) => ({ fields: [field], unique: true })
  const declare = (indexes: object, at: z.ZodType = time) =>
    table(owner, 'slots', { key: ['id'], indexes, schema: z.object({ id, at, end: at }) } as any)
  await declare({}).ready()
  await declare({}).put({ id: 'a', at: short, end: short })
  for (const indexes of [{ at: unique('at') }, { at: unique('at'), end: unique('end') }]) {
    for (const at of [time, z.coerce.date()]) t.equal(await errorCode(declare(indexes, at).ready()), 'LEVEL_INVALID_ROW')
    await declare(indexes).update('a', (row: any) => { for (const field of Object.keys(indexes)) row[field] = stored })
    await declare(indexes).ready()
  }
})

onBoth('a time in the key is refused until the old rows are converted', async (t, { owner }) => {
  for (const [i, key] of ([['at'], ['at', 'note'], ['note', 'at']] as any[]).entries()) {
    const plain = table(owner, `t${i}`, { key })
    const declare = (more = {}) => table(owner, `t${i}`, { key, schema: z.object({ note: id, at: z.coerce.date(), ...more }) })
    // The old row lies beyond the first page, and a note may look like a time.
    await plain.putMany(Array.from({ length: 1100 }, (_, day) => ({ note: short, at: new Date(day * 86_400_000).toISOString() })))
    await plain.put({ note: short, at: short })
    const { code, message } = await caught(declare().ready())
    t.deepEqual([code, /09:00:00Z.*so the key would/.test(message)], ['LEVEL_INVALID_ROW', true])
    t.equal((await declare().check()).otherTimeForms?.length, 1)
    await declare().insert({ note: short, at: short })
    t.ok(await declare().del(key.map(() => short) as any))
    await declare().ready()
    t.equal(await errorCode(declare().insert({ note: short, at: offset })), 'LEVEL_CONDITION_FAILED')

    await plain.put({ note: short, at: offset })
    t.equal(await errorCode(declare({ added: id.optional() }).ready()), 'resolved', 'a change of other fields does not repeat the search')
    t.equal(await errorCode(declare({ note: time }).ready()), key.includes('note') ? 'LEVEL_INVALID_ROW' : 'resolved', 'a further time in the key does')
  }
})

onBoth('only the described times of a key or an index count', async (t, { owner, users }) => {
  const schema = z.object({ id, text: id, second: z.iso.datetime({ precision: 0 }), other: time })
  const indexes = { by: ['text', 'second'] }
  const jsonSchema = { const: 'x'.repeat(70_000) }
  for (const options of [{ schema, indexes }, { jsonSchema, indexes }]) {
    await users(options).put({ id: 'a', text: short, second: short, other: short })
  }
  await users({ schema, indexes }).ready()
  t.deepEqual(await users().check(), { rows: 1, ...clean })

  const days = table(owner, 'days', { schema: z.object({ at: time }), key: ['at'] })
  await days.ready()
  t.equal(await errorCode(days.put({ at: short })), 'LEVEL_INVALID_ROW')
})

onBoth('the schema of the manual allows one form', async (t, { owner }) => {
  await manual('docs/tables.md').run('times', { db: owner, table, z })
  const visits = table(owner, 'visits', { key: ['id'], indexes: { bySlot: { fields: ['room', 'start'], unique: true } } })
  t.equal(await errorCode(visits.insert({ id: 'v2', room: 'Oslo', start: stored })), 'LEVEL_CONDITION_FAILED')
})

test('a tool refuses a time that is taken as typed or as stored', { timeout }, async (t) => {
  const { create, write, run, node, replicator } = await startTableApi(t)
  for (const [i, [options, fields]] of places.entries()) {
    await create(`t${i}`, options, [])
    // A program without a schema can store any form.
    const rows = table(replicator, `t${i}`, { key: ['id'] })
    const put = (id: string, at: string, more = {}) => write({ type: 'put', table: `t${i}`, row: { id, ...fields(at), ...more } })
    for (const [taken, typed] of [[stored, offset], [offset, offset], [short, short], [short, offset], [short, stored]] as const) {
      await rows.put({ id: 'a', ...fields(taken) })
      const { code, index } = await put('b', typed)
      t.deepEqual([code, index, await rows.get('b')], ['LEVEL_CONDITION_FAILED', 'by', undefined], `${taken} and ${typed}`)
    }
    t.ok((await put('a', offset)).results, 'a row does not collide with itself')
    await rows.put({ id: 'b', ...fields(short) })
    t.ok((await put('a', short, { note: 1 })).results, 'a row that already shares its time stays writable')
    await rows.del('a')
    await rows.rows.del('b')
    t.ok((await put('c', short)).results, 'a stale entry takes no time')
  }
  await create('visits', places[0]?.[0] as object, [])
  await table(replicator, 'visits', { key: ['id'] }).put({ id: 'a', at: short })
  const { code, stderr } = await run(`tables ${node} visits --check`)
  t.equal(code, 0)
  t.match(stderr, /indexed time in another form.*"a"/)
})
