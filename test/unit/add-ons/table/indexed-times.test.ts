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

onBoth('each kind of write converts an indexed time, and check() lists an old one', async (t, { owner }) => {
  const writes = [
    (rows: any, row: object) => rows.put(row), (rows: any, row: object) => rows.putMany([row]), (rows: any, row: any) => rows.upsert(row.id, () => row)
  ]
  for (const [i, [options, fields]] of places.entries()) {
    for (const [j, write] of writes.entries()) {
      const declare = (more = {}) => table(owner, `t${i}${j}`, { key: ['id'], ...options, ...more })
      const rows: any = declare()
      await rows.ready()
      await write(rows, { id: 'a', ...fields(offset) })
      t.deepEqual(await rows.get('a'), { id: 'a', ...fields(stored) })
      t.equal(await rows.count('by', { eq: i === 3 ? ['Oslo', short] : [short] }), 1)
      // So does a table that has not called ready(), and one that does not declare the index.
      for (const writer of [rows, declare(), declare({ indexes: {} })]) {
        t.equal(await errorCode(write(writer, { id: 'b', ...fields(short) })), 'LEVEL_CONDITION_FAILED')
        t.match((await caught(write(writer, { id: 'b', ...fields('2027-04-06T10:00:00.0001Z') }))).message, /at: .*whole milliseconds/)
      }
      t.deepEqual(await rows.check(), { rows: 1, ...clean })
      await table(owner, `t${i}${j}`, { key: ['id'] }).put({ id: 'a', ...fields(short) })
      t.deepEqual(await rows.check(), { rows: 1, ...clean, invalid: ['a'], otherTimeForms: ['a'] })
      await write(rows, { id: 'a', ...fields(short) })
      t.deepEqual(await rows.check(), { rows: 1, ...clean }, 'any write converts an old row')
    }
  }
})

onBoth('a plain index of times is searched once, and its mark does not disturb that of 2.0.0', async (t, { db, users }) => {
  const indexes = { plain: ['at'], unique: { fields: ['end'], unique: true } }
  const declare = () => users({ indexes, schema: z.object({ id, at: time, end: time }) })
  await users({ indexes }).put({ id: 'a', at: offset, end: stored })
  const { code, index } = await caught(declare().ready())
  t.deepEqual([code, index], ['LEVEL_INVALID_ROW', 'plain'])
  await declare().update('a', row => row)
  await declare().ready()
  t.match(await db.sublevel('users.table').get('description'), /^\{"\$comment":"converted 2.0","x-comment":"converted 1.0","type"/)
  await users().put({ id: 'b', at: offset })
  t.equal(await errorCode(declare().ready()), 'resolved', 'the search is not repeated')
})

onBoth('the loop of the manual converts all old rows, in an index and in the key', async (t, { owner }) => {
  const startOf = (i: number) => Temporal.Instant.fromEpochMilliseconds(1.8e12 + i * 500).toString({ timeZone: '+02:00' })
  const count = 250
  for (const key of ['id', 'start']) {
    const name = `by-${key}`
    const options = { key: [key], indexes: { bySlot: { fields: ['room', 'start'], unique: true } } }
    const raw: any = table(owner, name, options as any)
    await raw.putMany(Array.from({ length: count }, (_, i) => ({ id: `v${i}`, room: 'Oslo', start: startOf(i) })))
    await raw.put({ id: 'v0', room: 'Oslo', start: startOf(0) }, { ttlMs: 3_600_000 })
    const visits: any = table(owner, name, { ...options, schema: z.object({ id, room: id, start: time }) } as any)
    t.match((await caught(visits.ready())).message, /table-changes.md#convert-old-times/)
    t.equal((await raw.getMany((await visits.check()).otherTimeForms)).filter(Boolean).length, 100)

    const loop = manual('docs/table-changes.md').block('convert')
      .replace("'visits', { key: ['id'] }", `'${name}', { key: ['${key}'] }`).replace('[row.id]', `[row.${key}]`)
    // eslint-disable-next-line no-new-func
    await new Function('db', 'table', `return (async () => { ${loop} })()`)(owner, table)
    await visits.ready()
    const rows = await Array.fromAsync<any>(visits.iterate('bySlot'))
    t.ok(rows.length === count && rows.every((row, i) => row.id === `v${i}` && row.start === new Date(startOf(i)).toISOString()))
    t.ok(await owner.transaction((tx: any) => tx.timeLeft(visits.keyOf(rows[0][key]), { db: visits.rows })) > 0, 'a TTL stays')
  }
})

onBoth('a new schema of a unique time is refused until the old rows are converted', async (t, { owner }) => {
  for (const [i, [options, fields]] of places.entries()) {
    const declare = (more = {}) => table(owner, `t${i}`, { key: ['id'], ...options, ...more })
    const plain = table(owner, `t${i}`, { key: ['id'], indexes: (options as any).indexes })
    await plain.ready()
    await plain.putMany([{ id: 'a', ...fields('2027-04-05T09:00:00.000Z') }, { id: 'b', ...fields(offset) }])
    for (let start = 0; start < 2; start++) {
      const { code, message } = await caught(declare().ready())
      t.deepEqual([code, /"b".*convert-old-times/.test(message)], ['LEVEL_INVALID_ROW', true])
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
    t.ok(await plain.del(key.map(() => short) as any))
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
  t.deepEqual(await days.put({ at: short }), { at: stored })
})

onBoth('the schema of the manual stores one form, and guesses none', async (t, { owner }) => {
  const { visit, Time } = await manual('docs/tables.md').run<any>('times', { db: owner, table, z }, '{ visit, Time }')
  t.equal(visit.start, stored)
  for (const value of ['06.04.2027', null, 1806969600, '2027-02-30T09:00:00Z', '2027-04-06T09:00:00']) t.notOk(Time.safeParse(value).success)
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

test('a tool gives a value the meaning that it has for a program', { timeout }, async (t) => {
  const { create, call, write } = await startTableApi(t)
  const schema = z.object({ id: z.int(), at: z.union([z.iso.date(), time]), seen: time })
  await create('events', { schema, indexes: { byAt: { fields: ['at'], unique: true }, bySeen: ['seen'] } }, [{ id: 7, at: stored, seen: stored }])
  const find = (query: object) => call('find', { table: 'events', ...query })
  for (const query of [{ eq: [offset] }, { gte: offset }, { lte: offset }]) t.equal((await find({ index: 'byAt', ...query })).rows.length, 1)
  t.equal((await find({ index: 'byAt', lt: offset })).rows.length, 0)

  const refused = [
    await call('row', { table: 'events', key: '7' }), await write({ type: 'del', table: 'events', key: '7' }),
    await find({ eq: ['7'] }), await find({ gte: '7' }), await find({ index: 'bySeen', eq: [5] })
  ]
  for (const { code, message } of refused) t.match(`${code} ${message}`, /^LEVEL_INVALID_KEY .*('id' is a whole number, not text|'seen' is text, not a number)/)

  const fine = '2027-04-06T10:00:00.000001Z'
  const put = (row: object) => write({ type: 'put', table: 'events', row: { id: 8, at: '2027-04-07', seen: stored, ...row } })
  t.match((await put({ at: fine })).message, /whole milliseconds/)
  await put({ seen: fine })
  t.equal((await find({ index: 'bySeen', eq: [fine] })).rows[0].row.seen, '2027-04-06T10:00:00.000Z')
  await create('keyed', { key: ['at'], schema: z.object({ at: time }) }, [])
  t.match((await write({ type: 'put', table: 'keyed', row: { at: fine } })).message, /whole milliseconds/)
})
