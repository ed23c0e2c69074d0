/** The schema types the rows, and the fields type index names, keys and `eq`. */
import { MemoryLevel } from 'memory-level'
import * as v from 'valibot'
import { z } from 'zod'
import { Replicator } from '../../index.ts'
import type { Client } from '../../lib/add-ons/client/index.ts'
import type { Table } from '../../lib/add-ons/table/index.ts'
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
