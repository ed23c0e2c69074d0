/** A field whose schema fixes another precision than milliseconds. The right answers come from Temporal. */
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { ids, onBoth } from './support.ts'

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
    const schema = z.object({ id: z.int(), at, seen: at.nullable() })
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
  const fields = [z.iso.datetime({ precision: 0, offset: true }), z.iso.datetime({ precision: 0 }).or(z.string().max(30))]
  for (const [i, at] of fields.entries()) {
    const rows = table(owner, `t${i}`, { schema: z.object({ at }), key: ['at'] })
    await rows.put({ at: text })
    t.deepEqual(await rows.get(text), { at: text })
  }
})
