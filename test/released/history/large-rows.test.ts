/** Rows that 0.6.0 has stored, and whose index entries exceed one transaction. */
import { randomUUID } from 'node:crypto'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import type { Table } from '../../../lib/add-ons/table/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { defer, errorCode } from '../../support/toolkit.ts'

const timeout = 120_000

test('a row whose array has grown beyond the budget can change, and get another index', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const options = { writeBytesMax: 256 * 1024 }
  const byMember = { fields: ['members', 'name'], each: 'members' }
  const old = await releasedPackage('0.6.0')
  const before = old.Replicator(db, options)
  const grown = old.table(before, 'groups', { key: ['id'], indexes: { byMember } } as any) as Table
  await grown.put({ id: 1, name: 'all', members: [] })
  for (let i = 0; i < 20; i++) await grown.update(1, row => { for (let j = 0; j < 250; j++) row.members.push(randomUUID()) })
  await before.release()

  const node = Replicator(db, options)
  defer(t, () => db.close())
  const groups = table(node, 'groups', { key: ['id'], indexes: { byMember, byName: ['name'] } } as any) as Table
  await groups.ready()
  const { members: [gone] } = await groups.get(1)
  await node.transaction(tx => groups.update(1, row => { row.members[0] = 'new' }, { tx }))
  await groups.update(1, row => { row.members.pop() })
  const queries = [{ eq: [gone] }, { eq: ['new', 'all'] }, {}]
  t.deepEqual(await Promise.all(queries.map(query => groups.count('byMember', query))), [0, 1, 4999])
  t.equal(await groups.count('byName'), 1)
  t.equal(await errorCode(groups.update(1, row => { row.name = 'other' })), 'LEVEL_TOO_LARGE', 'unless all entries would change')
})

test('a row that is beyond the budget in two indexes can be emptied', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const options = { writeBytesMax: 256 * 1024 }
  const indexes = { a: { fields: ['members'], each: 'members' }, b: { fields: ['name', 'members'], each: 'members' } }
  const old = await releasedPackage('0.6.0')
  const before = old.Replicator(db, options)
  const grown = old.table(before, 'groups', { key: ['id'], indexes } as any) as Table
  await grown.put({ id: 1, name: 'all', members: [] })
  for (let i = 0; i < 10; i++) await grown.update(1, row => { for (let j = 0; j < 250; j++) row.members.push(randomUUID()) })
  await before.release()

  const groups = table(Replicator(db, options), 'groups', { key: ['id'], indexes } as any) as Table
  defer(t, () => db.close())
  await groups.update(1, row => { row.members = [] })
  t.deepEqual([await groups.count('a'), await groups.count('b')], [0, 0])
})
