/** A value means the same in a write, a key and a query. The right answers come from JavaScript and Temporal. */
import { isDeepStrictEqual } from 'node:util'
import { toStandardJsonSchema } from '@valibot/to-json-schema'
import test from 'tape'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import * as z3 from 'zod/v3'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { importFromNpm } from '../../../support/from-npm.ts'
import { servedCluster } from '../../../support/served.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, clean, ids, onBoth } from './support.ts'

const ARKTYPE = 'arktype@3.0.11'
type Library = 'zod' | 'mini' | 'zod3' | 'valibot' | 'arktype'

interface Kind extends Record<Library, any> {
  /** A value for the model: a number, string, boolean or Instant. */
  draw (random: Random): any
  /** The spellings of a value that the schema accepts. A query takes all `spellingsOf()` it. */
  inputs?: (value: any, random: Random) => unknown[]
  foreign: unknown[]
  isKey?: boolean
  /** Whether the schema converts the `inputs`. A bound and a deletion take only the stored value then. */
  isNormalized?: boolean
}

const isInstant = (value: unknown): value is Temporal.Instant => value instanceof Temporal.Instant
const isFine = (value: unknown) => isInstant(value) && value.epochNanoseconds % 1_000_000n !== 0n

function compare (a: any, b: any): number {
  if (isInstant(a)) return a.epochMilliseconds - b.epochMilliseconds
  return typeof a === 'string' ? Buffer.compare(Buffer.from(a), Buffer.from(b)) : Number(a) - Number(b)
}

function drawTime (random: Random): Temporal.Instant {
  const start = Temporal.Instant.from(random.pick(['2027-03-28T00:00Z', '1969-12-31T23:00Z', '2027-12-31T22:00Z']))
  const milliseconds = random.pick([0, 0, 1, 500, 550])
  return start.add({ hours: random.below(4), milliseconds, nanoseconds: random.pick([0, 0, 0, 1, 999_000]) })
}

function textsOf (time: Temporal.Instant, random: Random): string[] {
  const timeZone = random.pick(['+02:00', '-09:30', '+14:00', '+00:00'])
  return [time.toString(), time.toString({ timeZone }), time.toString({ fractionalSecondDigits: 9 })]
}

const datesOf = (time: Temporal.Instant): Date[] => isFine(time) ? [] : [new Date(time.epochMilliseconds)]

function spellingsOf (value: unknown, random: Random): unknown[] {
  if (!isInstant(value)) return [value]
  const texts = textsOf(value, random)
  const zoned = value.toZonedDateTimeISO('Europe/Berlin')
  return [value, ...texts, zoned, zoned.toString(), texts[1]!.replace('T', ' '), texts[0]!.toLowerCase(), new Date(value.epochMilliseconds)]
}

function kindsOf (type: any): Record<string, Kind> {
  const zodText = z.iso.datetime({ offset: true })
  const miniText = mini.iso.datetime({ offset: true })
  const zod3Text = z3.string().datetime({ offset: true })
  const valibotText = v.pipe(v.string(), v.isoTimestamp())
  const time = { draw: drawTime, foreign: [1.8e12, true], isKey: true }
  const normalized = { foreign: [], isKey: true, isNormalized: true }
  const digitsOf = (text: string) => text.replace(/\D/g, '')
  return {
    integer: { zod: z.int(), mini: mini.int(), zod3: z3.number().int(), valibot: v.pipe(v.number(), v.integer()), arktype: type('number.integer'), draw: random => random.pick([-10, -9, 0, 7, 9, 10, 2 ** 40]), foreign: ['7', new Date(7)], isKey: true },
    number: { zod: z.number(), mini: mini.number(), zod3: z3.number(), valibot: v.number(), arktype: type('number'), draw: random => random.pick([-1e21, -0.5, 0, 1e-7, 2.5, 10]), foreign: ['2.5', false] },
    boolean: { zod: z.boolean(), mini: mini.boolean(), zod3: z3.boolean(), valibot: v.boolean(), arktype: type('boolean'), draw: random => random.chance(0.5), foreign: ['true', 1] },
    text: { zod: z.string(), mini: mini.string(), zod3: z3.string(), valibot: v.string(), arktype: type('string'), draw: random => random.pick(['', '7', '10', 'a/b', '\uFFFD', '😀', '2027-04-06T09:00:00Z', '2027-04-06T11:00:00+02:00']), foreign: [7], isKey: true },
    timeText: { ...time, zod: zodText, mini: miniText, zod3: zod3Text, valibot: valibotText, arktype: type('string.date.iso'), inputs: textsOf },
    date: {
      ...time,
      zod: z.union([z.date(), zodText]).pipe(z.coerce.date()),
      mini: mini.pipe(mini.union([mini.date(), miniText]), mini.coerce.date()),
      zod3: z3.union([z3.date(), zod3Text]).pipe(z3.coerce.date()),
      valibot: v.pipe(v.union([v.date(), valibotText]), v.toDate()),
      arktype: type('Date | string.date.iso.parse'),
      inputs: (value, random) => [...textsOf(value, random), ...datesOf(value)]
    },
    instant: {
      ...time,
      zod: z.union([zodText, z.custom(isInstant)]),
      mini: mini.union([miniText, mini.custom(isInstant)]),
      zod3: z3.union([zod3Text, z3.custom(isInstant)]),
      valibot: v.union([valibotText, v.custom(isInstant)]),
      arktype: type('string.date.iso').or(type.instanceOf(Temporal.Instant)),
      inputs: (value, random) => [value, ...textsOf(value, random)],
      foreign: []
    },
    address: {
      ...normalized,
      zod: z.string().trim().toLowerCase().pipe(z.email()),
      mini: mini.string().check(mini.trim(), mini.toLowerCase()),
      zod3: z3.string().trim().toLowerCase().email(),
      valibot: v.pipe(v.string(), v.trim(), v.toLowerCase(), v.email()),
      arktype: type('string.trim |> string.lower'),
      draw: random => `${random.pick(['ann', 'ann.b', 'bob', 'zoe'])}@example.org`,
      inputs: value => [value, `${value} `, ` ${value.toUpperCase()}`, value.replace('e', 'E')]
    },
    phone: {
      ...normalized,
      zod: z.string().transform(digitsOf),
      mini: mini.pipe(mini.transform(digitsOf), mini.string()),
      zod3: z3.string().transform(digitsOf),
      valibot: v.pipe(v.string(), v.transform(digitsOf)),
      arktype: type('string').pipe(digitsOf),
      draw: random => random.pick(['4722', '47221', '4930', '1555']),
      inputs: value => [value, `+${value}`, `(${value.slice(0, 2)}) ${value.slice(2)}`]
    }
  }
}

test('each accepted row is found by any spelling of its value, and rows sort as their values do', { timeout: 600_000 }, async (t) => {
  const { type } = await importFromNpm<any>(ARKTYPE, [ARKTYPE], "export { type } from 'arktype'")
  const zod = { library: 'zod', object: z.object, array: z.array, id: z.int() }
  const valibot = { library: 'valibot', object: v.object, array: v.array, id: v.number() }
  // The numbers of builders and kinds have no common factor, so the seeds reach each pair.
  const builders = Object.entries<any>({
    zod,
    valibot,
    arktype: { library: 'arktype', object: type, array: (element: any) => element.array(), id: type('number') },
    mini: { library: 'mini', object: mini.object, array: mini.array, id: mini.int() },
    zod3: { library: 'zod3', object: z3.object, array: z3.array, id: z3.number() },
    describedValibot: { ...valibot, whole: toStandardJsonSchema },
    transformedRow: { ...zod, whole: (schema: any) => schema.transform((row: object) => row), refusesNoType: true }
  })
  const { a, client, start } = await servedCluster(t)
  const owners = [a.replicator, client(), start('o', { role: 'observer', minConsensus: undefined }).replicator]
  for (const seed of searchSeeds(252, 3)) {
    const random = new Random(seed)
    const [builderName, builder] = builders[seed % 7]!
    const { object, array, id, whole = (schema: unknown) => schema, refusesNoType } = builder
    const library: Library = builder.library
    const [kindName, kind] = Object.entries(kindsOf(type))[seed % 9]!
    const place = random.pick([...kind.isKey ? ['key', 'key'] : [], 'unique', 'plain'])
    const { field, each, shape, wrap } = random.pick([
      { field: 'x', shape: kind[library], wrap: (x: unknown) => x },
      { field: 'x.y', shape: object({ y: kind[library] }), wrap: (y: unknown) => ({ y }) },
      ...place === 'key'
        ? []
        : [{ field: 'x', each: 'x', shape: array(kind[library]), wrap: (x: unknown) => [x] },
            { field: 'x.y', each: 'x', shape: array(object({ y: kind[library] })), wrap: (y: unknown) => [{ y }] }]
    ] as any[])
    const sync = whole(object({ id, group: id, x: shape }))
    const { vendor, jsonSchema, validate } = sync['~standard']
    const asynchronous = { vendor, jsonSchema, validate: async (row: unknown) => validate(row) }
    const schema = random.chance(0.25) ? Object.create(sync, { '~standard': { value: asynchronous } }) : sync
    const lead = random.chance(0.5) ? [1] : []
    const fields = [...lead.map(() => 'group'), field]
    const options = place === 'key' ? { key: fields } : { key: ['id'], indexes: { by: { fields, each, unique: place === 'unique' } } }
    const index = place === 'key' ? 'primary' : 'by'
    const rows: any = table(random.pick(owners), `t${seed}`, { schema, ...options } as any)
    await rows.ready()

    const faults: string[] = []
    const expect = (what: string, actual: unknown, expected: unknown) => {
      if (!isDeepStrictEqual(actual, expected)) faults.push(`${what}: ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`)
    }
    const model: Array<{ id: number, value: any, written: unknown }> = []
    for (let id = 0; id < 6; id++) {
      const value = kind.draw(random)
      const written = random.pick(kind.inputs?.(value, random) ?? [value])
      const row = { id, group: 1, x: wrap(written) }
      const isTaken = model.some(other => compare(other.value, value) === 0)
      const wanted = place === 'plain' ? 'resolved' : isFine(value) ? 'LEVEL_INVALID_ROW' : isTaken ? 'LEVEL_CONDITION_FAILED' : 'resolved'
      const writes = [() => rows.insert(row), ...place === 'key' && isTaken ? [] : [() => rows.putMany([row]), () => rows.upsert(place === 'key' ? [...lead, written] : id, () => row)]]
      expect(`the write of ${written}`, await errorCode(random.pick(writes)()), wanted)
      if (wanted === 'resolved') model.push({ id, value, written })
    }
    model.sort((a, b) => compare(a.value, b.value))
    const idsWhere = (holds: (order: number) => boolean, value: unknown) => model.filter(row => holds(compare(row.value, value))).map(({ id }) => id)
    expect('the order', ids(await rows.find(index)), model.map(({ id }) => id))
    const bounds = { gt: (order: number) => order > 0, gte: (order: number) => order >= 0, lt: (order: number) => order < 0, lte: (order: number) => order <= 0 }
    for (const { id, value, written } of model) {
      for (const given of [written, random.pick(kind.isNormalized ? kind.inputs!(value, random) : spellingsOf(value, random))]) {
        const eq = [...lead, given]
        if (place === 'key') expect(`get(${given})`, (await rows.get(eq))?.id, id)
        if (place === 'unique') expect(`getBy(${given})`, (await rows.getBy('by', eq))?.id, id)
        expect(`eq ${given}`, ids(await rows.find(index, { eq })), idsWhere(order => order === 0, value))
        for (const [name, holds] of Object.entries(bounds)) {
          const bound = kind.isNormalized ? value : given
          expect(`${name} ${bound}`, ids(await rows.find(index, { eq: lead, [name]: bound })), idsWhere(holds, value))
        }
      }
    }
    for (const { id, value } of model.slice(0, 1)) {
      const spelt = random.pick(kind.inputs?.(value, random) ?? [value])
      const updated = await rows.update(place === 'key' ? [...lead, spelt] : id, (row: object) => ({ ...row, x: wrap(spelt) }))
      expect(`update(${spelt})`, [updated?.id, await rows.count(index, { eq: [...lead, spelt] })], [id, idsWhere(order => order === 0, value).length])
    }
    for (const foreign of refusesNoType ? [] : kind.foreign) {
      const calls = [rows.count(index, { eq: [...lead, foreign] }), rows.delMany(index, { eq: lead, lt: foreign }), ...place === 'key' ? [rows.del([...lead, foreign])] : []]
      for (const code of await Promise.all(calls.map(call => errorCode(call)))) expect(`the value ${foreign}`, code, 'LEVEL_INVALID_KEY')
    }
    if (seed % 4 === 0) expect('check()', await rows.check(), { rows: model.length, ...clean })
    for (const { value, written } of model.slice(0, 1)) {
      const seen = new Set<number>()
      await rows.updateMany(index, { eq: [...lead, written] }, ({ id }: { id: number }) => { seen.add(id) })
      expect(`updateMany(${written})`, [...seen], idsWhere(order => order === 0, value))
    }
    const limit = kind.draw(random)
    expect('delMany()', await rows.delMany(index, { eq: lead, lt: random.pick(spellingsOf(limit, random)) }), idsWhere(bounds.lt, limit).length)
    t.deepEqual(faults, [], `seed ${seed}: ${builderName}, ${kindName} in ${field}, ${place}`)
  }
})

onBoth('a value of another type is refused only if a schema excludes it', async (t, { users }) => {
  await users().put({ id: '7' })
  const typed = users({ schema: z.object({ id: z.int() }) })
  for (const call of [() => typed.get('7'), () => typed.getMany(['7']), () => typed.update('7', row => row), () => typed.range(['7']), () => typed.find('primary', { prefix: '7' })]) {
    t.match((await caught(Promise.try(call))).message, /'id' holds a number, not a string.*without a schema/)
  }
  const described = { jsonSchema: { properties: { id: { type: 'integer' } } } }
  for (const options of [{}, described, { schema: z.object({ id: z.union([z.int(), z.string()]) }) }, { schema: z.object({ id: z.any() }) }]) {
    t.deepEqual(await users(options).get('7'), { id: '7' })
  }
  const variants = z.discriminatedUnion('id', [z.object({ id: z.literal('a'), n: z.number().nullable() }), z.object({ id: z.literal('b') })])
  const rows = users({ schema: variants, indexes: { byN: ['n'] } })
  await rows.ready()
  t.deepEqual([await errorCode(rows.count('byN', { eq: ['1'] })), await rows.count('byN', { eq: [null] })], ['LEVEL_INVALID_KEY', 0])
})

onBoth('a Temporal object is stored as its text, unless a key or index would sort that wrongly', async (t, { owner }) => {
  const instant = Temporal.Instant.from('2027-04-06T09:00Z')
  const zoned = instant.toZonedDateTimeISO('Europe/Berlin')
  const jsonSchema = { properties: { at: { type: 'string', format: 'date-time' } } }
  for (const [i, options] of [{ key: ['at'] }, { key: ['id'], indexes: { by: ['at'] } }].entries()) {
    const plain: any = table(owner, `plain${i}`, options as any)
    const timed: any = table(owner, `timed${i}`, { ...options, jsonSchema } as any)
    const index = i === 0 ? 'primary' : 'by'
    for (const [rows, at] of [[plain, instant], [plain, zoned], [plain, Temporal.Duration.from('PT9H')]]) {
      t.deepEqual([await errorCode(rows.put({ id: 1, at })), await errorCode(rows.find(index, { eq: [at] }))], ['LEVEL_INVALID_ROW', 'LEVEL_INVALID_KEY'])
    }
    t.deepEqual(await timed.put({ id: 1, at: instant, instant, zoned }), { id: 1, at: '2027-04-06T09:00:00.000Z', instant: `${instant}`, zoned: `${zoned}` })
    t.deepEqual([await errorCode(timed.put({ id: 2, at: zoned })), await timed.count(index, { eq: [zoned] })], ['LEVEL_INVALID_ROW', 1])
    await plain.put({ id: 1, at: zoned.toPlainDate() })
    t.equal(await plain.count(index, { eq: [zoned.toPlainDate()] }), 1)

    for (const at of ['2027-04-06T09:00:00', '2027-02-30T09:00:00Z', '20270406T090000Z', '9999-12-31T23:00:00-05:00']) {
      t.equal(await errorCode(timed.put({ id: 2, at })), 'LEVEL_INVALID_ROW', at)
    }
    t.equal(await errorCode(timed.delMany(index, { lt: '2027-04-31T09:00:00Z' })), 'LEVEL_INVALID_KEY')
    const counts = ['2027-04-06T09', '2027-04-06T10', '9999-12-31T23:00:00-05:00', Temporal.Instant.from('+020000-01-01T00:00Z')]
    t.deepEqual(await Promise.all(counts.map(lt => timed.count(index, { lt }))), [0, 1, 1, 1])
  }
})

onBoth('a schema that decodes a time into an Instant works with updates and check()', async (t, { users }) => {
  const rows = users({
    schema: z.object({ id: z.int(), n: z.int(), at: z.string().transform(text => Temporal.Instant.from(text)) }),
    jsonSchema: { properties: { at: { type: 'string', format: 'date-time' } } },
    indexes: { by: ['at'] }
  })
  for (const [id, seconds] of ['00', '00.5', '00.55'].entries()) await rows.insert({ id, n: 0, at: `2027-04-06T09:00:${seconds}Z` })
  await rows.update(0, row => { row.n++ })
  t.deepEqual([ids(await rows.find('by')), await rows.check()], [[0, 1, 2], { rows: 3, ...clean }])
})

onBoth('with arktype, an empty table judges missing, and a changed default of a field of where is found', async (t, { owner }) => {
  const { type } = await importFromNpm<any>(ARKTYPE, [ARKTYPE], "export { type } from 'arktype'")
  const open = (name: string, state: unknown, by: object): any =>
    table(owner, name, { key: ['id'], schema: type({ id: 'number', more: { state: ['string.lower', '=', state] } }), indexes: { by } } as any)
  for (const [i, state] of ['OPEN', () => 'OPEN'].entries()) {
    const start = (value: string) => errorCode(open(`t${i}`, state, { fields: ['more.state'], missing: { 'more.state': value } }).ready())
    t.deepEqual([await start('OPEN'), await start('open')], ['LEVEL_TABLE_MISMATCH', 'resolved'])
  }
  await table(owner, 'old', { key: ['id'] }).put({ id: 1, more: {} })
  const start = (state: string) => errorCode(open('old', state, { fields: ['id'], where: { 'more.state': 'open' } }).ready())
  t.deepEqual([await start('CLOSED'), await start('OPEN')], ['resolved', 'LEVEL_INVALID_ROW'])
})

onBoth('with arktype, the rules hold within unions, recursions, records and transformed rows', async (t, { owner }) => {
  const { type } = await importFromNpm<any>(ARKTYPE, [ARKTYPE], "export { type } from 'arktype'")
  const fields = { id: 'string.lower', at: 'string.date.iso', x: { 'y?': 'string.lower' }, n: 'number = 3' }
  const schemas = [
    type(fields).pipe((row: object) => row),
    type(fields).narrow(() => true),
    type({ ...fields, x: type({ y: 'string.lower' }).or('null') }).or({ id: 'number' }),
    type({ ...fields, x: { '[string]': 'string.lower' } }),
    type.module({ row: { ...fields, 'parent?': 'row' } }).row
  ]
  for (const [i, schema] of schemas.entries()) {
    const rows: any = table(owner, `t${i}`, { schema, key: ['id'], indexes: { by: ['x.y', 'at', 'n'] } } as any)
    await rows.ready()
    await rows.insert({ id: 'Ann', at: '2027-04-06T11:00:00+02:00', x: { y: 'Red' } })
    t.deepEqual([(await rows.get('Ann'))?.id, await rows.count('by', { eq: ['Red', new Date('2027-04-06T09:00Z')] })], ['ann', 1], `schema ${i}`)
  }
})
