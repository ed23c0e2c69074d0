/** A bound on a field of times or days sorts where it seems to, or is refused. */
import * as v from 'valibot'
import { z } from 'zod'
import * as z3 from 'zod/v3'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, onBoth } from './support.ts'

const cutoff = new Date('2027-04-06T08:00:00Z')
const times = ['2027-04-06T07:00:00Z', '2027-04-06T09:00:00Z', '2030-01-01T00:00:00Z']
const toDate = (time: string | Date) => new Date(time)
const wrongDays = [
  `${cutoff}`, cutoff.toUTCString(), '4/6/2027', '06.04.2027', '2027/04/06', '20270406', '2027-4-6', '2027-04-9',
  `${cutoff.getTime()}`, 'undefined', 'Invalid Date', ' 2027-04-06', Temporal.PlainTime.from('08:00')
]
/** In the first, a URL has turned `+` into a space. */
const wrongTimes = ['2027-04-06T10:00:00 02:00', '2027-04-06 08:00', '2027-04-06T9', '2027-04-06t08']

async function * tablesOf (owner: any, at: z.ZodType, values: string[]): AsyncGenerator<[rows: any, index: string]> {
  for (const [index, options] of Object.entries({ primary: { key: ['at'] }, by: { key: ['id'], indexes: { by: ['at'] } } })) {
    const rows = table(owner, crypto.randomUUID(), { schema: z.object({ id: z.int(), at }), ...options } as any)
    await rows.putMany(values.map((at, id) => ({ id, at })))
    yield [rows, index]
  }
}

onBoth('text in another form is refused as a bound, and deletes nothing', async (t, { owner }) => {
  const kinds = [
    [z.iso.datetime(), times, [...wrongDays, ...wrongTimes]],
    [z.iso.datetime({ precision: 0 }).nullable(), times, [...wrongDays, ...wrongTimes]],
    [z.date().or(z.iso.datetime()).transform(toDate).optional(), times, [...wrongDays, ...wrongTimes]],
    [z.iso.date(), ['2027-04-05', '2027-04-07', '2030-01-01'], wrongDays]
  ] as const
  for (const [at, values, bounds] of kinds) {
    for await (const [rows, index] of tablesOf(owner, at, [...values])) {
      const calls = ['lt', 'lte', 'gt', 'gte'].flatMap(name => bounds.map(bound => rows.delMany(index, { [name]: bound })))
      calls.push(...bounds.map(lt => rows.updateMany(index, { lt }, () => {})))
      t.deepEqual(new Set(await Promise.all(calls.map(call => errorCode(call)))), new Set(['LEVEL_INVALID_KEY']))
      t.match((await caught(rows.find(index, { lt: '4/6/2027' }))).message, /'4\/6\/2027' would sort wrongly in 'at': write it like 2026-01-31/)
      t.deepEqual([await rows.count(index), await rows.count(index, { eq: ['4/6'] }), await rows.count(index, { prefix: '4/6' })], [3, 0, 0])
    }
  }
})

onBoth('a time with a zone, the start of a stored time and a sentinel are bounds', async (t, { owner }) => {
  const midnight = Temporal.ZonedDateTime.from('2027-04-06T00:00[America/Anchorage]')
  const earlier: Array<[bound: unknown, count: number]> = [
    ['', 0], ['2027', 0], ['2027-04-06', 0], ['2027-04-06T08', 1], ['2027-04-06T08:00:00.0', 1], ['2027-04-06T10:00+02:00', 1],
    [cutoff, 1], [midnight, 1], [Temporal.PlainDate.from('2027-04-07'), 2], ['2027-04-07 00:00:00', 2], ['2027-04-06\uffff', 2],
    ['2027-04-31', 2], ['2027-04~', 2], ['zzz', 3], ['99999', 3], [new Date(8.64e15), 3], [new Date(-8.64e15), 0]
  ]
  for (const at of [z.iso.datetime(), z.iso.datetime({ precision: 0 })]) {
    for await (const [rows, index] of tablesOf(owner, at, times)) {
      t.deepEqual(await Promise.all(earlier.map(([lt]) => rows.count(index, { lt }))), earlier.map(([, count]) => count))
    }
  }
  for await (const [rows, index] of tablesOf(owner, z.iso.date(), ['2027-04-05', '2027-04-07'])) {
    t.equal(await rows.count(index, { lt: '2027-04-06 08:00' }), 1, 'a time on a field of days')
    t.equal(await errorCode(rows.count(index, { lt: midnight })), 'LEVEL_INVALID_KEY')
  }
  for await (const [rows, index] of tablesOf(owner, z.iso.datetime().or(z.literal('never')), [...times, 'never'])) {
    t.equal(await rows.count(index, { gte: 'never' }), 1, 'a field with other text')
  }
})

onBoth('a time that a transform turns into a Date is found and bounded in any form', async (t, { owner }) => {
  const schemas = [
    z.object({ id: z.int(), at: z.iso.datetime({ offset: true }).transform(toDate) }),
    z3.object({ id: z3.number(), at: z3.string().datetime({ offset: true }).transform(time => toDate(time).toISOString()) })
  ]
  for (const [i, schema] of schemas.entries()) {
    const rows: any = table(owner, `t${i}`, { schema, key: ['at'], indexes: { by: ['id', 'at'] } } as any)
    await rows.putMany(times.map(at => ({ id: 1, at })))
    for (const time of ['2027-04-06T09:00:00Z', '2027-04-06T01:00:00-08:00']) {
      const counts = ['lt', 'lte', 'gte', 'gt'].map(name => rows.count('by', { eq: [1], [name]: time }))
      t.deepEqual(await Promise.all(counts), [1, 2, 2, 1], time)
      t.deepEqual(await rows.get(time), { id: 1, at: '2027-04-06T09:00:00.000Z' })
    }
    t.equal(await errorCode(rows.delMany('primary', { lt: `${cutoff}` })), 'LEVEL_INVALID_KEY')
  }
  for await (const [rows, index] of tablesOf(owner, z.iso.datetime().transform(toDate).or(z.literal('never')), [...times, 'never'])) {
    t.equal(await rows.count(index, { gte: 'never' }), 1, 'a field with other text')
  }
})

onBoth('a Date as text is refused as a bound, also without a schema', async (t, { users }) => {
  const rows = users({ indexes: { by: ['at'] } })
  await rows.putMany(times.map((at, id) => ({ id, at: new Date(at) })))
  for (const lt of [`${cutoff}`, cutoff.toUTCString()]) t.equal(await errorCode(rows.delMany('by', { lt })), 'LEVEL_INVALID_KEY')
  t.equal(await rows.count('by', { lt: 'Tue Apr 06 was a holiday' }), 3)
})

onBoth('a day or a time without a zone finds the row that a coercion has stored for it, and no other', async (t, { owner }) => {
  const coerced = [[z, z.coerce.date()], [z, z.string().pipe(z.coerce.date())], [z3, z3.coerce.date()], [v, v.pipe(v.string(), v.toDate())]]
  for (const [{ object }, at] of coerced as any) {
    for (const written of ['2027-04-06', '2027-04-07T09:00', 'April 8, 2027']) {
      const rows: any = table(owner, crypto.randomUUID(), { schema: object({ at }), key: ['at'], indexes: { by: ['at'] } } as any)
      const row = await rows.insert({ at: written })
      t.deepEqual([await rows.get(written), await rows.count('by', { eq: [written] }), await errorCode(rows.del(written))], [row, 1, 'LEVEL_INVALID_KEY'])
    }
  }
  for (const at of [z.iso.datetime(), z.iso.datetime().transform(toDate), z.date().or(z.iso.datetime()).pipe(z.coerce.date())]) {
    for await (const [rows, index] of tablesOf(owner, at, ['2027-04-06T00:00:00Z'])) t.equal(await rows.count(index, { eq: ['2027-04-06'] }), 0)
  }
})
