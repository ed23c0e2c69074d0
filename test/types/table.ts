/** The schema types the rows, and the fields type index names, keys and `eq`. */
import { MemoryLevel } from 'memory-level'
import * as v from 'valibot'
import { z } from 'zod'
import { Replicator } from '../../index.ts'
import type { Client } from '../../lib/add-ons/client/index.ts'
import type { CountQuery, FieldsOf, IndexOptions, Query, Table } from '../../lib/add-ons/table/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'

const Ticket = z.object({
  tenant: z.string(),
  id: z.number(),
  status: z.enum(['open', 'closed']).default('open'),
  agent: z.string().nullable().optional(),
  tags: z.array(z.string()),
  customer: z.object({ email: z.string() }).optional(),
  due: z.coerce.date()
})

export async function withZod (db: Client): Promise<unknown> {
  const tickets = table(db, 'tickets', {
    schema: Ticket,
    key: ['tenant', 'id'],
    indexes: {
      byAgent: ['tenant', 'agent', 'status', 'due'],
      byEmail: { fields: ['customer.email'], unique: true },
      byTag: { fields: ['tenant', 'tags'], each: 'tags' }
    }
  })
  const due: string = (await tickets.insert({ tenant: 'a', id: 1, tags: [], due: new Date() })).due
  const status: 'open' | 'closed' | undefined = (await tickets.get(['a', 1]))?.status
  await db.transaction(async tx => await tickets.update(['a', 1], ticket => ({ ...ticket, status: 'closed' }), { tx }))
  await tickets.update(['a', 1], ticket => { ticket.tags.push('x') })
  await tickets.find('byAgent', { eq: ['a', null, 'open'], gte: new Date() })
  await tickets.find('primary', { eq: ['a'], gt: 5 })
  await tickets.count('byTag', { eq: ['a', 'tag'] })
  for await (const { id } of tickets.iterate('byEmail', { eq: ['a@b'] })) id.toFixed()
  tickets.range(['a'])
  // @ts-expect-error The id is missing.
  await tickets.insert({ tenant: 'a', tags: [], due: new Date() })
  // @ts-expect-error There is no such status.
  await tickets.update(['a', 1], ticket => ({ ...ticket, status: 'lost' }))
  // @ts-expect-error The id is a number.
  await tickets.get(['a', '1'])
  // @ts-expect-error The key has two values.
  await tickets.del('a')
  // @ts-expect-error There is no such index.
  await tickets.find('byStatus')
  // @ts-expect-error There is no such status.
  await tickets.find('byAgent', { eq: ['a', 'ann', 'lost'] })
  // @ts-expect-error The index has one field.
  await tickets.count('byEmail', { eq: ['a', 'b'] })
  // @ts-expect-error There is no such field.
  table(db, 'tickets', { schema: Ticket, key: ['name'] })
  // @ts-expect-error An object is no term.
  table(db, 'tickets', { schema: Ticket, key: ['id'], indexes: { byCustomer: ['customer'] } })
  const untyped: Table = tickets
  return [due, status, await untyped.get(1), await untyped.find('any', { eq: [1], gt: null })]
}

export async function withValibotOrNothing (): Promise<unknown> {
  const replicator = Replicator(new MemoryLevel())
  const users = table(replicator, 'users', { schema: v.object({ id: v.string(), age: v.number() }), key: ['id'], indexes: { byAge: ['age'] } })
  const age: number | undefined = (await users.get('ann'))?.age
  // @ts-expect-error The age is a number.
  await users.find('byAge', { gte: '18' })

  const loose = table(replicator, replicator.db.sublevel('loose', { valueEncoding: 'json' }), { indexes: { byCity: ['home.city'] } })
  await replicator.transaction(tx => loose.put({ any: 'thing' }, { key: 'a', tx }))
  const keys: string[] = (await loose.find('byCity', { eq: ['Oslo'] })).keys
  return [age, keys]
}

export async function withRichIndexes (db: Client, isNarrow: boolean): Promise<unknown> {
  const schema = z.object({
    id: z.number(), email: z.string(), total: z.number(), deletedAt: z.number().optional(), lines: z.array(z.object({ sku: z.string(), count: z.number() }))
  })
  const orders = table(db, 'orders', {
    schema,
    key: ['id'],
    indexes: {
      byEmail: { fields: [{ path: 'email', lower: true }], unique: true, where: { deletedAt: null } },
      byLine: { fields: ['lines.sku', 'lines.count'], each: 'lines' },
      byTotal: ['email', 'total']
    }
  })
  const total: number | undefined = (await orders.getBy('byEmail', 'a'))?.total
  const order = await orders.upsert(1, row => ({ id: 1, email: 'a', lines: [], total: (row?.total ?? 0) + 1 }))
  await orders.putMany([order], { onProgress: ({ rows }) => rows.toFixed() })
  await orders.find('byLine', { eq: ['sku'], gt: 1, filter: row => row.total > 1, scanLimit: 5 })
  await orders.delMany('byTotal', { prefix: 'a', filter: row => row.total > 1 })
  // @ts-expect-error The bound applies to the total.
  await orders.find('byTotal', { eq: ['a'], gte: '5' })
  // @ts-expect-error The bound applies to the address.
  await orders.count('byTotal', { lt: 5 })
  // @ts-expect-error A number has no prefix.
  orders.iterate('byLine', { eq: ['sku'], prefix: '1' })
  // @ts-expect-error The bound applies to the total.
  await orders.delMany('byTotal', { eq: ['a'], lt: '5' })
  await orders.updateMany('byTotal', { eq: ['a'], lt: 5, keep: [] }, row => ({ ...row, total: row.total + 1 }))
  // @ts-expect-error The total is a number.
  await orders.updateMany('primary', {}, row => ({ ...row, total: '5' }))
  // @ts-expect-error There is no such option.
  await orders.find('byTotal', { eq: ['a'], limits: 5 })
  // @ts-expect-error The index is not unique.
  await orders.getBy('byTotal', ['a', 1])
  // @ts-expect-error The address is a string.
  await orders.getBy('byEmail', [1])
  // @ts-expect-error A field of an element needs `each`.
  table(db, 'orders', { schema, key: ['id'], indexes: { bySku: ['lines.sku'] } })
  // @ts-expect-error The total is a number.
  table(db, 'orders', { schema, key: ['id'], indexes: { free: { fields: ['id'], where: { total: '0' } } } })

  // Queries whose `eq` has no known length.
  type Typed = Query<typeof order, readonly ['email', 'total']>
  const wrappers = [
    (query: Typed) => orders.find('byTotal', { ...query, limit: 5 }),
    (query: Pick<Typed, 'eq' | 'gte'>) => orders.iterate('byTotal', query),
    (query: any) => orders.count('byTotal', query),
    (query?: Typed) => orders.find('byTotal', query),
    (query: Parameters<typeof orders.find<'byTotal'>>[1]) => orders.find('byTotal', query),
    (index: IndexOptions<typeof order>) => table(db, 'orders', { schema, indexes: { index } })
  ]
  await orders.find('byTotal', isNarrow ? { eq: ['a'], gt: 1 } : { gt: 'a' })
  await orders.find('byTotal', { eq: isNarrow ? ['a'] : [], limit: 1 })
  await orders.find<'byTotal'>('byTotal', { eq: ['a'], gt: 1 })
  const untyped: Table = orders
  return [total, wrappers, await untyped.getBy('any', 1)]
}

export function generic<Row, Fields, Indexes, Name extends keyof Indexes & string> (
  rows: Table<Row, Row, Fields, Indexes>, name: Name, query: CountQuery<Row, FieldsOf<Fields, Indexes, Name>>, eq: NonNullable<typeof query.eq>
): unknown {
  return [rows.count(name, query), rows.find(name, { ...query, limit: 1 }), rows.iterate(name), rows.find(name, { eq, limit: 1 })]
}

export function mock (): Pick<Table<{ id: number }>, 'find' | 'count'> {
  return { find: async (index, query) => ({ rows: [{ id: query?.limit ?? 1 }], cursor: index }), count: async () => 1 }
}

export function indexesOf<Row extends { id: number }> (db: Client): unknown {
  return table<Row>(db, 'rows')
}

type ByTime = readonly ['owner', 'at']
type Timed<Row> = Table<Row, Row, readonly ['id'], { byTime: ByTime }>

export function genericBounds<Row extends { id: string, owner: string, at: number }> (
  rows: Timed<Row>, loose: Table<Row>, query: Query<Row, ByTime>, lt: NonNullable<typeof query.lt>
): unknown {
  const { eq, gte } = query
  const { gt, ...rest } = query
  return [
    rows.find('byTime', { eq, gte }),
    rows.count('byTime', { eq, gte, lt }),
    rows.iterate('byTime', { lt, reverse: true }),
    rows.find('byTime', rest),
    rows.find('byTime', { gt }),
    loose.find('byTime', { eq: ['a'], gte: 1, lt: new Date() })
  ]
}

export function genericIndex<Row, Fields, Indexes, Name extends keyof Indexes & string> (
  rows: Table<Row, Row, Fields, Indexes>, name: Name, query: Pick<Query<Row, FieldsOf<Fields, Indexes, Name>>, 'eq' | 'gte'>
): unknown {
  return [rows.find(name, query), rows.count(name, { gte: query.gte })]
}

export function wideBounds<Data> (rows: Timed<{ id: string, owner: string, at: number, data: Data }>, gte: string | number, owner?: string): unknown {
  return [rows.find('byTime', { eq: ['a'], gte }), rows.count('byTime', { eq: owner === undefined ? [] : [owner], gte })]
}
