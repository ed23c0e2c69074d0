import test from 'tape'
import { hashOfId } from '../../../../lib/replicator/read-cache/keys.ts'
import { CachePool } from '../../../../lib/replicator/read-cache/pool.ts'
import { SpanList } from '../../../../lib/replicator/read-cache/span-list.ts'
import { SpanTable } from '../../../../lib/replicator/read-cache/span-table.ts'
import { Entry, Span } from '../../../../lib/replicator/read-cache/span.ts'
import { ValueTable } from '../../../../lib/replicator/read-cache/values.ts'
import { Random } from '../../../support/check/random.ts'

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

test('a list of thousands of spans finds what a plain array does', { timeout: 10_000 }, async (t) => {
  const random = new Random(1)
  const table = new SpanTable(new CachePool(1))
  const idAt = (at: number): string => `${10_000 + at}`
  const list = new SpanList()
  const slots = Array.from<Span | undefined>({ length: 1500 })
  const wrong: number[] = []
  for (let step = 0; step < 9000; step++) {
    // The list grows, changes, and is emptied from its start.
    const at = step < 7500 ? random.integer(0, slots.length - 1) : step - 7500
    const old = slots[at]
    const extent = { gte: idAt(2 * at), lt: idAt(2 * at + random.integer(1, 2)), entries: [], wantsValues: false }
    const span = slots[at] = step < 7500 && random.next() < 0.75 ? new Span(table, 0, extent) : undefined
    if (old !== undefined) list.delete(old)
    if (span !== undefined) list.add(span)
    const id = idAt(random.integer(0, 2 * slots.length + 1))
    const isRight = list.from(id) === slots.find(each => each !== undefined && each.lt > id) &&
      list.before(id) === slots.findLast(each => each !== undefined && each.gte < id) &&
      (list.size === 0 || slots.includes(list.pick(step)))
    if (!isRight) wrong.push(step)
  }
  t.deepEqual([wrong, list.size, list.takeAll()], [[], 0, []])
})
