/** A key or `eq` that a zod schema would have stored differently is refused, instead of missing its row. */
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { onBoth } from './support.ts'

const lower = z.string().toLowerCase()

function callsWith (rows: any, value: string): Array<() => Promise<unknown>> {
  return [
    () => rows.get(value),
    () => rows.getMany([value]),
    () => rows.getBy('by', value),
    () => rows.update(value, () => {}),
    ...['primary', 'by'].flatMap(index => [
      () => rows.find(index, { eq: [value] }),
      () => rows.count(index, { eq: [value] }),
      () => rows.count(index, { eq: [value], filter: () => true }),
      () => Array.fromAsync(rows.iterate(index, { eq: [value] })),
      () => rows.delMany(index, { eq: [value] })
    ]),
    () => rows.del(value)
  ]
}

async function outcomesOf (rows: any, value: string): Promise<unknown[]> {
  const codes = new Set()
  for (const call of callsWith(rows, value)) codes.add(await errorCode(call()))
  return [...codes]
}

onBoth('no call misses a row in silence by the value that was written', async (t, { owner }) => {
  const cases = [
    [z.string().trim(), ' ann ', 'ann'],
    [z.email().toLowerCase(), 'Ann@example.org', 'ann@example.org'],
    [z.string().toUpperCase().default('X').readonly(), 'ann', 'ANN'],
    [z.string().normalize().nullable(), 'Zoe\u0308', 'Zo\u00eb'],
    [z.string().trim().pipe(z.email().toLowerCase()), ' Ann@example.org', 'ann@example.org']
  ] as const
  for (const [i, [id, written, stored]] of cases.entries()) {
    const schema = z.object({ id, more: z.object({ tags: z.array(id) }) })
    const indexes = { by: { fields: ['more.tags'], each: 'more.tags', unique: true } }
    const rows: any = table(owner, `t${i}`, { schema, key: ['id'], indexes } as any)
    await rows.insert({ id: written, more: { tags: [written] } })
    t.deepEqual(await outcomesOf(rows, written), ['LEVEL_INVALID_KEY'], written)
    t.equal((await rows.getBy('by', stored)).id, stored)
    t.deepEqual(await outcomesOf(rows, stored), ['resolved'], 'also once the row is gone')
  }
})

onBoth('a value is not refused if it finds a row, or the index ignores the difference', async (t, { users }) => {
  const indexes = { by: { fields: [{ path: 'id', lower: true }], unique: true } }
  await users({ indexes }).putMany([{ id: 'Old' }, { id: 'old2' }])
  const rows = users({ schema: z.object({ id: lower.trim() }), indexes })
  t.deepEqual([await rows.get('Old'), await rows.del('Old')], [{ id: 'Old' }, true])
  t.deepEqual([await rows.getBy('by', 'Nobody'), await errorCode(rows.getBy('by', 'Old2 '))], [undefined, 'LEVEL_INVALID_KEY'])
  t.equal(await rows.count('primary', { gte: 'A', lt: 'B ' }), 0, 'bounds are compared as text')
})

onBoth('a value is not refused if a later step may give it', async (t, { users }) => {
  const upper = (text: string) => text.toUpperCase()
  const schemas = [
    z.object({ id: lower.transform(upper) }),
    z.object({ id: lower.min(9).catch('ANN') }),
    z.object({ id: lower.optional().overwrite(text => text && upper(text)) }),
    z.object({ id: z.codec(lower, z.string(), { decode: upper, encode: upper }) }),
    z.object({ id: lower }).transform(({ id }) => ({ id: upper(id) })),
    z.object({ id: lower }).overwrite(({ id }) => ({ id: upper(id) })),
    z.object({ id: z.literal('ANN').or(lower) })
  ]
  for (const schema of schemas) t.deepEqual([schema.parse({ id: 'ANN' }).id, await users({ schema }).get('ANN')], ['ANN', undefined])
  const schema = z.object({ id: z.string(), etag: z.string().overwrite(() => crypto.randomUUID()) })
  const stamped = users({ schema, stamps: ['etag'], indexes: { by: ['etag'] } })
  await stamped.ready()
  t.equal(await stamped.count('by', { eq: ['old'] }), 0)
})
