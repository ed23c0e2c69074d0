import test from 'tape'
import { z } from 'zod'
import { setAdminLimits, startTableApi } from '../../../support/table-api.ts'

const timeout = 60_000
const time = { type: 'string', format: 'date-time' }
const object = (properties: object, required = Object.keys(properties)) => ({ type: 'object', properties, required })
const payment = {
  oneOf: [object({ kind: { const: 'card' }, number: { type: 'string' } }), object({ kind: { const: 'cash' }, number: { type: 'integer' } })]
}
const description = object({
  id: { type: 'integer' },
  start: { ...time, readOnly: true },
  status: { type: 'string', enum: ['booked', 'cancelled'] },
  end: { anyOf: [time, { type: 'null' }] },
  zip: { type: 'string', maxLength: 5 },
  seats: { type: 'integer', minimum: 1 },
  paid: { type: 'boolean' },
  mail: { type: 'string', format: 'email' },
  lines: { type: 'array', items: object({ sku: { type: 'string', readOnly: true }, count: { type: 'number' } }) },
  slot: object({ room: { readOnly: true } }),
  payment,
  any: {}
}, ['id', 'start', 'status'])
const good = { id: 1, start: '2027-04-06T09:00:00.000Z', status: 'booked' }

test('a write follows the description, and stores times in one form', { timeout }, async (t) => {
  const { call, create, write, run, node } = await startTableApi(t)
  const [a, b] = [{ sku: 'a', count: 1 }, { sku: 'b', count: 2 }]
  const stored = { ...good, lines: [a, b], slot: { room: 1 }, payment: { kind: 'card', number: '7' } }
  const rows = await create('rows', { indexes: { byStart: ['start'] } }, [stored], description)
  const put = (row: object, typed?: object[]) => call('write', { dryRun: true, operations: [{ type: 'put', table: 'rows', row: { ...stored, ...row }, typed }] })
  for (const [row, wanted] of [
    [{ seats: '2' }, 'seats: It must be a whole number'], [{ seats: 0 }, 'seats: It must be at least 1'], [{ status: undefined }, 'status: It is missing'],
    [{ status: 'gone' }, 'status: It must be one of "booked", "cancelled"'], [{ mail: 'x' }, 'mail: It must be an email address'],
    [{ mail: `"${'a'.repeat(400)}` }, 'mail: It must be an email address'],
    [{ end: 5 }, 'end: It must be a time with its zone, like 2026-01-31T09:30:00Z or null'], [{ end: '2027-04-06T09:00:00' }, 'end: It must be a time with'],
    [{ end: '2027-02-30T09:00:00Z' }, 'end: It must be a time with'], [{ end: '9999-12-31T23:00:00-05:00' }, 'end: It must be a time with'],
    [{ start: '2027-04-06T10:00:00Z' }, 'start: It is read-only'], [{ slot: undefined }, 'slot.room: It is read-only'],
    [{ lines: [a, { ...b, sku: 'c' }] }, 'lines.1.sku: It is read-only'], [{ lines: [a, b, { sku: 'c' }] }, 'lines.2.count: It is missing'],
    [{ payment: { kind: 'cash', number: '7' } }, 'payment.number: It must be a whole number']
  ] as const) {
    const { status, code, message, issues } = await put(row)
    t.ok(status === 400 && code === 'LEVEL_INVALID_ROW' && message.includes(wanted) && wanted.startsWith(issues[0].path.join('.')), message ?? wanted)
  }
  for (const row of [{ unknown: 1, any: [], '\ud800': 1 }, { end: null }, { lines: [b] }, { lines: [b, a, { sku: 'c', count: 1 }] }, { start: '2027-04-06 11:00+02' }]) {
    t.equal((await put(row)).results?.[0].checked, 'description', JSON.stringify(row))
  }
  for (const [field, text, wanted] of [
    ['zip', '10115', '10115'], ['seats', '+2', 2], ['paid', 'TRUE', true], ['end', 'null', null], ['end', '2027-04-06 12:00 +02:00', '2027-04-06T10:00:00.000Z'],
    ['any', '5', 5], ['seats', '1,000', 400], ['seats', 'many', 400], ['paid', 'yes', 400]
  ] as const) {
    const { results, status } = await put({}, [{ path: [field], text }])
    t.equal(status ?? results[0].changes[0].after, wanted, `${field}=${text}`)
  }

  await write({ type: 'insert', table: 'rows', row: { ...good, id: 2, start: '2027-04-06T11:00:00.123456+02:00' } })
  t.equal((await rows.get(2)).start, '2027-04-06T09:00:00.123Z')
  const ids = async (query: object) => (await call('find', { table: 'rows', index: 'byStart', ...query })).rows?.map(({ row }: any) => row.id)
  t.deepEqual([await ids({ gte: '2027-04-06T09:00:00Z' }), await ids({ lte: '2027-04-06' }), await ids({ eq: ['2027-04-06T09:00:00+00:00'] }), await ids({ lt: { typed: 'May' } })], [[1, 2], [1, 2], [1], undefined])
  t.match((await run(`rows ${node} rows 2 --set zip=10115 -y`)).stderr, /-> "10115"\nThe table's description allows this/)
  t.match((await run(`rows ${node} rows 2 --set status=lost -y`)).stderr, /must be one of.*\nNothing was changed/)

  const { tables: [{ fields }] } = await call('tables', {})
  t.deepEqual(fields.slice(1, 4), [
    { name: 'start', types: ['string'], format: 'date-time', required: true, readOnly: true },
    { name: 'status', types: ['string'], choices: ['booked', 'cancelled'], required: true, readOnly: false },
    { name: 'end', types: ['string', 'null'], format: 'date-time', required: false, readOnly: false }
  ])
})

test('what the HTTP API stores in a described table, its schema leaves as it is', { timeout }, async (t) => {
  const { create, write } = await startTableApi(t)
  const schema = z.object({ id: z.int(), start: z.coerce.date().readonly(), status: z.enum(['booked', 'cancelled']).default('booked'), note: z.string().nullish() })
  const rows = await create('rows', { schema }, [])
  const put = (row: object) => write({ type: 'put', table: 'rows', row: { ...good, ...row } })
  await put({ start: '2027-04-06T09:00:00+00:00' })
  t.match((await put({ status: 'lost', note: 5 })).message, /status: .*; note: It must be text or null/)
  t.match((await put({ start: '2027-04-07T09:00:00Z' })).message, /read-only/)
  t.deepEqual(await rows.update(1, (row: object) => ({ ...row, note: 'a' })), { ...good, note: 'a' })
})

test('an older row can be corrected field by field', { timeout }, async (t) => {
  const { create, write } = await startTableApi(t)
  const old = { id: 1, start: 'soon', seats: 'two', end: '2027-04-06T09:00:00+02:00', payment: { kind: 'card', number: 7, note: 'a' } }
  const rows = await create('rows', {}, [old], description)
  const row = { ...old, seats: 2, payment: { ...old.payment, note: 'b' } }
  t.equal((await write({ type: 'put', table: 'rows', row })).message, undefined)
  t.deepEqual(await rows.get(1), row)
  t.match((await write({ type: 'put', table: 'rows', row: { ...row, payment: { kind: 'card', number: 8 } } })).message, /payment.number/)
})

test('a time in a key has one form, too', { timeout }, async (t) => {
  const { call, create, write } = await startTableApi(t)
  const [old, sent, normal] = ['2027-01-01T00:00:00+00:00', '2027-04-06T11:00:00+02:00', good.start]
  const rows = await create('rows', {}, [{ id: old }], object({ id: time }))
  const insert = (id: string) => write({ type: 'insert', table: 'rows', row: { id } })
  t.deepEqual([(await insert(sent)).results[0].key, (await insert(sent)).status, (await insert(normal)).status], [[normal], 409, 409])
  t.deepEqual((await call('row', { table: 'rows', key: sent })).row, { id: normal })
  await write({ type: 'put', table: 'rows', row: { id: old, n: 1 } }, { type: 'del', table: 'rows', key: sent })
  t.deepEqual((await rows.find('primary')).rows, [{ id: old, n: 1 }])
})

test('no description makes a node run a pattern, follow a reference, or work without a bound', { timeout }, async (t) => {
  const { create, write } = await startTableApi(t)
  const text = `http://${'a'.repeat(100)}!`
  await create('patterns', {}, [], {
    $ref: '#', patternProperties: { '(a+)+$': false }, properties: { a: { pattern: '^http://(a+)+$' }, b: { format: 'url' }, c: { format: 'regex' }, d: { $ref: '#/properties/d' } }
  })
  t.equal((await write({ type: 'insert', table: 'patterns', row: { id: 1, a: text, b: text, c: '(', d: 1, [text]: 1 } })).results[0].checked, 'description')

  setAdminLimits(t, { checkSteps: 20_000 })
  const many = (schema: object) => ({ allOf: Array(1000).fill(schema) })
  const wide = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`f${i}`, i]))
  for (const [i, [schema, value]] of [
    [{ items: many({}) }, Array(1000).fill(0)], [many({ minLength: 1 }), 'x'.repeat(10_000)], [many({ properties: {} }), wide],
    [{ items: { enum: Array.from({ length: 5000 }, (_, i) => i) } }, Array(1000).fill(4999)]
  ].entries()) {
    await create(`large${i}`, {}, [], { properties: { value: schema } })
    const { status, outcome } = await write({ type: 'insert', table: `large${i}`, row: { id: 1, value } })
    t.deepEqual([status, outcome], [413, 'aborted'])
  }
})
