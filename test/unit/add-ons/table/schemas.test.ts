/** A write stores what its caller meant, or is refused. */
import { createHash, randomBytes, randomUUID } from 'node:crypto'
import * as v from 'valibot'
import { z } from 'zod'
import { errorCode } from '../../../support/toolkit.ts'
import { byEmail, caught, clean, ids, onBoth } from './support.ts'

const noise = () => randomBytes(8).toString('hex')
const hash = (text: unknown) => `${noise()}:${String(text).length}`
const digest = (text: string, salt: string, hasSalt: boolean) => (hasSalt ? salt : '') + createHash('md5').update(salt + text).digest('hex')
let clock = 0

const spoiling = {
  'a factor': [z.number().transform(x => x * 100), 5],
  'a factor behind a bound': [z.number().max(1000).transform(x => x * 100), 5],
  'a test': [z.any().transform(x => x === 'yes'), 'yes'],
  'a salted hash': [z.string().transform(hash), 'secret'],
  'an asynchronous hash': [z.string().transform(async text => hash(text)), 'secret'],
  'an optional hash': [z.string().optional().transform(text => text === undefined ? '' : hash(text)), 'secret'],
  'a hash of anything': [z.any().optional().transform(hash), 'secret'],
  'a hash without a separator': [z.string().transform(text => digest(text, noise(), true)), 'secret'],
  'a hash beside its salt': [z.object({ text: z.string() }).transform(({ text }) => {
    const salt = noise()
    return { salt, text: digest(text, salt, false) }
  }), { text: 'secret' }],
  'a hash beside a UUID as its salt': [z.object({ text: z.string() }).transform(({ text }) => {
    const salt = randomUUID()
    return { salt, text: createHash('sha256').update(salt + text).digest('hex') }
  }), { text: 'secret' }],
  'a cipher': [z.string().transform(text => Buffer.concat([randomBytes(8), Buffer.from(text)]).toString('base64url')), 'a'],
  'a random suffix': [z.string().transform(text => `${text}-${noise().slice(9)}`), 'a'],
  'a Date': [z.date(), new Date(0)]
} as const
const harmless = {
  'lower case': [z.string().toLowerCase(), 'Ann'],
  'a coerced Date': [z.coerce.date(), new Date(0)]
} as const
const stamped = {
  'a required time': [z.number().transform(() => ++clock), 0],
  'a required Date': [z.coerce.date().transform(() => new Date(++clock)), 0],
  'a required UUID': [z.string().transform(() => randomUUID()), ''],
  'a required nanoid': [z.string().transform(() => randomBytes(16).toString('base64url').slice(0, 21)), ''],
  'a required id beside a time': [z.object({ rev: z.string() }).transform(() => ({ rev: noise() + noise(), at: ++clock })), { rev: '' }],
  'a required id of any length': [z.string().transform(() => Math.random().toString(36).slice(2)), ''],
  'an optional random text': [z.string().optional().transform(noise), '']
} as const

/** A field at the top, in an object, in elements with and without ids, and as an element. */
const placesOf = (field: z.ZodType, value: unknown) => [
  [field, value, 'data'],
  [z.object({ field }), { field: value }, 'data.field'],
  [z.array(z.object({ field })), [{ field: value }, { field: value }], 'data.field'],
  [z.array(z.object({ field, n: z.int() })), [{ field: value, n: 1 }, { field: value, n: 2 }], 'data.field'],
  [z.array(field), [value, value], 'data']
] as const
const changes = [(row: any) => { row.note = 'new' }, (row: any) => { if (Array.isArray(row.data)) row.data.reverse() }]

onBoth('no transform is applied twice, and no forgotten stamp keeps its value, at any depth', async (t, { users }) => {
  for (const [name, [field, value]] of Object.entries({ ...spoiling, ...harmless, ...stamped })) {
    for (const [data, input, stamp] of placesOf(field, value)) {
      const schema = z.object({ id: z.number(), note: z.string(), data })
      const given = { id: 1, note: '', data: input }
      const expected = name in harmless ? 'resolved' : 'LEVEL_INVALID_ROW'
      t.equal(await errorCode(users({ schema }).put(given)), expected, `a put of ${name}`)
      // Earlier releases have stored such rows.
      const before = await users().put(await schema.parseAsync(given))
      for (const change of changes) {
        t.equal(await errorCode(users({ schema }).update(1, change)), expected, `an update of ${name} in ${JSON.stringify(input)}`)
      }
      if (!(name in harmless)) t.deepEqual(await users().get(1), before)
      if (!(name in stamped)) continue
      t.notDeepEqual((await users({ schema, stamps: [stamp] }).update(1, changes[0]!)).data, before.data, 'a listed stamp is renewed')
    }
  }
})

onBoth('an update does not keep what the schema removes as time passes', async (t, { users }) => {
  let now = 0
  const schema = z.object({
    id: z.number(),
    token: z.number().optional().transform(until => until !== undefined && until > now ? until : undefined),
    visits: z.array(z.object({ until: z.number() })).transform(all => all.filter(({ until }) => until > now))
  })
  for (const [stamp, fields] of [['token', { token: 5, visits: [] }], ['visits', { visits: [{ until: 5 }] }]] as const) {
    now = 0
    await users({ schema }).put({ id: 1, ...fields })
    now = 9
    t.match((await caught(users({ schema }).update(1, row => row))).message, new RegExp(`${stamp}: `))
    t.deepEqual(await users({ schema, stamps: [stamp] }).update(1, row => row), { id: 1, visits: [] })
  }
})

onBoth('a schema that fails at any one run hides no default', async (t, { users }) => {
  for (const throws of [true, false]) {
    for (let failing = 1; failing <= 6; failing++) {
      let runs = 0
      const schema = z.object({ id: z.number(), credits: z.number().default(100) }).refine(async () => {
        if (++runs === failing && throws) throw new Error('fetch failed')
        return runs !== failing
      })
      // zod runs an asynchronous schema twice, and the first run's rejection would be unhandled.
      const validate = async (row: unknown) => {
        const { data, error } = await schema.safeParseAsync(row)
        return error === undefined ? { value: data } : { issues: error.issues }
      }
      const tab = users({ schema: { '~standard': { validate } } })
      await users().put({ id: 1 })
      t.equal((await tab.get(1, { defaults: true })).credits, 100, `a read, run ${failing}`)
      runs = 0
      const add = () => tab.update(1, row => { row.credits = (row.credits ?? 0) + 10 })
      t.equal((await add().catch(add)).credits, 110, `an update, run ${failing}`)
    }
  }
})

onBoth('functions get the defaults, and reads with an option', async (t, { users }) => {
  for (const schema of [
    z.object({ id: z.number(), notes: z.string().default(''), lines: z.array(z.object({ n: z.number().default(1) })) }),
    v.objectAsync({ id: v.number(), notes: v.optional(v.string(), ''), lines: v.array(v.object({ n: v.optional(v.number(), 1) })) })
  ]) {
    const stored = await users({ indexes: { byEmail } }).put({ id: 1, email: 'a', lines: [{}, { n: 2 }] })
    const whole = { ...stored, notes: '', lines: [{ n: 1 }, { n: 2 }] }
    const tab = users({ schema, defaults: true, indexes: { byEmail } })
    t.deepEqual([await users({ schema }).get(1), await tab.get(1, { defaults: false })], [stored, stored])
    const { rows } = await tab.find('primary', { filter: row => row.notes === '' })
    const { value } = await tab.iterate('byEmail').next()
    t.deepEqual([await tab.get(1), ...await tab.getMany([1]), await tab.getBy('byEmail', 'a'), ...rows, value], Array(5).fill(whole))
    t.deepEqual(await users({ schema }).update(1, row => { row.notes += 'Called' }), { ...whole, notes: 'Called' })
  }
})

onBoth('indexes have what a hook has made of the row', async (t, { users, owner }) => {
  const tab = users({ indexes: { byEmail } })
  tab.rows.hooks.prewrite.add((op: any) => {
    if (op.type === 'put') Object.assign(op.value, { email: op.value.email.toLowerCase() }, op.value.extra)
  })
  t.deepEqual(await tab.insert({ id: 1, email: 'Ann' }), { id: 1, email: 'ann' })
  const codes = await Promise.all(['ANN', 'Bo', 'BO'].map((email, i) => errorCode(tab.insert({ id: 2 + i, email }))))
  t.deepEqual(codes.sort(), ['LEVEL_CONDITION_FAILED', 'LEVEL_CONDITION_FAILED', 'resolved'])
  const swallowing = owner.transaction((tx: any) => caught(tab.update(1, row => { row.email = 'bO' }, { tx })))
  t.equal(await errorCode(swallowing), 'LEVEL_CONDITION_FAILED', 'the row is written by then, so the transaction fails')
  t.equal(await errorCode(tab.put({ id: 9, email: 'x', extra: { id: 8 } })), 'LEVEL_INVALID_ROW')
  t.equal((await caught(tab.putMany(['Cy', 'Di', 'CY'].map((email, i) => ({ id: 5 + i, email }))))).position, 2)
  t.deepEqual([ids(await tab.find('byEmail', { gte: 'c' })), await tab.check()], [[5, 6], { rows: 4, ...clean }])
})

onBoth('a hook that throws, or whose row is refused, fails no other write of the same turn', async (t, { users }) => {
  const tab = users({ indexes: { byEmail } })
  await tab.put({ id: -1, email: 'taken' })
  tab.rows.hooks.prewrite.add(({ value }: any) => {
    if (value.id === 3) value.email = 'taken'
    if (value.id === 40) throw new Error('Refused')
  })
  const codes = await Promise.all(Array.from({ length: 70 }, (_, id) => errorCode(tab.insert({ id, email: `${id}@x` }))))
  t.deepEqual([...codes.entries()].filter(([, code]) => code !== 'resolved'), [[3, 'LEVEL_CONDITION_FAILED'], [40, 'LEVEL_HOOK_ERROR']])
  t.deepEqual(await tab.check(), { rows: 69, ...clean })
})

onBoth('upsert() loses no change, and keeps its key and deadline', async (t, { users, owner }) => {
  const tab = users()
  const add = (row: any) => ({ id: 1, count: (row?.count ?? 0) + 1 })
  await Promise.all(Array.from({ length: 20 }, () => tab.upsert(1, add, { ttlMs: 60_000 })))
  t.deepEqual(await tab.upsert(1, add), { id: 1, count: 21 })
  t.ok(await owner.timeLeft(tab.keyOf(1), { db: tab.rows }) > 0)
  for (const change of [add, () => {}]) t.equal(await errorCode(tab.upsert(2, change)), 'LEVEL_INVALID_ROW')
})
