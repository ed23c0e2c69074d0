import test from 'tape'
import { hashOfId } from '../../../../lib/replicator/read-cache/keys.ts'
import { CachePool } from '../../../../lib/replicator/read-cache/pool.ts'
import { SpanTable } from '../../../../lib/replicator/read-cache/span-table.ts'
import { Entry } from '../../../../lib/replicator/read-cache/span.ts'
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

test('each entry of a span counts as an item', { timeout: 10_000 }, async (t) => {
  const pool = new CachePool(2 ** 30, 100)
  const spans = new SpanTable(pool)
  const ranges = [...'abcdefgh'].map(letter => ({ gte: letter, lt: `${letter}~`, reverse: false, limit: Infinity }))
  for (const { gte, lt } of ranges) {
    spans.cover({ gte, lt, entries: Array.from({ length: 24 }, (_, i) => new Entry(gte + (10 + i))), wantsValues: false }, 0)
  }
  t.deepEqual([ranges.filter(range => spans.find(range, 0)?.length === 24).length, pool.isFull], [4, true])
})
