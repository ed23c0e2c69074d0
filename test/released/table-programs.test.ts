/** What programs of 0.6.0 do with tables. */
import { z } from 'zod'
import { errorCode } from '../support/toolkit.ts'
import { onBoth } from '../unit/add-ons/table/support.ts'

const id = z.number()

onBoth('a schema reads the row that is being written', async (t, { users, owner }) => {
  await users().put({ id: 1, name: 'a' })
  const seen = new Set<string>()
  await owner.transaction(async (tx: any) => {
    const isKnown = async (row: any) => seen.add((await users().get(await row.id, { tx })).name)
    const tab = users({ schema: z.object({ id, name: z.string().toLowerCase() }).refine(isKnown) })
    await tab.put({ id: 1, name: 'b' }, { tx })
    await tab.update(1, row => { row.name = 'C' }, { tx })
  })
  t.deepEqual([[...seen], await users().get(1)], [['a', 'b'], { id: 1, name: 'c' }])
})

onBoth('a write with options does not overtake an earlier one of its row', async (t, { users }) => {
  const tab = users()
  await tab.put({ id: 1 })
  const options = { timeoutMs: 30_000 }
  await Promise.all([tab.del(1), tab.put({ id: 1 }, options), tab.put({ id: 2, n: 1 }), tab.put({ id: 2, n: 2 }, options)])
  t.deepEqual(await tab.getMany([1, 2]), [{ id: 1 }, { id: 2, n: 2 }])
  const controller = new AbortController()
  const calls = [tab.put({ id: 3 }), tab.del(3, { signal: controller.signal })].map(call => errorCode(call))
  controller.abort()
  t.deepEqual(await Promise.all(calls), ['resolved', 'LEVEL_ABORTED'], 'and its signal still ends it')
})

onBoth('the entries of a row use a raised writeBytesMax', async (t, { users }) => {
  const tab = users({ indexes: { byTag: { fields: ['tags', 'text'], each: 'tags' } } })
  await tab.put({ id: 1, text: 'x'.repeat(15_000), tags: [...Array(1200).keys()] })
  t.equal(await tab.count('byTag', { limit: 1 }), 1)
  t.deepEqual(Object.keys((await tab.indexes())[0]!), ['name', 'fields', 'unique', 'each', 'ready', 'rows'])
}, { writeBytesMax: 24 * 2 ** 20 })
