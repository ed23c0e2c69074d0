import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../lib/add-ons/eventual/index.ts'
import { defer } from '../../../support/toolkit.ts'

test('the option merge combines what two nodes wrote while they were apart', { timeout: 30_000 }, async (t) => {
  const merge = (_key: unknown, values: string[]): string => [...values].sort().join('+')
  const a = Replicator(new MemoryLevel(), { merge })
  const b = Replicator(new MemoryLevel(), { merge, transport: () => a.createServer() })
  for (const { db } of [a, b]) defer(t, () => db.close())
  await Promise.all([a.db.put('list', 'milk'), b.db.put('list', 'tea')])
  b.addPeer('127.0.0.1:1')
  for (const { exchange } of [b, a]) await exchange.flush()
  t.deepEqual([await a.db.get('list'), await b.db.get('list')], ['milk+tea', 'milk+tea'])
})
