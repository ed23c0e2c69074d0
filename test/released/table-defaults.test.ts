/** Defaults, `missing` and `updateMany()`, while programs of 3.0.0 use the same table. */
import test from 'tape'
import { z } from 'zod'
import type { Table } from '../../lib/add-ons/table/index.ts'
import { startCluster } from '../support/mixed-cluster.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { assertDefaultsHold, storeDefaults } from '../support/released-tables.ts'
import { errorCode } from '../support/toolkit.ts'

const timeout = 180_000
const Old = z.object({ id: z.int(), views: z.int(), priority: z.int().optional() })
const New = Old.extend({ priority: z.int().default(3) })

test('programs of 3.0.0 share a table with this version, unless an index has missing', { timeout }, async t => {
  const released = await releasedPackage('3.0.0')
  const { a, b } = await startCluster(t, [released, currentPackage, released])
  const options = { key: ['id'], indexes: { byViews: ['views'], byPriority: ['priority'] } }
  const old = released.table(a, 'rows', { ...options, schema: Old } as any) as Table
  const open = (more: object): Table => currentPackage.table(b, 'rows', { ...options, ...more } as any) as Table
  const next = open({ schema: New })
  await old.ready()
  await old.putMany(Array.from({ length: 200 }, (_, id) => ({ id, views: 0 })))
  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW')

  const view = (row: any): void => { row.views++ }
  const views = Array.from({ length: 20 }, (_, i) => old.update(10 * i, view))
  const [changed] = await Promise.all([next.updateMany('byViews', {}, view), ...views])
  await next.ready()
  t.deepEqual([changed, await old.count('byViews', { eq: [2] }), await old.count('byPriority', { eq: [3] })], [200, 20, 200])

  await (released.table(a, 'rows', { key: ['id'], indexes: { other: ['id'] } }) as Table).ready()
  await open({ schema: Old }).put({ id: 200, views: 0 })
  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW', "3.0.0 has kept the index's field required")

  await open({ indexes: { covered: { fields: ['priority'], missing: { priority: 3 } } } }).ready()
  const refused = [old.put({ id: 201, views: 0 }), old.del(1), old.find('byViews'), old.ready()]
  t.deepEqual(await Promise.all(refused.map(call => errorCode(call))), Array(4).fill('LEVEL_TABLE_MISMATCH'))
  await next.drop('covered')
  await old.put({ id: 201, views: 0 })
  t.deepEqual(await old.check({ repair: false }), { rows: 202, missing: 0, stale: 0, duplicates: [], invalid: [] }, 'after the drop')
  t.deepEqual((await next.check()).invalid, [next.keyOf(200), next.keyOf(201)])

  await storeDefaults(currentPackage, b)
  await assertDefaultsHold(t, currentPackage, b)
})
