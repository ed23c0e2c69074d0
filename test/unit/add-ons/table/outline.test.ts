/** The rules for times, types and defaults hold for a schema that gives no description. */
import { toStandardJsonSchema } from '@valibot/to-json-schema'
import test from 'tape'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import * as z3 from 'zod/v3'
import { declarationOf } from '../../../../lib/add-ons/table/definitions.ts'
import { hasOnlyDaysOrTimes, hasOnlyFormat, timeFields } from '../../../../lib/add-ons/table/indexed-times.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { describeRows } from '../../../../lib/add-ons/table/schema/describe.ts'
import { readDescription } from '../../../../lib/add-ons/table/schema/description.ts'
import { typesOfField } from '../../../../lib/add-ons/table/schema/field-types.ts'
import { outlineOf } from '../../../../lib/add-ons/table/schema/outline.ts'
import { storedTable } from '../../../../lib/add-ons/table/stored-table.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, onBoth, timeout } from './support.ts'

const same = <Value>(value: Value): Value => value

/** What the rules take from a description for the field `x`, or else `x.y`. */
function rulesOf (text: (field: string) => string | undefined): unknown {
  return ['x', 'x.y'].map(field => {
    const description = readDescription(text(field)) ?? {}
    return {
      times: timeFields(description, [field]),
      isDay: hasOnlyFormat(description, field, 'date'),
      checksBounds: hasOnlyDaysOrTimes(description, field),
      types: typesOfField(description, field)
    }
  })
}

test("an outline gives the same rules as the library's own converter", { timeout }, async (t) => {
  const time = z.iso.datetime()
  const time3 = z3.string().datetime()
  const stamp = v.pipe(v.string(), v.isoTimestamp())
  const fields: Array<[z.ZodType, z3.ZodTypeAny, v.GenericSchema]> = [
    [time.nullish(), time3.nullish(), v.nullish(stamp)],
    [z.iso.datetime({ local: true }), z3.string().datetime({ local: true }), v.pipe(v.string(), v.isoDateTime())],
    [z.iso.datetime({ precision: 6 }), z3.string().datetime({ precision: 6 }), v.string()],
    [z.string().date().readonly(), z3.string().date().readonly(), v.pipe(v.string(), v.isoDate(), v.readonly())],
    [z.coerce.date(), z3.coerce.date(), v.pipe(v.string(), v.toDate())],
    [time.pipe(z.string()), time3.pipe(z3.string()), v.pipe(stamp, v.string())],
    [time.transform(same), time3.transform(same), v.pipe(stamp, v.transform(same))],
    [z.preprocess(same, time), z3.preprocess(same, time3), v.pipe(v.unknown(), v.transform(same), stamp)],
    [time.or(z.literal('never')), time3.or(z3.literal('never')), v.union([stamp, v.literal('never')])],
    [z.literal([1, true]), z3.literal(1).or(z3.literal(true)), v.union([v.picklist([1]), v.boolean()])],
    [z.enum(['a']).catch('a'), z3.enum(['a']).catch('a'), v.fallback(v.picklist(['a']), 'a')],
    [z.any(), z3.any(), v.any()],
    [z.array(time).refine(same), z3.array(time3).refine(same), v.pipe(v.array(stamp), v.minLength(1))],
    [z.tuple([z.int()], time), z3.tuple([z3.number()]).rest(time3), v.tupleWithRest([v.number()], stamp)],
    [z.record(z.string(), time), z3.record(time3), v.record(v.string(), stamp)],
    [z.object({}).catchall(z.int()), z3.object({}).catchall(z3.number()), v.objectWithRest({}, v.number())],
    [z.lazy(() => z.object({ y: time })), z3.lazy(() => z3.object({ y: time3 })), v.lazy(() => v.object({ y: stamp }))],
    [
      z.object({ y: z.int() }).or(z.object({})),
      z3.object({ y: z3.number() }).or(z3.object({})),
      v.union([v.object({ y: v.number() }), v.strictObject({})])
    ]
  ]
  const described = (schema: unknown) => rulesOf(() => describeRows(declarationOf({ schema }), 'rows'))
  const outlined = (schema: any) => rulesOf(field => outlineOf(schema, [field]))
  for (const [i, [x, x3, ofValibot]] of fields.entries()) {
    t.deepEqual(outlined(mini.object({ x })), described(z.object({ x })), `zod/mini ${i}`)
    t.deepEqual(outlined(z3.object({ x: x3 })), described(z.object({ x })), `zod 3 ${i}`)
    const schema = v.object({ x: ofValibot })
    t.deepEqual(outlined(schema), described(toStandardJsonSchema(schema)), `valibot ${i}`)
  }
  const json: z3.ZodTypeAny = z3.lazy(() => z3.union([z3.string(), z3.array(json), z3.record(json)]))
  t.deepEqual(outlined(z3.object({ x: json })), described(z.object({ x: z.any() })), 'a recursion ends')
})

const classic = z.object({ id: z.int(), start: z.iso.datetime({ offset: true }), priority: z.int().default(3) })
const schemas = Object.entries({
  mini: mini.object({ id: mini.int(), start: mini.iso.datetime({ offset: true }), priority: mini._default(mini.int(), 3) }),
  zod3: z3.object({ id: z3.number(), start: z3.string().datetime({ offset: true }), priority: z3.number().default(3) }),
  valibot: v.object({ id: v.number(), start: v.pipe(v.string(), v.isoTimestamp()), priority: v.optional(v.number(), 3) }),
  transformed: classic.transform(same),
  tooLong: classic.extend({ city: z.enum(Array.from({ length: 6000 }, (_, i) => `Region/City_${i}`)).optional() })
})
const bySlot = { fields: ['start'], unique: true }

onBoth('a slot cannot be booked twice, and a key of another type is refused', async (t, { owner }) => {
  for (const [name, schema] of schemas) {
    const visits: any = table(owner, name, { schema, key: ['id'], indexes: { bySlot } } as any)
    await visits.ready()
    t.equal((await visits.insert({ id: 7, start: '2027-04-06T11:00:00+02:00' })).start, '2027-04-06T09:00:00.000Z', name)
    t.equal(await errorCode(visits.insert({ id: 8, start: '2027-04-06T09:00:00Z' })), 'LEVEL_CONDITION_FAILED')
    t.equal(await errorCode(visits.insert({ id: 8, start: '2027-04-06T10:00:00.000001Z' })), 'LEVEL_INVALID_ROW')
    t.equal(await visits.count('bySlot', { lt: new Date('2027-04-06T10:00Z') }), 1)
    t.equal(await errorCode(visits.count('bySlot', { lt: '4/6/2027' })), 'LEVEL_INVALID_KEY')
    t.equal(await errorCode(visits.get('7')), name === 'transformed' ? 'resolved' : 'LEVEL_INVALID_KEY')
  }
})

onBoth('ready() finds old times and missing defaults once, and the data tools get no description', async (t, { owner, db }) => {
  for (const [name, schema] of schemas) {
    const options = { key: ['id'], indexes: { bySlot, byPriority: ['priority'] } }
    const declare = (more: object): any => table(owner, name, { ...options, ...more } as any)
    const raw = declare({})
    const visits = declare({ schema })
    const old = { id: 1, start: '2027-04-06T09:00:00Z' }
    await raw.put(old)
    const undescribed = declare({ schema, jsonSchema: {} })
    await undescribed.ready()
    t.equal((await undescribed.getBy('bySlot', old.start))?.id, 1, `${name}: 'jsonSchema: {}' turns the rules off`)

    t.match((await caught(visits.ready())).message, /without a default/)
    await raw.put({ ...old, priority: 3 })
    t.match((await caught(visits.ready())).message, /not in the form of toISOString/)
    await visits.update(1, same)
    await visits.ready()
    const [definitions, outline] = await db.sublevel(`${name}.table`).getMany(['definitions', 'description'])
    t.deepEqual([typeof outline, storedTable(`!${name}!`, definitions, outline).description], ['string', undefined])

    await raw.put({ id: 2, start: '2027-04-07T09:00:00Z', priority: 3 })
    t.equal(await errorCode(visits.ready()), 'resolved', 'a later start searches nothing')
  }
})

onBoth('a time with a fixed precision is found by a Date', async (t, { owner }) => {
  const times = [mini.object({ at: mini.iso.datetime({ precision: 0 }) }), z3.object({ at: z3.string().datetime({ precision: 0 }).length(20) })]
  for (const [i, schema] of times.entries()) {
    const rows: any = table(owner, `t${i}`, { schema, key: ['at'] } as any)
    await rows.insert({ at: '2027-04-06T09:00:00Z' })
    t.deepEqual(await rows.get(new Date('2027-04-06T09:00Z')), { at: '2027-04-06T09:00:00Z' })
  }
})

onBoth('a time of zod 3 whose seconds are optional cannot be a key', async (t, { owner }) => {
  const at = z3.string().datetime({ precision: 0 })
  t.ok(['2027-04-06T09:00Z', '2027-04-06T09:00:00Z'].every(text => at.safeParse(text).success), 'one time has two forms')
  const rows = table(owner, 'visits', { schema: z3.object({ at }), key: ['at'] } as any)
  t.match(String(await caught(rows.ready())), /^TypeError.*remove its 'precision'/)
})

onBoth("a row is found by its stored value, whatever type valibot's transform() has given it", async (t, { owner }) => {
  const input = v.union([v.string(), v.number()])
  const fields = [
    v.pipe(input, v.toDate(), v.transform(date => date.getTime())),
    v.pipe(input, v.toDate(), v.transform(date => date.toISOString().slice(0, 10))),
    v.pipe(input, v.transform(String), v.string(), v.transform(text => parseInt(text)))
  ]
  for (const [i, at] of fields.entries()) {
    const rows: any = table(owner, `t${i}`, { schema: v.object({ at }), key: ['at'] } as any)
    await rows.ready()
    const row = await rows.insert({ at: '2027-04-06T09:00:00Z' })
    t.deepEqual([await rows.get(row.at), await rows.count('primary', { gte: row.at })], [row, 1])
  }
})
