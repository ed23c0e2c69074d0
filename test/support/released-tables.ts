/** The tables that the scenes of a release store, and that the tests of mixed versions share. */
import type { Test } from 'tape'
import type { Table } from '../../lib/add-ons/table/index.ts'
import type { Package } from './packages.ts'
import { errorCode } from './toolkit.ts'

export interface TablesFacts {
  /** After the first ten rows of the index `byNumber`. */
  cursor: string
}

/** The rows of the scene: more than one transaction of a build takes. */
export const TICKETS = 300

export const byTitle = ['title']

/** `byNumber` has the rows in the order of their ids. `byState` has each type of value that an index takes. */
export function ticketOf (id: number) {
  const value = [null, false, true, -1.5, 1e21, '', 'größer/\0😀'][id % 7]
  return { tenant: 'a/ü%', id, number: id - 5, title: `title ${id}`, tags: ['all', `tag ${id % 3}`], state: { value } }
}

export function ticketsOf ({ table }: Pick<Package, 'table'>, db: Parameters<Package['table']>[0], more: Record<string, string[]> = {}) {
  const indexes: Record<string, any> = {
    byNumber: { fields: ['tenant', 'number'], unique: true },
    byTag: { fields: ['tags'], each: 'tags' },
    byState: ['state.value'],
    ...more
  }
  return table(db, 'tickets', { key: ['tenant', 'id'], indexes })
}

/** The table has `count` rows, and exactly the index entries that the version of `tickets` would write. */
export async function assertIndexed (t: Test, tickets: ReturnType<typeof ticketsOf>, count: number): Promise<void> {
  const { rows, missing, stale, duplicates, invalid } = await tickets.check({ repair: false })
  t.deepEqual({ rows, missing, stale, duplicates, invalid }, { rows: count, missing: 0, stale: 0, duplicates: [], invalid: [] }, 'check()')
  t.deepEqual([await tickets.count('byTitle'), await tickets.count('byTag', { eq: ['all'] })], [count, count], 'count()')
}

/** A table of format 2, with one index of each kind that needs it. */
export function customersOf ({ table }: Pick<Package, 'table'>, db: Parameters<Package['table']>[0]) {
  return table(db, 'customers', {
    key: ['id'],
    indexes: {
      byEmail: { fields: [{ path: 'email', lower: true }], unique: true },
      active: { fields: ['id'], where: { deletedAt: null } },
      byCity: { fields: ['addresses.city'], each: 'addresses' }
    }
  })
}

export async function storeCustomers (customers: ReturnType<typeof customersOf>): Promise<void> {
  await customers.ready()
  await customers.putMany([
    { id: 1, email: 'Änn@Example.org', addresses: [{ city: 'Oslo' }, { city: 'Köln' }] },
    { id: 2, email: 'ΟΔΟΣ@example.org', addresses: [{ city: 'Oslo' }], deletedAt: 5 },
    { id: 3, email: 'İpek@example.org', addresses: [], deletedAt: null }
  ])
}

/** Queries and changes what `storeCustomers()` has left. */
export async function assertCustomersHold (t: Test, customers: ReturnType<typeof customersOf>): Promise<void> {
  const idsOf = async (index: 'active' | 'byCity', eq: [] | [string] = []) => (await customers.find(index, { eq })).rows.map(({ id }) => id)
  t.deepEqual((await customers.indexes()).map(({ ready }) => ready), [true, true, true], 'no index needs a build')
  t.equal((await customers.getBy('byEmail', 'äNN@example.ORG'))?.id, 1, 'an index ignores case')
  t.deepEqual([await idsOf('active'), await idsOf('byCity', ['Oslo'])], [[1, 3], [1, 2]], 'where, and each with objects')
  t.equal(await errorCode(customers.insert({ id: 4, email: 'ÄNN@example.org' })), 'LEVEL_CONDITION_FAILED', 'a unique value is taken')
  await customers.update(1, row => ({ ...row, addresses: [], deletedAt: 6 }))
  t.deepEqual([await idsOf('active'), await idsOf('byCity')], [[3], [2]], 'an update deletes the stored entries')
  t.deepEqual(await customers.check({ repair: false }), { rows: 3, missing: 0, stale: 0, duplicates: [], invalid: [] }, 'check()')
}

/** A table of format 3. */
function issuesOf ({ table }: Pick<Package, 'table'>, db: Parameters<Package['table']>[0]): Table {
  return table(db, 'issues', { key: ['id'], indexes: { byPriority: { fields: ['priority'], missing: { priority: 3 } } } }) as Table
}

/** A table whose index reads a field with a default. */
function notesOf ({ table }: Pick<Package, 'table'>, db: Parameters<Package['table']>[0]): Table {
  const schema = { '~standard': { validate: (row: unknown) => ({ value: { rank: 3, ...row as object } }) } }
  return table(db, 'notes', { schema, key: ['id'], indexes: { byRank: ['rank'] } } as any) as Table
}

/** Stores the issues, and a note that lacks its default and so leaves a mark. */
export async function storeDefaults (writer: Pick<Package, 'table'>, db: Parameters<Package['table']>[0]): Promise<void> {
  await issuesOf(writer, db).putMany([{ id: 1 }, { id: 2, priority: 1 }, { id: 3, priority: 3 }])
  await notesOf(writer, db).ready()
  await writer.table(db, 'notes', { key: ['id'] }).put({ id: 1 })
}

/** Queries and changes what `storeDefaults()` has left. */
export async function assertDefaultsHold (t: Test, reader: Pick<Package, 'table'>, db: Parameters<Package['table']>[0]): Promise<void> {
  const issues = issuesOf(reader, db)
  t.deepEqual((await issues.find('byPriority', { eq: [3] })).rows, [{ id: 1 }, { id: 3, priority: 3 }], 'a missing value')
  await issues.update(1, row => ({ ...row, priority: 2 }))
  t.deepEqual(await issues.check({ repair: false }), { rows: 3, missing: 0, stale: 0, duplicates: [], invalid: [] }, 'check()')
  t.equal(await errorCode(notesOf(reader, db).ready()), 'LEVEL_INVALID_ROW', 'a mark')
}
