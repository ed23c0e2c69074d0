/** What programs of 0.6.0 do with tables. */
import { randomBytes, randomUUID } from 'node:crypto'
import { z } from 'zod'
import { errorCode } from '../support/toolkit.ts'
import { caught, onBoth } from '../unit/add-ons/table/support.ts'

const id = z.number()

onBoth('the function of update() sees which fields an old row lacks', async (t, { users }) => {
  await users().put({ id: 1 })
  const tab = users({ schema: z.object({ id, priority: z.number().default(3) }) })
  t.deepEqual(await tab.update(1, row => { row.priority ??= 1 }), { id: 1, priority: 1 })
})

onBoth('neither the word "undefined" nor a TypeError of its own gives that function the defaults', async (t, { users }) => {
  await users().putMany([{ id: 1 }, { id: 2 }, { id: 3 }])
  const tab = users({ schema: z.object({ id, title: z.string().default(''), priority: z.number().default(3) }) })
  const title = 'It says undefined'
  t.deepEqual(await tab.update(1, row => ({ priority: 1, ...row, title })), { id: 1, title, priority: 1 })
  t.equal((await tab.update(2, row => { row.title += title })).title, title, 'but a missing field does')
  const refusal = new TypeError('not migrated')
  t.equal(await caught(tab.update(3, row => { if (!('priority' in row)) throw refusal })), refusal)
})

onBoth('a required field gets a long random stamp at each write', async (t, { users }) => {
  for (const stamp of [() => randomBytes(32).toString('hex'), () => randomBytes(32).toString('base64'), () => `rev_${randomUUID()}`]) {
    const tab = users({ schema: z.object({ id, etag: z.string().transform(stamp) }) })
    const { etag } = await tab.put({ id: 1, etag: '' })
    t.notEqual((await tab.update(1, row => row)).etag, etag)
  }
})

onBoth('a field is derived beside a Date that the function converts', async (t, { users }) => {
  await users().put({ id: 1, at: new Date(0), n: 1, twice: 2 })
  const schema = z.object({ id, at: z.date(), n: z.number(), twice: z.number() }).transform(row => ({ ...row, twice: 2 * row.n }))
  t.equal((await users({ schema }).update(1, row => ({ ...row, n: 2, at: new Date(row.at) }))).twice, 4)
})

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
