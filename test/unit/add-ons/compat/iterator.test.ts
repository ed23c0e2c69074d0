import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { CompatIterator } from '../../../../lib/add-ons/compat/iterator.ts'
import { defer } from '../../../support/toolkit.ts'

test('a seek discards the entries that next() has prefetched', { timeout: 30_000 }, async (t) => {
  const db = new MemoryLevel()
  defer(t, () => db.close())
  await db.batch([...'abcdef'].map(key => ({ type: 'put', key, value: key })))
  const adapted = Object.assign(new MemoryLevel(), {
    _iterator (options: object) { return new CompatIterator(this, options, db.iterator({ keyEncoding: 'buffer', valueEncoding: 'buffer' })) }
  })
  defer(t, () => adapted.close())
  await adapted.open()
  const iterator = adapted.iterator()
  for (const keys of ['ab', 'ef', 'bcd', 'a']) {
    iterator.seek(keys.charAt(0))
    for (const key of keys) t.deepEqual(await iterator.next(), [key, key])
  }
})
