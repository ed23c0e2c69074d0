/** A field whose schema fixes another precision than milliseconds. The right answers come from Temporal. */
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { caught, ids, onBoth } from './support.ts'

const start = Temporal.Instant.from('2027-04-06T09:00Z')
const units = [[-1, 'minute'], [0, 'second'], [6, 'microsecond']] as const
const conditions: Record<string, (order: number) => boolean> = {
  eq: order => order === 0,
  gt: order => order > 0,
  gte: order => order >= 0,
  lt: order => order < 0,
  lte: order => order <= 0
}

function spellingsOf (time: Temporal.Instant): unknown[] {
  const dates = time.epochNanoseconds % 1_000_000n === 0n ? [new Date(time.epochMilliseconds)] : []
  return [time, time.toString({ timeZone: '+02:00' }), ...dates]
}

onBoth('any spelling of a time finds the rows of that time', async (t, { owner }) => {
  for (const [precision, smallestUnit] of units) {
    const at = z.iso.datetime({ precision })
    const schema = z.object({ id: z.int(), at, seen: z.string().datetime({ precision }).nullable() })
    const rows: any = table(owner, smallestUnit, { schema, key: ['at'], indexes: { bySeen: ['seen'] } })
    const times = [-1, 0, 1].map(steps => start.add({ [`${smallestUnit}s`]: steps }))
    const texts = times.map(time => time.toString({ smallestUnit }))
    await rows.putMany(texts.map((text, id) => ({ id, at: text, seen: text })))
    const faults = []
    for (const time of [...times, start.add({ nanoseconds: 1 }), start.subtract({ milliseconds: 500 })]) {
      for (const [name, holds] of Object.entries(conditions)) {
        const wanted = [0, 1, 2].filter(id => holds(Temporal.Instant.compare(times[id]!, time)))
        for (const given of spellingsOf(time)) {
          for (const index of ['primary', 'bySeen']) {
            const found = ids(await rows.find(index, { [name]: name === 'eq' ? [given] : given }))
            if (`${found}` !== `${wanted}`) faults.push(`${index} ${name} ${given}: ${found}`)
          }
        }
      }
    }
    t.deepEqual([faults, (await rows.getMany(texts)).map(({ id }: any) => id)], [[], [0, 1, 2]], smallestUnit)
  }
})

onBoth('a field that allows other text too is compared as text', async (t, { owner }) => {
  const text = '2027-04-06T11:00:00+02:00'
  const fields = [z.iso.datetime({ precision: 0, offset: true, local: true }), z.iso.datetime({ precision: 0 }).or(z.string().max(30))]
  for (const [i, at] of fields.entries()) {
    const rows = table(owner, `t${i}`, { schema: z.object({ at }), key: ['at'] })
    await rows.put({ at: text })
    t.deepEqual(await rows.get(text), { at: text })
  }
})

onBoth('a field with several forms of one time cannot be a key or be indexed', async (t, { owner }) => {
  const seconds = z.iso.datetime({ precision: 0 })
  const zoned = z.iso.datetime({ precision: 0, offset: true })
  for (const at of [zoned, zoned.nullable(), zoned.max(25), z.string().datetime({ precision: 0, offset: true }), seconds.or(z.iso.datetime({ precision: 6 }))]) {
    const schema = z.object({ id: z.int(), at })
    const rows: any = table(owner, 'rows', { schema, key: ['id'], indexes: { byTime: ['at'] } })
    const calls = [rows.ready(), rows.put({ id: 1, at: '2027-04-06T09:00:00Z' }), rows.find('byTime', { gt: new Date() })]
    for (const call of calls.map(caught)) t.match(String(await call), /^TypeError.*remove its 'precision'/)
  }
  const keyed = table(owner, 'keyed', { schema: z.object({ at: zoned }), key: ['at'] })
  t.match(String(await caught(keyed.ready())), /would sort wrongly/)

  await table(owner, 'rows', { key: ['id'], indexes: { byTime: ['at'] } }).ready()
  const row = { id: 1, at: '2027-04-06T11:00:00+02:00' }
  const unindexed = table(owner, 'rows', { schema: z.object({ id: z.int(), at: zoned }), key: ['id'] })
  t.deepEqual(await unindexed.put(row), row, 'a program that does not declare the index still writes')
})

onBoth('a query on days refuses a time, and takes a day in any form', async (t, { owner }) => {
  const days: any = table(owner, 'days', { schema: z.object({ day: z.iso.date() }), key: ['day'] })
  await days.put({ day: '2027-04-06' })
  for (const time of [new Date('2027-04-06'), Temporal.PlainDateTime.from('2027-04-06')]) {
    const errors = await Promise.all([days.get(time), days.find('primary', { gte: time }), days.delMany('primary', { lt: time })].map(caught))
    t.deepEqual(errors.map(({ code }) => code), Array(3).fill('LEVEL_INVALID_KEY'))
  }
  for (const day of ['2027-04-06', Temporal.PlainDate.from('2027-04-06')]) t.deepEqual(await days.get(day), { day: '2027-04-06' })
})
