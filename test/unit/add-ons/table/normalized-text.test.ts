/** A key or `eq` finds the row that was written with it, although the schema has stored another spelling. */
import { toStandardJsonSchema } from '@valibot/to-json-schema'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import * as z3 from 'zod/v3'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { sampler } from '../../../support/tier.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, ids, onBoth } from './support.ts'

const lower = z.string().toLowerCase()
const valibotLower = v.pipe(v.string(), v.toLowerCase())
const isSampled = sampler(2)
const toLower = (text: string) => text.toLowerCase()

/** The id of the row that each call finds with `value`, which is the key and is in the index `by`. */
function readsWith (rows: any, value: string, tx?: unknown): Array<() => Promise<unknown>> {
  const first = async (found: Promise<any[]>) => (await found)[0]?.id
  return [
    async () => (await rows.get(value, { tx }))?.id,
    () => first(rows.getMany([value], { tx })),
    async () => (await rows.getBy('by', value, { tx }))?.id,
    async () => (await rows.update(value, () => {}, { tx }))?.id,
    ...['primary', 'by'].flatMap(index => [
      async () => ids(await rows.find(index, { eq: [value], tx }))[0],
      () => first(Array.fromAsync(rows.iterate(index, { eq: [value], tx })))
    ])
  ]
}

async function outcomesOf (owner: any, rows: any, value: string): Promise<{ found: unknown[], counts: number[] }> {
  const found = new Set()
  const counts = new Set<number>()
  async function readAll (tx?: unknown): Promise<void> {
    for (const read of readsWith(rows, value, tx)) found.add(await read())
    for (const index of ['primary', 'by']) {
      const updated: unknown[] = []
      await rows.updateMany(index, { eq: [value], tx }, ({ id }: any) => { updated.push(id) })
      found.add(updated[0])
      for (const filter of [undefined, () => true]) counts.add(await rows.count(index, { eq: [value], filter, tx }))
    }
  }
  await readAll()
  await owner.transaction(readAll)
  return { found: [...found], counts: [...counts] }
}

onBoth('each call finds a row by the value that was written, and nothing once it is gone', async (t, { owner }) => {
  const cases = [
    [z, z.string().trim(), ' ann ', 'ann'],
    [z, z.email().toLowerCase().or(z.literal('')), 'Ann@example.org', 'ann@example.org'],
    [z, z.string().toUpperCase().default('X').readonly(), 'straße', 'STRASSE'],
    [z, z.string().normalize().nullable(), 'Zoe\u0308', 'Zo\u00eb'],
    [z, z.string().trim().pipe(z.email().toLowerCase()), ' Ann@example.org', 'ann@example.org'],
    [z, z.url({ normalize: true }), 'HTTP://Example.org', 'http://example.org/'],
    [z, z.codec(z.string(), z.string(), { decode: toLower, encode: toLower }), 'Ann', 'ann'],
    [z, lower.refine(async () => true), 'Ann', 'ann'],
    [z, lower.transform(async text => text), 'Ann', 'ann'],
    [z, z.email().toLowerCase().or(z.e164()), 'Ann@example.org', 'ann@example.org'],
    [v, v.union([v.pipe(v.string(), v.digits()), valibotLower]), 'Ann', 'ann'],
    [z, z.string().or(z.number()).transform(String), 7, '7'],
    [z, z.number().or(z.string().transform(Number)), '7', 7],
    [v, v.pipe(v.union([v.string(), v.number()]), v.transform(String)), 7, '7'],
    [mini, mini.lazy(() => mini.string().check(mini.toLowerCase())), 'Ann', 'ann'],
    [z3, z3.preprocess(text => String(text).trim(), z3.string().toLowerCase().brand('Id')), ' Ann', 'ann'],
    [v, v.optional(v.pipe(valibotLower, v.trim(), v.brand('Id'))), ' Ann', 'ann']
  ] as const
  for (const [i, [{ object, array }, id, written, stored]] of (cases as any).entries()) {
    if (!isSampled()) continue
    const schema = object({ id, more: object({ tags: array(id) }) })
    const indexes = { by: { fields: ['more.tags'], each: 'more.tags', unique: true } }
    const rows: any = table(owner, `t${i}`, { schema, key: ['id'], indexes } as any)
    const row = { id: written, more: { tags: [written] } }
    await rows.upsert(written, () => row)
    t.equal((await rows.upsert(written, (old: unknown) => old)).id, stored)
    t.deepEqual(await outcomesOf(owner, rows, written), { found: [stored], counts: [1] }, `${written}`)

    const deletions = (tx?: unknown) => [
      rows.del(written, { tx }), rows.delMany('primary', { eq: [written], tx }), rows.delMany('by', { eq: [written], tx })
    ]
    const codesOf = (tx?: unknown) => Promise.all(deletions(tx).map(call => errorCode(call)))
    t.deepEqual([...await codesOf(), ...await owner.transaction(codesOf)], Array(6).fill('LEVEL_INVALID_KEY'))
    t.equal(await rows.del(stored), true)
    t.deepEqual(await outcomesOf(owner, rows, written), { found: [undefined], counts: [0] })
    t.deepEqual(await Promise.all(deletions()), [false, 0, 0])
  }
})

onBoth('the field is found within unions, records, transformed rows and transformed arrays', async (t, { owner }) => {
  const variants = v.variant('id', [v.object({ id: v.literal(1), x: v.object({ y: valibotLower }) }), v.looseObject({ id: v.literal(2) })])
  const schemas = [
    z.object({ id: z.int(), x: z.record(z.string(), lower) }).transform(row => row),
    z.object({ id: z.int() }).and(z.object({ x: z.object({ y: lower }).optional() })),
    z.preprocess(row => row, z.object({ id: z.int(), x: z.object({ y: lower }) })),
    variants,
    toStandardJsonSchema(v.pipe(variants, v.check(() => true))),
    v.objectAsync({ id: v.number(), x: v.objectAsync({ y: v.pipeAsync(valibotLower, v.checkAsync(async () => true)) }) })
  ]
  for (const [i, schema] of schemas.entries()) {
    const rows: any = table(owner, `t${i}`, { schema, key: ['id'], indexes: { by: ['x.y'] } } as any)
    await rows.insert({ id: 1, x: { y: 'Ann' } })
    t.equal(await rows.count('by', { eq: ['Ann'] }), 1, `schema ${i}`)
  }
  const schema = z.object({ id: z.int(), tags: z.array(z.string().trim()).transform(tags => [...new Set(tags.map(toLower))]) })
  const rows: any = table(owner, 'tagged', { schema, key: ['id'], indexes: { by: { fields: ['tags'], each: 'tags' } } })
  await rows.insert({ id: 1, tags: ['Red ', 'blue'] })
  t.equal(await rows.count('by', { eq: ['Red '] }), 1)
})

onBoth('a row that has the value as given comes first', async (t, { owner, users }) => {
  const indexes = { by: { fields: ['id'], unique: true } }
  await users({ indexes }).putMany([{ id: 'Ann' }, { id: 'ann' }, { id: 'bob' }])
  const rows = users({ schema: z.object({ id: lower }), indexes })
  t.deepEqual(await outcomesOf(owner, rows, 'Ann'), { found: ['Ann'], counts: [1] })
  t.deepEqual(await rows.getMany(['Bob', 'Ann', 'Nobody', 'ANN']), [{ id: 'bob' }, { id: 'Ann' }, undefined, { id: 'ann' }])
  t.equal(await rows.count('by', { eq: ['Ann'], filter: ({ id }) => id === 'ann' }), 0, 'a filter does not change the spelling')
  t.equal(await rows.del('Ann', { idempotencyKey: 'once' }), true)
  t.equal(await rows.del('Ann', { idempotencyKey: 'once' }), false, 'a repeated call is no new deletion')
  t.match((await caught(rows.del('Ann'))).message, /Nothing was deleted.*pass the value that is stored/)
  t.deepEqual(await rows.get('ann'), { id: 'ann' })
  t.equal(await rows.count('primary', { gte: 'A', lt: 'B' }), 0, 'bounds are compared as text')
})

onBoth('a login form finds nothing for an unknown address, also with an index that ignores case', async (t, { users }) => {
  const schema = z.object({ id: z.int(), email: z.string().trim().toLowerCase().pipe(z.email()) })
  const rows = users({ schema, indexes: { by: { fields: [{ path: 'email', lower: true }], unique: true } } })
  await rows.insert({ id: 1, email: 'ann@example.org' })
  const typed = ['Ann@example.org ', 'Nobody@example.org ', ' no address', '']
  t.deepEqual(await Promise.all(typed.map(async email => (await rows.getBy('by', email))?.id)), [1, undefined, undefined, undefined])
})

onBoth('later pages keep the spelling of the first', async (t, { users }) => {
  const indexes = { by: ['team'] }
  const rows = users({ schema: z.object({ id: z.int(), team: lower }), indexes })
  await rows.putMany([1, 2, 3].map(id => ({ id, team: 'Red' })))
  const { cursor: after } = await rows.find('by', { eq: ['Red'], limit: 1 })
  const { cursor: sealed } = await rows.find('by', { eq: ['Red'], filter: () => false, scanLimit: 2 })
  await users({ indexes }).put({ id: 4, team: 'Red' })
  t.deepEqual(ids(await rows.find('by', { eq: ['Red'], after })), [2, 3])
  t.deepEqual(ids({ rows: await Array.fromAsync(rows.iterate('by', { eq: ['Red'], after: sealed })) }), [3])
  t.equal(await errorCode(rows.find('by', { eq: ['Blue'], after })), 'LEVEL_INVALID_CURSOR')
})

onBoth('a read or deletion that finds its row runs no code of the schema, and none runs a refinement', async (t, { owner, users }) => {
  const runs: string[] = []
  const id = z.string().transform(text => { runs.push('transform'); return toLower(text) }).refine(() => runs.push('refine'))
  const rows = users({ schema: z.object({ id }), indexes: { by: { fields: ['id'], unique: true } } })
  await rows.insert({ id: 'ann' })
  runs.length = 0
  const readAll = async (tx?: unknown) => {
    for (const read of readsWith(rows, 'ann', tx).toSpliced(3, 1)) await read()
  }
  await readAll()
  await owner.transaction(readAll)
  t.deepEqual([await rows.count('by', { eq: ['ann'] }), await rows.del('ann'), runs], [1, true, []])
  await rows.get('Bob')
  t.deepEqual(runs, ['transform'])
})

onBoth('a lookup runs no code on long text that a write would not run', async (t, { users }) => {
  const lengths: number[] = []
  const seen = (text: string) => { lengths.push(text.length); return toLower(text) }
  const suffixed = z.string().endsWith('n').transform(seen)
  // zod keeps this pattern only for JSON Schema, and it takes quadratic time.
  ;(suffixed.def.in as any).def.checks[0]._zod.def.pattern[Symbol.search] = () => t.fail('the pattern has run')
  const schemas = [
    z.object({ id: z.string().max(3).transform(seen) }),
    z.object({ id: suffixed }),
    z3.object({ id: z3.string().max(3).transform(seen) }),
    v.object({ id: v.pipe(v.string(), v.maxLength(3), v.transform(seen)) })
  ]
  await users().put({ id: 'ann' })
  for (const schema of schemas) {
    lengths.length = 0
    t.deepEqual([await users({ schema }).getMany(['Ann', 'A'.repeat(1000)]), [...new Set(lengths)]], [[{ id: 'ann' }, undefined], [3]])
  }
})

onBoth('a value does not lead to a row that it would not have been stored as, or only as a fallback', async (t, { users }) => {
  await users().putMany([{ id: 'ann' }, { id: 'guest' }])
  const fields = [
    z.literal('ANN').or(lower),
    z.email().toLowerCase().or(z.string().regex(/^\w+$/)),
    lower.transform(text => text.toUpperCase()),
    z.email().catch('guest'),
    z.string().transform(text => text.includes('@') ? text : 'guest'),
    z.string().transform(text => new URL(text).href)
  ]
  for (const id of fields) t.equal(await users({ schema: z.object({ id }) }).get('ANN'), undefined)
  await users().putMany([{ id: 7 }, { id: '7' }])
  t.equal(await users({ schema: z.object({ id: z.number().transform(Math.abs) }) }).get(-7), undefined)
  t.equal(await users({ schema: z.object({ id: z.number().or(z.string().transform(text => parseInt(text))) }) }).get('7up'), undefined)
  const stamped = users({ schema: z.object({ id: z.string(), etag: lower }), stamps: ['etag'], indexes: { by: ['etag'] } })
  await stamped.ready()
  await stamped.put({ id: 'a', etag: 'x' })
  t.equal(await stamped.count('by', { eq: ['X'] }), 0)
})

onBoth('concurrent calls with both spellings give the results of calls in turn', async (t, { owner, users }) => {
  const rows = users({ schema: z.object({ id: lower, n: z.int() }) })
  const add = (row: any) => ({ id: 'Ann', n: (row?.n ?? 0) + 1 })
  const n = async (row: Promise<any>) => (await row)?.n
  t.deepEqual(await owner.transaction((tx: any) => Promise.all([
    rows.del('Ann', { tx }),
    n(rows.get('Ann', { tx })),
    n(rows.upsert('Ann', add, { tx })),
    n(rows.get('ann', { tx })),
    n(rows.update('ann', add, { tx })),
    n(rows.get('Ann', { tx })),
    n(rows.update('ANN', add, { tx })),
    rows.updateMany('primary', { eq: ['Ann'], tx }, add),
    n(rows.getMany(['Ann'], { tx }).then(([row]) => row)),
    rows.del('ann', { tx })
  ])), [false, undefined, 1, 1, 2, 2, 3, 1, 4, true])

  await Promise.all([rows.put({ id: 'Ann', n: 10 }), ...['Ann', 'ann', 'ANN', 'Ann'].map(id => rows.update(id, add))])
  t.deepEqual(await rows.get('Ann'), { id: 'ann', n: 14 })
  for (let i = 0; i < 2; i++) await rows.update('Ann', add, { idempotencyKey: 'once' })
  t.equal(await n(rows.get('ann')), 15)
})
