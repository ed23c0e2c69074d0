import test from 'tape'
import { hashOfId } from '../../../../lib/replicator/read-cache/keys.ts'
import { CachePool } from '../../../../lib/replicator/read-cache/pool.ts'
import { ValueTable } from '../../../../lib/replicator/read-cache/values.ts'

test('a pool with bytes to spare is bounded by its number of items', { timeout: 10_000 }, async (t) => {
  const pool = new CachePool(2 ** 30, 100)
  const values = new ValueTable(pool)
  const ids = Array.from({ length: 1000 }, (_, i) => `key ${i}`)
  const countKept = () => ids.filter(id => values.find(id, hashOfId(id)) !== undefined).length
  for (const id of ids) values.fill(values.reserve(id, hashOfId(id), 0), 'value')
  t.deepEqual([countKept(), pool.isFull], [100, true])
  values.clear()
  t.deepEqual([countKept(), values.bytes, pool.isFull], [0, 0, false])
})
